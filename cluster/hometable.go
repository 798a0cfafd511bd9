package cluster

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/transport/wake"
)

// claimRetention is how long a claim is kept at least, even if its node is not a member. A claim may arrive before the membership of
// its node does.
const claimRetention = 10 * time.Second

// homeTable holds, for each module, the winning home and the best pending claim. It never forgets a home. memberlist's callbacks take
// its mutex, so code that holds the mutex must not call memberlist.
type homeTable struct {
	stateChanged *wake.Signal

	mu     sync.Mutex
	homes  map[string]Home
	claims map[string]receivedClaim
}

// receivedClaim is a pending claim of any node, with the time at which it entered the table.
type receivedClaim struct {
	Home
	receivedAt time.Time
}

func newHomeTable(changed *wake.Signal) *homeTable {
	return &homeTable{stateChanged: changed, homes: make(map[string]Home), claims: make(map[string]receivedClaim)}
}

// merge adds homes and claims, of this node or of peers, and returns those that changed the table.
func (t *homeTable) merge(now time.Time, from ...homeUpdate) []homeUpdate {
	t.mu.Lock()
	defer t.mu.Unlock()
	var changed []homeUpdate
	for _, h := range from {
		if h.isClaim {
			if t.mergeClaim(h.Home, now) {
				changed = append(changed, h)
			}
			continue
		}
		old, ok := t.homes[h.Module]
		if !ok && len(t.homes) >= maxHomes {
			continue
		}
		if !ok || h.compare(old) < 0 {
			t.homes[h.Module] = h.Home
			changed = append(changed, h)
		}
		if p, ok := t.claims[h.Module]; ok && h.resolvesClaim(p.Home) {
			delete(t.claims, h.Module)
		}
	}
	if len(changed) > 0 {
		t.stateChanged.Send()
	}
	return changed
}

// mergeClaim stores a claim if it is the best one for its module, and reports whether it did. The caller holds mu.
func (t *homeTable) mergeClaim(h Home, now time.Time) bool {
	if s, ok := t.homes[h.Module]; ok && s.resolvesClaim(h) {
		return false // the claim has already succeeded
	}
	old, ok := t.claims[h.Module]
	if ok && h.compare(old.Home) >= 0 || !ok && len(t.claims) >= maxHomes {
		return false
	}
	t.claims[h.Module] = receivedClaim{Home: h, receivedAt: now}
	return true
}

// lookup returns the home of a module and its best pending claim, as of the same moment.
func (t *homeTable) lookup(module string) (home Home, hasHome bool, claim Home, hasClaim bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	home, hasHome = t.homes[module]
	p, hasClaim := t.claims[module]
	return home, hasHome, p.Home, hasClaim
}

// contains reports whether the table already has this home or claim, or the home that resulted from this claim.
func (t *homeTable) contains(h homeUpdate) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s, ok := t.homes[h.Module]; ok && (s.compare(h.Home) == 0 || h.isClaim && s.resolvesClaim(h.Home)) {
		return true
	}
	p, ok := t.claims[h.Module]
	return ok && h.isClaim && p.compare(h.Home) == 0
}

// withdrawClaim removes a failed claim of this node.
func (t *homeTable) withdrawClaim(h Home) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p, ok := t.claims[h.Module]; ok && p.sameRun(h) {
		delete(t.claims, h.Module)
	}
}

// expireClaims removes the claims whose node is gone, or whose store has reached a later turn, so that other claims need not wait for
// them.
func (t *homeTable) expireClaims(now time.Time, alive func(node, boot string) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for module, p := range t.claims {
		s := t.homes[module]
		if now.Sub(p.receivedAt) > claimRetention && (s.StoreID == p.StoreID && s.Turn > p.Turn || !alive(p.Node, p.Boot)) {
			delete(t.claims, module)
		}
	}
}

// list returns the homes, sorted by module.
func (t *homeTable) list() []Home {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.SortedFunc(maps.Values(t.homes), func(a, b Home) int { return strings.Compare(a.Module, b.Module) })
}

// nodesByModule maps each module to the name of its home node. It omits homes whose run is not in the view.
func (t *homeTable) nodesByModule(v *View) map[string]string {
	t.mu.Lock()
	defer t.mu.Unlock()
	byModule := make(map[string]string, len(t.homes))
	for module, h := range t.homes {
		for _, nodes := range [...][]Node{v.Nodes, v.Stale} {
			if slices.ContainsFunc(nodes, func(n Node) bool { return n.Name == h.Node && n.Boot == h.Boot }) {
				byModule[module] = h.Node
			}
		}
	}
	return byModule
}

// homesAndClaims returns the whole table, for a push/pull.
func (t *homeTable) homesAndClaims() []homeUpdate {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := make([]homeUpdate, 0, len(t.homes)+len(t.claims))
	for _, h := range t.homes {
		out = append(out, homeUpdate{Home: h})
	}
	for _, p := range t.claims {
		out = append(out, homeUpdate{Home: p.Home, isClaim: true})
	}
	return out
}
