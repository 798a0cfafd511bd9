package balance

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// Guard compares the versions of one route or module, and takes the traffic from one that fails clearly more than another. It is
// safe for concurrent use.
type Guard struct {
	kind, name string
	onPull     func(Pull)

	mu       sync.Mutex
	versions map[string]*VersionState
	// sources say which versions have instances, for each user of the guard.
	sources map[any]func() []Share
	// blocks are the latest ones, the oldest first.
	blocks         []*block
	recentFailures failureCounter
	random         *rand.Rand
	// round counts the retries. An attempt that began before the last one is not counted.
	round int
}

func newGuard(kind, name string, onPull func(Pull)) *Guard {
	return &Guard{kind: kind, name: name, onPull: onPull, random: newRandom(),
		versions: make(map[string]*VersionState), sources: make(map[any]func() []Share)}
}

// Follow has the guard list the versions that shares returns. It replaces the function of the same user, and nil removes that.
func (g *Guard) Follow(user any, shares func() []Share) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.sources[user] = shares; shares == nil {
		delete(g.sources, user)
	}
}

// pickOrder are where Pick looks, in this order: ready instances, draining ones, those of pulled versions, and at last those that
// are ejected or cannot be reached.
var pickOrder = [...]struct {
	pulled bool
	ranks  int
}{{false, rankReady}, {false, rankDraining}, {true, rankDraining}, {false, rankUnreachable}, {true, rankUnreachable}}

// Pick draws a version by its weight, chooses one of its instances as Set.Pick does, and begins a call on it.
func (g *Guard) Pick(shares []Share, repeatable bool, exclude []*Entry) Attempt {
	g.mu.Lock()
	defer g.mu.Unlock()
	var buffer [4]Share
	for i, p := range pickOrder {
		candidates := buffer[:0]
		for _, s := range shares {
			if s.Weight > 0 && g.pulledLocked(s.Version) == p.pulled && s.canPick(repeatable, exclude, p.ranks) {
				candidates = append(candidates, s)
			}
		}
		if len(candidates) == 0 {
			continue
		}
		e, breaks := drawShare(g.random, candidates).pick(repeatable, exclude, p.ranks)
		if e == nil {
			continue // it has changed in this moment
		}
		t := &guardedCall{guard: g, round: g.round, breaks: breaks, began: time.Now()}
		if i == 0 && len(candidates) > 1 {
			t.block = g.blockFor(candidates)
			t.block.count(e, requestCounts{begun: 1})
		}
		return Attempt{Entry: e, guarded: t}
	}
	return Attempt{}
}

// maxOpenBlocks is how many of the latest blocks may still take requests. Retries and routes of one module draw with different shares.
const maxOpenBlocks = 4

// blockFor returns a block with room for a request that was drawn from these shares. The caller holds mu.
func (g *Guard) blockFor(shares []Share) *block {
	for _, b := range g.blocks[max(len(g.blocks)-maxOpenBlocks, 0):] {
		if b.capacityLeft > 0 && slices.EqualFunc(b.shares, shares, sameShare) {
			return b
		}
	}
	number := 0
	if len(g.blocks) > 0 {
		number = g.blocks[len(g.blocks)-1].number + 1
	}
	b := newBlock(number, shares)
	g.blocks = append(g.blocks[max(len(g.blocks)+1-maxBlocks, 0):], b)
	return b
}

// blocksNear returns the blocks of about the time of b, or none if b is too old. So a timeout is compared with the requests of its own time.
// The caller holds mu.
func (g *Guard) blocksNear(b *block) []*block {
	at := b.number - g.blocks[0].number
	if at < 0 {
		return nil
	}
	return g.blocks[max(at-nearBlocks, 0):min(at+nearBlocks, len(g.blocks))]
}

func sameShare(a, b Share) bool { return a.Version == b.Version && a.Weight == b.Weight }

