package balance

import (
	crypto "crypto/rand"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"time"
)

// Attempt is one call to an instance. Its Entry is nil if there was no instance to choose. An Attempt that a Guard has begun reports
// to the guard as well as to the entry; one made of an Entry alone reports to the entry.
type Attempt struct {
	*Entry

	guarded *guardedCall
}

// guardedCall is an attempt as its guard sees it.
type guardedCall struct {
	guard *Guard
	// round is the guard's, and breaks the entry's, when the attempt began.
	round, breaks int
	began         time.Time
	// block is nil where there was no other version to draw.
	block *block
	// result is the result that the guard has so far. The guard's lock protects it.
	result requestCounts
}

// minStreamAge is the age from which a call whose response has begun well is taken for a stream.
const minStreamAge = time.Second

func (c *guardedCall) isStream() bool {
	c.guard.mu.Lock()
	defer c.guard.mu.Unlock()
	return c.result.worked > 0 && time.Since(c.began) >= minStreamAge
}

// MarkHealthy says in the middle of a call that the instance works. The call may still fail.
func (a Attempt) MarkHealthy() {
	a.Entry.MarkHealthy()
	a.MarkResponding()
}

// MarkResponding tells the guard that the response has begun well, so that the call counts as a success unless it fails later.
func (a Attempt) MarkResponding() {
	if a.guarded != nil {
		a.guarded.guard.count(a, requestCounts{worked: 1})
	}
}

// MarkErrorResponse tells the guard that the response has begun with an error of the application. However the call ends, it counts as a failure.
func (a Attempt) MarkErrorResponse() {
	if a.guarded != nil {
		a.guarded.guard.count(a, requestCounts{failed: 1})
	}
}

// Done ends the call.
func (a Attempt) Done(o Outcome) {
	if a.guarded == nil {
		a.Entry.Done(o)
		return
	}
	judged := o
	if o == Failed && a.guarded.isStream() {
		judged = Broken // one fault ends all streams, and reaches one version a moment before the other
	}
	blamesVersion := a.blamesVersion(judged, a.guarded.breaks)
	a.end(o, o != Unreached)
	switch {
	case o == Worked:
		a.MarkResponding()
	case blamesVersion:
		a.MarkErrorResponse()
	}
}

// Share is a version's part of the calls, and the set that has its instances.
type Share struct {
	Version string
	Weight  int
	Set     *Set
}

// canPick reports whether pick would find an instance.
func (sh Share) canPick(repeatable bool, exclude []*Entry, worstRank int) bool {
	sh.Set.mu.Lock()
	defer sh.Set.mu.Unlock()
	return slices.ContainsFunc(sh.Set.entries, func(e *Entry) bool {
		return e.version == sh.Version && !slices.Contains(exclude, e) && (currentRank(e) <= worstRank || e.mayProbe(time.Now(), repeatable))
	})
}

// pick is Set.pick among the instances of the version. It also returns the breaks of the instance.
func (sh Share) pick(repeatable bool, exclude []*Entry, worstRank int) (_ *Entry, breaks int) {
	s := sh.Set
	s.mu.Lock()
	defer s.mu.Unlock()
	exclude = slices.Clip(exclude)
	for _, e := range s.entries {
		if e.version != sh.Version {
			exclude = append(exclude, e)
		}
	}
	e := s.pickLocked("", repeatable, exclude, worstRank)
	if e == nil {
		return nil, 0
	}
	return e, e.breaks
}

// newRandom returns a generator for use under a lock. Its seed is from crypto/rand, which a test can fix with testing/cryptotest.
func newRandom() *rand.Rand {
	var seed [16]byte
	_, _ = crypto.Read(seed[:]) // it never fails
	return rand.New(rand.NewPCG(binary.BigEndian.Uint64(seed[:8]), binary.BigEndian.Uint64(seed[8:])))
}

// drawShare returns one of the shares at random, by their weights.
func drawShare(random *rand.Rand, shares []Share) Share {
	sum := 0
	for _, s := range shares {
		sum += s.Weight
	}
	at, i := random.IntN(sum), 0
	for ; at >= shares[i].Weight; i++ {
		at -= shares[i].Weight
	}
	return shares[i]
}
