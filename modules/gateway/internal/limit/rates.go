package limit

import (
	"hash/maphash"
	"math/bits"
	"sync"
	"time"
)

const (
	// DefaultKeys is how many keys a table holds where nothing else is said: 3.2 MB.
	DefaultKeys = 100_000
	// MinKeys is the least a table holds, one set in every shard.
	MinKeys = shards * ways
)

// Rates limits how often each key comes, under any number of policies. It is a table of fixed size, 32 bytes a key,
// whatever the keys are. It is safe for concurrent use and starts nothing.
//
// # What the bound costs
//
// When more keys are busy than the table holds, a new key takes the place of the one in its set that has used the least
// part of its burst. A flood of new keys therefore displaces itself: each has used one request, and goes before any key
// that is near its limit or over it. To make the table forget a key that is over its limit somebody must bring fifteen
// others of its set, that is nearly all of the table, as far as that. What it then gets is one more burst. The price: a
// key that comes seldom enough to be forgotten in between is not limited during a flood, by as much as it is forgotten.
type Rates struct {
	seed   maphash.Seed
	start  time.Time
	shards [shards]shard
}

// NewRates returns a table for so many keys, rounded down to a multiple of MinKeys and at least that. A key under two
// policies counts as two. The memory is had at once.
func NewRates(keys int) *Rates {
	r := &Rates{seed: maphash.MakeSeed(), start: time.Now()}
	each := max(keys, MinKeys) / MinKeys * ways
	places := make([]bucket, shards*each) // in one piece: pieces would be rounded up
	for i := range r.shards {
		r.shards[i].places = places[i*each : (i+1)*each : (i+1)*each]
	}
	return r
}

// Take counts a request of the key under the policy, and says whether it may be made; one that may not costs nothing.
// Share is the number of gateways that are alive, each of which allows its part of Requests and Burst, at least one of
// each. The price of not asking each other: a key that comes to one of them alone has that one's part, not the whole.
// Policy and share are those of this call, so that a change of either takes effect with it.
//
// Who takes under several policies takes under the strictest first: what an earlier one has counted stays counted when a
// later one refuses.
func (r *Rates) Take(p Policy, k Key, share int, now time.Time) Verdict {
	t := p.terms(share)
	hash := k.hash(r.seed, p.Name)
	at := int64(now.Sub(r.start))
	s := &r.shards[hash>>58]
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.find(hash, at).take(at, t)
}

const (
	shards = 64
	// ways are the places a key has to choose from. Sixteen lie in eight cache lines and overflow seldom: of a table that
	// is 60 % full about one set in fifty.
	ways = 16
)

// shard is a part of the table under a lock of its own: sets of ways places each. A key has one set, and is in any of its
// places. That is the layout of a processor's cache: all memory is had at once, none is ever moved, no collector
// looks at it, and whoever is to be evicted is among sixteen neighbours.
type shard struct {
	mu     sync.Mutex
	places []bucket
	// forgotten counts the keys that were evicted before their bucket had refilled. Tests judge the eviction by it.
	forgotten uint64
	_         [64]byte // keeps the lock of the next shard in another cache line
}

// set returns the places of a hash. The upper six bits have chosen the shard, the others spread evenly over the sets
// (Lemire, Fast Random Integer Generation in an Interval, 2019).
func (s *shard) set(hash uint64) []bucket {
	sets := uint64(len(s.places) / ways)
	at, _ := bits.Mul64(hash<<6, sets)
	return s.places[at*ways : at*ways+ways : at*ways+ways]
}

// find returns the bucket of a hash, a full one where it is new. The caller holds mu.
//
// A new key in a set without a free place takes that of the fullest bucket. One that is full again says no more than
// none would. If there is none, what is forgotten is the least that any of the sixteen keys has used of its burst.
func (s *shard) find(hash uint64, now int64) *bucket {
	set := s.set(hash)
	var free *bucket
	for i := range set {
		switch set[i].hash {
		case hash:
			return &set[i]
		case 0:
			free = &set[i]
		}
	}
	if free == nil {
		free = s.evict(set, now)
	}
	*free = newBucket(hash, now)
	return free
}

// evict chooses the place to take. The caller holds mu.
func (s *shard) evict(set []bucket, now int64) *bucket {
	victim, least := &set[0], set[0].used(now)
	for i := range set[1:] {
		if u := set[1+i].used(now); u < least {
			victim, least = &set[1+i], u
		}
	}
	if least > 0 {
		s.forgotten++
	}
	return victim
}

// bucket is the state of one key under one policy: 32 bytes without a pointer.
//
// It is the generic cell rate algorithm (GCRA, ITU-T I.371 annex A, "virtual scheduling"), a token bucket of which only a
// time is kept, so that nothing ever has to be refilled: here the time at which it was empty, there the theoretical
// arrival time, which is later by a full bucket. What it holds is what has run in since, and no more than a full one.
type bucket struct {
	// hash is the key's, 0 for a place that is free.
	hash uint64
	// empty is in nanoseconds of the table's clock; each and burst are the terms under which it was written.
	empty, each, burst int64
}

// newBucket is one that is full, whatever the terms.
func newBucket(hash uint64, now int64) bucket {
	return bucket{hash: hash, empty: now - int64(MaxRefill), each: 1, burst: 1}
}

// held is the time that the bucket holds, each of which is a request. Under other terms than its own it holds as many
// requests as it did, up to a full bucket: a change gives nobody anything but another rate. A clock that went back
// leaves it empty at worst.
func (b *bucket) held(now int64, t terms) int64 {
	h := max(now-b.empty, 0)
	if b.each != t.each {
		if h/b.each >= t.burst {
			return t.room
		}
		hi, lo := bits.Mul64(uint64(h), uint64(t.each))
		q, _ := bits.Div64(hi, lo, uint64(b.each)) // no overflow: it is less than t.room
		h = int64(q)
	}
	return min(h, t.room)
}

// take counts a request, if there is one left.
func (b *bucket) take(now int64, t terms) Verdict {
	h := b.held(now, t)
	v := Verdict{Allowed: h >= t.each, Limit: int(t.burst)}
	if v.Allowed {
		h -= t.each
	} else {
		v.RetryAfter = time.Duration(t.each - h)
	}
	b.empty, b.each, b.burst = now-h, t.each, t.burst
	v.Remaining = int(h / t.each)
	v.Reset, v.Next = time.Duration(t.room-h), time.Duration(min(t.each-h%t.each, t.room-h))
	return v
}

// used is the part of a full bucket that is missing, from 0 to 1.
func (b *bucket) used(now int64) float64 {
	room := b.each * b.burst
	return 1 - float64(min(max(now-b.empty, 0), room))/float64(room)
}