// count makes result the result of an attempt, and pulls the versions that it convicts.
func (g *Guard) count(a Attempt, result requestCounts) {
	var pulls []Pull
	g.mu.Lock()
	if g.record(a, result) {
		pulls = g.judge(a.guarded.block, a.version, result.failed > 0)
	}
	g.mu.Unlock()
	for _, p := range pulls {
		g.onPull(p)
	}
}

// record counts a result, and reports whether it has changed a block. The caller holds mu.
func (g *Guard) record(a Attempt, result requestCounts) bool {
	t := a.guarded
	if t.round != g.round || t.result == result || t.result.failed > 0 {
		return false
	}
	v, before := g.versionState(a.version), t.result
	if t.result = result; before.results() == 0 {
		v.Requests++
	}
	if result.failed > 0 {
		v.Failures++
	}
	if t.block == nil {
		return false
	}
	t.block.count(a.Entry, requestCounts{worked: result.worked - before.worked, failed: result.failed})
	if result.failed > 0 {
		g.recentFailures.add(time.Now())
	}
	return true
}

// judge follows a result of a version in block b. A failure is evidence against that version. A success is evidence against the
// others, which may have failed long before. The last version is never pulled. The caller holds mu.
func (g *Guard) judge(b *block, version string, failed bool) (pulls []Pull) {
	for _, share := range b.shares {
		suspect, other := share.Version, version
		if failed {
			suspect, other = other, suspect
		}
		if suspect == other || !b.hasEvidence(suspect, other) || g.pulledLocked(suspect) || g.pulledLocked(other) {
			continue
		}
		if why := pullReason(g.blocksNear(b), suspect, other, g.recentFailures.evidenceThreshold()); why != "" {
			v := g.versionState(suspect)
			v.Pulled, v.Why = time.Now(), why
			pulls = append(pulls, g.newPull(v))
		}
	}
	return pulls
}

// Pulled reports whether a version has lost its traffic. A nil Guard pulls none.
func (g *Guard) Pulled(version string) bool {
	if g == nil {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.pulledLocked(version)
}

// pulledLocked is Pulled for a caller that holds mu.
func (g *Guard) pulledLocked(version string) bool {
	v := g.versions[version]
	return v != nil && !v.Pulled.IsZero()
}

// state lists the versions that have an instance or are pulled, and forgets the others.
func (g *Guard) state() GuardState {
	g.mu.Lock()
	defer g.mu.Unlock()
	var present []string
	for _, source := range g.sources {
		for _, s := range source() {
			present = append(present, s.Version)
		}
	}
	maps.DeleteFunc(g.versions, func(name string, v *VersionState) bool { return v.Pulled.IsZero() && !slices.Contains(present, name) })
	for _, name := range present {
		g.versionState(name)
	}
	s := GuardState{Kind: g.kind, Name: g.name, Versions: []VersionState{}}
	for _, name := range slices.Sorted(maps.Keys(g.versions)) {
		s.Versions = append(s.Versions, *g.versions[name])
	}
	return s
}

// versionState returns the record of a version, which it makes at first sight. The caller holds mu.
func (g *Guard) versionState(name string) *VersionState {
	if g.versions[name] == nil {
		g.versions[name] = &VersionState{Version: name}
	}
	return g.versions[name]
}

// retry ends the pull of a version, or of all versions for "".
func (g *Guard) retry(version string) (ended []Pull) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(g.versions)) {
		if v := g.versions[name]; !v.Pulled.IsZero() && (version == "" || sameVersion(version, name)) {
			ended = append(ended, g.newPull(v))
			v.Pulled, v.Why, v.Requests, v.Failures = time.Time{}, "", 0, 0
			g.blocks, g.round = nil, g.round+1
		}
	}
	return ended
}

func (g *Guard) newPull(v *VersionState) Pull {
	return Pull{Kind: g.kind, Name: g.name, Version: v.Version, At: v.Pulled, Why: v.Why}
}
