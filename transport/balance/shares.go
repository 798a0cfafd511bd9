package balance

import (
	crypto "crypto/rand"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"time"
)

// Share is a version's part of the calls, and the set that has its instances.
type Share struct {
	Version string
	Weight  int
	Set     *Set
}

// Shares returns the versions in a set, each weighted by its ready instances, and by 1 if it has none.
func (s *Set) Shares() (shares []Share) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.entries {
		at := slices.IndexFunc(shares, func(sh Share) bool { return sh.Version == e.version })
		if at < 0 {
			at, shares = len(shares), append(shares, Share{Version: e.version, Set: s})
		}
		if rank(e) == rankReady {
			shares[at].Weight++
		}
	}
	for i := range shares {
		shares[i].Weight = max(shares[i].Weight, 1)
	}
	return shares
}

// has reports whether pick would find an instance.
func (sh Share) has(repeatable bool, leaveOut []*Entry, ranks int) bool {
	sh.Set.mu.Lock()
	defer sh.Set.mu.Unlock()
	return slices.ContainsFunc(sh.Set.entries, func(e *Entry) bool {
		return e.version == sh.Version && !slices.Contains(leaveOut, e) && (rank(e) <= ranks || e.mayProbe(time.Now(), repeatable))
	})
}

// pick is Set.pick among the instances of the version. It also returns the breaks of the instance.
func (sh Share) pick(repeatable bool, leaveOut []*Entry, ranks int) (_ *Entry, breaks int) {
	s := sh.Set
	s.mu.Lock()
	defer s.mu.Unlock()
	leaveOut = slices.Clip(leaveOut)
	for _, e := range s.entries {
		if e.version != sh.Version {
			leaveOut = append(leaveOut, e)
		}
	}
	e := s.begin("", repeatable, leaveOut, ranks)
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

// draw returns one of the shares at random, by their weights.
func draw(random *rand.Rand, shares []Share) Share {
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

// lastOfVersion reports whether no other instance of the entry's version is ready. The caller holds the set's lock.
func (e *Entry) lastOfVersion() bool {
	return !slices.ContainsFunc(e.set.entries, func(o *Entry) bool { return o != e && o.version == e.version && rank(o) == rankReady })
}
