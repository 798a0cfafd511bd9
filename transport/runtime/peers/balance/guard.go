package balance

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// Guard protects a canary release. It splits the traffic of one route or module between its versions. If a version fails clearly more
// often than another, the Guard pulls it, which means that it takes the version's traffic away. A Guard is safe for concurrent use.
type Guard struct {
	kind, name string
	onPull     func(Pull)

	mu       sync.Mutex
	versions map[string]*VersionState
	// sources holds functions that list the versions which currently have instances. Each caller of Follow registers one function,
	// under its own key.
	sources map[any]func() []Share
	// blocks holds the results of recent requests, in blocks of consecutive requests. The oldest block comes first.
	blocks         []*requestBlock
	recentFailures decayingFailureCounter
	random         *rand.Rand
	// resets counts how often the recorded requests were discarded, which happens when a failing version gets its traffic back. Calls
	// that began before the latest reset are not counted.
	resets int
}

func newGuard(kind, name string, onPull func(Pull)) *Guard {
	return &Guard{kind: kind, name: name, onPull: onPull, random: newRandom(),
		versions: make(map[string]*VersionState), sources: make(map[any]func() []Share)}
}

// Follow registers a function that lists the versions which currently have instances, so that Guards.States can show them. key is a
// value that identifies the caller. A second call with the same key replaces the function, and a nil function removes it.
func (g *Guard) Follow(key any, listVersions func() []Share) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.sources[key] = listVersions; listVersions == nil {
		delete(g.sources, key)
	}
}

// pickOrder lists the instances that Pick tries, from best to worst:
//   - ready instances
//   - draining instances
//   - instances of versions that have lost their traffic for failing (pulled)
//   - ejected and unreachable instances
//
// In each step, worstRank is the least healthy state that an instance may have.
var pickOrder = [...]struct {
	pulled    bool
	worstRank int
}{{false, rankReady}, {false, rankDraining}, {true, rankDraining}, {false, rankUnreachable}, {true, rankUnreachable}}

// Pick draws a version by its weight, chooses one of its instances as Set.Pick does, and begins a call on it.
func (g *Guard) Pick(shares []Share, repeatable bool, exclude []*Entry) Attempt {
	g.mu.Lock()
	defer g.mu.Unlock()
	var buffer [4]Share
	for i, step := range pickOrder {
		candidates := buffer[:0]
		for _, s := range shares {
			if s.Weight > 0 && g.isPulledLocked(s.Version) == step.pulled && s.canPick(repeatable, exclude, step.worstRank) {
				candidates = append(candidates, s)
			}
		}
		if len(candidates) == 0 {
			continue
		}
		e, breaks := weightedRandomShare(g.random, candidates).pick(repeatable, exclude, step.worstRank)
		if e == nil {
			continue // the set has changed since canPick
		}
		call := &canaryCall{guard: g, resets: g.resets, breaks: breaks, began: time.Now()}
		if i == 0 && len(candidates) > 1 {
			call.block = g.findOrStartRequestBlock(candidates)
			call.block.addCounts(e, requestCounts{begun: 1})
		}
		return Attempt{Entry: e, guarded: call}
	}
	return Attempt{}
}

// maxOpenBlocks is how many blocks may accept new requests at once. Several are needed, because each block is for one combination of
// versions and weights. Retried calls and the different routes of a module use different combinations.
const maxOpenBlocks = 4

// findOrStartRequestBlock returns the block in which to count a new request. It reuses a recent block that is not full and has the
// same versions and weights as shares, or else starts a new block. The caller holds mu.
func (g *Guard) findOrStartRequestBlock(shares []Share) *requestBlock {
	for _, b := range g.blocks[max(len(g.blocks)-maxOpenBlocks, 0):] {
		if b.capacityLeft > 0 && slices.EqualFunc(b.shares, shares, sameVersionAndWeight) {
			return b
		}
	}
	number := 0
	if len(g.blocks) > 0 {
		number = g.blocks[len(g.blocks)-1].number + 1
	}
	b := newRequestBlock(number, shares)
	g.blocks = append(g.blocks[max(len(g.blocks)+1-maxBlocks, 0):], b)
	return b
}

