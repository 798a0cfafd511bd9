package cluster

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/transport/runtime/wake"
)

// claimRetention is the minimum time for which a node's request to serve a module is kept. Such a request may arrive before gossip
// lists its sender as a member, and must not be discarded for that reason.
const claimRetention = 10 * time.Second

// moduleLocationTable records which node has each module's data on its disk. These records are replaced but never deleted. For each module the
// table also keeps one pending request to serve it: the request with the highest precedence.
//
// memberlist's callbacks take the mutex, so code that holds the mutex must not call memberlist.
type moduleLocationTable struct {
	stateChanged *wake.Signal

	mu     sync.Mutex
	homes  map[string]Home
	claims map[string]receivedModuleClaim
}

// receivedModuleClaim is a node's pending request to serve a module from its own disk, with the time at which the request arrived.
type receivedModuleClaim struct {
	Home
	receivedAt time.Time
}

func newModuleLocationTable(changed *wake.Signal) *moduleLocationTable {
	return &moduleLocationTable{stateChanged: changed, homes: make(map[string]Home), claims: make(map[string]receivedModuleClaim)}
}

// merge applies updates about which node serves or requests a module. It returns the updates that changed the table.
func (t *moduleLocationTable) merge(now time.Time, from ...moduleLocationUpdate) []moduleLocationUpdate {
	t.mu.Lock()
	defer t.mu.Unlock()
	var changed []moduleLocationUpdate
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
		if !ok || h.comparePrecedence(old) < 0 {
			t.homes[h.Module] = h.Home
			changed = append(changed, h)
		}
		if p, ok := t.claims[h.Module]; ok && h.showsClaimSucceeded(p.Home) {
			delete(t.claims, h.Module)
		}
	}
	if len(changed) > 0 {
		t.stateChanged.Send()
	}
	return changed
}

// mergeClaim stores a node's request to serve a module, if it takes precedence over the stored request. It reports whether the table
// changed. The caller holds mu.
func (t *moduleLocationTable) mergeClaim(h Home, now time.Time) bool {
	if s, ok := t.homes[h.Module]; ok && s.showsClaimSucceeded(h) {
		return false // the claim has already succeeded
	}
	old, ok := t.claims[h.Module]
	if ok && h.comparePrecedence(old.Home) >= 0 || !ok && len(t.claims) >= maxHomes {
		return false
	}
	t.claims[h.Module] = receivedModuleClaim{Home: h, receivedAt: now}
	return true
}

// lookup returns which node has a module's data (home), and which node is first in line to take the module over (claim). Both are read
// under one lock.
func (t *moduleLocationTable) lookup(module string) (home Home, hasHome bool, claim Home, hasClaim bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	home, hasHome = t.homes[module]
	p, hasClaim := t.claims[module]
	return home, hasHome, p.Home, hasClaim
}

// contains reports whether the table already has this update. A node's request to serve a module also counts if the table shows that
// the request has succeeded.
func (t *moduleLocationTable) contains(h moduleLocationUpdate) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s, ok := t.homes[h.Module]; ok && (s.comparePrecedence(h.Home) == 0 || h.isClaim && s.showsClaimSucceeded(h.Home)) {
		return true
	}
	p, ok := t.claims[h.Module]
	return ok && h.isClaim && p.comparePrecedence(h.Home) == 0
}

// withdrawClaim removes this node's request to serve a module, after the request has failed.
func (t *moduleLocationTable) withdrawClaim(h Home) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p, ok := t.claims[h.Module]; ok && p.isSameProcess(h) {
		delete(t.claims, h.Module)
	}
}

// expireClaims removes obsolete requests to serve a module, so that other nodes need not wait for them. A request is obsolete if its
// node is gone, or if the table has newer information about the same database.
func (t *moduleLocationTable) expireClaims(now time.Time, alive func(node, boot string) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for module, p := range t.claims {
		s := t.homes[module]
		if now.Sub(p.receivedAt) > claimRetention && (s.StoreID == p.StoreID && s.Turn > p.Turn || !alive(p.Node, p.Boot)) {
			delete(t.claims, module)
		}
	}
}

// list returns, for each module, the record of which node has its data. The list is sorted by module.
func (t *moduleLocationTable) list() []Home {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.SortedFunc(maps.Values(t.homes), func(a, b Home) int { return strings.Compare(a.Module, b.Module) })
}

// nodesByModule maps each module to the name of the node that has its data. It omits a module if the process that has the data is not
// in the view.
func (t *moduleLocationTable) nodesByModule(v *View) map[string]string {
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

// allUpdates returns the whole table as updates, for memberlist's exchange of the full state with a peer.
func (t *moduleLocationTable) allUpdates() []moduleLocationUpdate {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := make([]moduleLocationUpdate, 0, len(t.homes)+len(t.claims))
	for _, h := range t.homes {
		out = append(out, moduleLocationUpdate{Home: h})
	}
	for _, p := range t.claims {
		out = append(out, moduleLocationUpdate{Home: p.Home, isClaim: true})
	}
	return out
}
