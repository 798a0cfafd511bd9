package balance

import (
	crypto "crypto/rand"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"time"
)

// Attempt is one call to an instance. Its Entry is nil if no instance was available.
//
// The outcome of the call always goes to the Entry, which tracks the instance's health. If the Attempt comes from Guard.Pick, the
// outcome also goes to the Guard, which compares the failure rates of versions.
type Attempt struct {
	*Entry

	guarded *canaryCall
}

// canaryCall holds the data that a Guard needs to count one call as a success or failure of the version that serves it.
type canaryCall struct {
	guard *Guard
	// resets is how often the guard had been reset when the call began. breaks is how often the instance's connections had broken by
	// then. A higher value in Guard.resets or Entry.breaks thus shows a reset or a broken connection during the call.
	resets, breaks int
	began          time.Time
	// block is the block of consecutive requests in which this call is counted. It is nil unless the call could have gone to several
	// ready versions, because only such calls show which version fails more.
	block *requestBlock
	// result is the success or failure that has been counted for this call so far. Guard.mu protects it.
	result requestCounts
}

// minStreamAge is how long a call with a successful response must have run to count as a long-lived stream.
const minStreamAge = time.Second

func (c *canaryCall) isStream() bool {
	c.guard.mu.Lock()
	defer c.guard.mu.Unlock()
	return c.result.worked > 0 && time.Since(c.began) >= minStreamAge
}

// MarkHealthy records during a long call that the instance works. The call may still fail later.
func (a Attempt) MarkHealthy() {
	a.Entry.MarkHealthy()
	a.MarkResponding()
}

// MarkResponding records that the response has begun successfully. The call counts as a success of the instance's version, unless it
// fails later.
func (a Attempt) MarkResponding() {
	if a.guarded != nil {
		a.guarded.guard.recordResultAndCompareVersions(a, requestCounts{worked: 1})
	}
}

// MarkErrorResponse records that the response has begun with an application error. The call counts as a failure of the instance's
// version, however it ends.
func (a Attempt) MarkErrorResponse() {
	if a.guarded != nil {
		a.guarded.guard.recordResultAndCompareVersions(a, requestCounts{failed: 1})
	}
}

// Done ends the call and records its outcome. Call it exactly once.
func (a Attempt) Done(outcome Outcome) {
	if a.guarded == nil {
		a.Entry.Done(outcome)
		return
	}
	judged := outcome
	if outcome == Failed && a.guarded.isStream() {
		judged = Broken // a shared fault ends all streams, and may hit one version just before the other
	}
	blamesVersion := a.countsAgainstVersion(judged, a.guarded.breaks)
	a.endCall(outcome, outcome != Unreached)
	switch {
	case outcome == Worked:
		a.MarkResponding()
	case blamesVersion:
		a.MarkErrorResponse()
	}
}

// Share is one version's part of the traffic: the version, its relative weight, and the Set that holds its instances.
type Share struct {
	Version string
	Weight  int
	Set     *Set
}

// canPick reports whether this version has an instance that could take the call. It does not begin a call.
func (sh Share) canPick(repeatable bool, exclude []*Entry, worstRank int) bool {
	sh.Set.mu.Lock()
	defer sh.Set.mu.Unlock()
	return slices.ContainsFunc(sh.Set.entries, func(e *Entry) bool {
		return e.version == sh.Version && !slices.Contains(exclude, e) && (healthRank(e) <= worstRank || e.mayReceiveTestCall(time.Now(), repeatable))
	})
}

// pick chooses an instance of this version, and begins a call on it. breaks is how often that instance's connections have broken since
// it last responded.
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

// newRandom returns a generator that the caller must protect with a lock. The seed comes from crypto/rand, so that tests can fix it
// with testing/cryptotest.
func newRandom() *rand.Rand {
	var seed [16]byte
	_, _ = crypto.Read(seed[:]) // crypto/rand never fails
	return rand.New(rand.NewPCG(binary.BigEndian.Uint64(seed[:8]), binary.BigEndian.Uint64(seed[8:])))
}

// weightedRandomShare chooses one of the versions at random, with a probability proportional to its weight.
func weightedRandomShare(random *rand.Rand, shares []Share) Share {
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