// neighboringRequestBlocks returns the blocks just before and after b, including b. A late result, such as a timeout, is thus compared
// with requests that began at about the same time. It returns nil if b is too old to be kept. The caller holds mu.
func (g *Guard) neighboringRequestBlocks(b *requestBlock) []*requestBlock {
	at := b.number - g.blocks[0].number
	if at < 0 {
		return nil
	}
	return g.blocks[max(at-nearBlocks, 0):min(at+nearBlocks, len(g.blocks))]
}

func sameVersionAndWeight(a, b Share) bool { return a.Version == b.Version && a.Weight == b.Weight }

// recordResultAndCompareVersions records the success or failure of a call. It then takes the traffic away from any version that now clearly fails
// more often than another.
func (g *Guard) recordResultAndCompareVersions(a Attempt, result requestCounts) {
	var pulls []Pull
	g.mu.Lock()
	if g.recordResult(a, result) {
		pulls = g.stopFailingVersions(a.guarded.block, a.version, result.failed > 0)
	}
	g.mu.Unlock()
	for _, p := range pulls {
		g.onPull(p)
	}
}

// recordResult counts a call as a success or failure of its version. It returns true if the versions' failure rates must now be
// compared again. A call that was counted as a success can still become a failure, but not the reverse. The caller holds mu.
func (g *Guard) recordResult(a Attempt, result requestCounts) bool {
	call := a.guarded
	if call.resets != g.resets || call.result == result || call.result.failed > 0 {
		return false
	}
	v, before := g.versionState(a.version), call.result
	if call.result = result; before.finishedCount() == 0 {
		v.Requests++
	}
	if result.failed > 0 {
		v.Failures++
	}
	if call.block == nil {
		return false
	}
	call.block.addCounts(a.Entry, requestCounts{worked: result.worked - before.worked, failed: result.failed})
	if result.failed > 0 {
		g.recentFailures.add(time.Now())
	}
	return true
}

// stopFailingVersions compares the versions after a new result, and takes the traffic away from any version that is clearly worse. The
// last remaining version always keeps its traffic. The caller holds mu.
//
// A failure is evidence against its own version. A success is evidence against the other versions, whose failures may be much older.
func (g *Guard) stopFailingVersions(b *requestBlock, version string, failed bool) (pulls []Pull) {
	for _, share := range b.shares {
		suspect, other := share.Version, version
		if failed {
			suspect, other = other, suspect
		}
		if suspect == other || !b.hasEvidenceAgainst(suspect, other) || g.isPulledLocked(suspect) || g.isPulledLocked(other) {
			continue
		}
		if why := reasonToStopVersion(g.neighboringRequestBlocks(b), suspect, other, g.recentFailures.evidenceThreshold()); why != "" {
			v := g.versionState(suspect)
			v.Pulled, v.Why = time.Now(), why
			pulls = append(pulls, g.describeStoppedVersion(v))
		}
	}
	return pulls
}

// Pulled reports whether a version has lost its traffic because it failed too often. For a nil Guard it returns false.
func (g *Guard) Pulled(version string) bool {
	if g == nil {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.isPulledLocked(version)
}

// isPulledLocked reports whether a version has lost its traffic because it failed too often. The caller holds mu.
func (g *Guard) isPulledLocked(version string) bool {
	v := g.versions[version]
	return v != nil && !v.Pulled.IsZero()
}

// state returns a snapshot of the request counts of each version. It covers the versions that have an instance or have lost their
// traffic for failing, and deletes the counters of all other versions.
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

// versionState returns the counters and the state of a version, and creates them if necessary. The caller holds mu.
func (g *Guard) versionState(name string) *VersionState {
	if g.versions[name] == nil {
		g.versions[name] = &VersionState{Version: name}
	}
	return g.versions[name]
}

// restoreVersion sends traffic again to a version that lost it for failing. An empty version restores all such versions. The result
// describes when and why each restored version had lost its traffic.
func (g *Guard) restoreVersion(version string) (restored []Pull) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(g.versions)) {
		if v := g.versions[name]; !v.Pulled.IsZero() && (version == "" || sameVersion(version, name)) {
			restored = append(restored, g.describeStoppedVersion(v))
			v.Pulled, v.Why, v.Requests, v.Failures = time.Time{}, "", 0, 0
			g.blocks, g.resets = nil, g.resets+1
		}
	}
	return restored
}

func (g *Guard) describeStoppedVersion(v *VersionState) Pull {
	return Pull{Kind: g.kind, Name: g.name, Version: v.Version, At: v.Pulled, Why: v.Why}
}
