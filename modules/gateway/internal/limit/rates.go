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
	MinKeys = shardCount * slotsPerSet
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
	shards [shardCount]shard
}

// NewRates returns a table for so many keys, rounded down to a multiple of MinKeys and at least that. A key under two
// policies counts as two. The memory is had at once.
func NewRates(keys int) *Rates {
	r := &Rates{seed: maphash.MakeSeed(), start: time.Now()}
	slotsPerShard := max(keys, MinKeys) / MinKeys * slotsPerSet
	slots := make([]bucket, shardCount*slotsPerShard) // in one piece: pieces would be rounded up
	for i := range r.shards {
		r.shards[i].slots = slots[i*slotsPerShard : (i+1)*slotsPerShard : (i+1)*slotsPerShard]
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
func (r *Rates) Take(p Policy, k Key, gateways int, now time.Time) Decision {
	t := p.bucketParams(gateways)
	hash := k.hash(r.seed, p.Name)
	at := int64(now.Sub(r.start))
	s := &r.shards[hash>>58]
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.find(hash, at).take(at, t)
}

const (
	shardCount = 64
	// slotsPerSet are the places a key has to choose from. Sixteen lie in eight cache lines and overflow seldom: of a table that
	// is 60 % full about one set in fifty.
	slotsPerSet = 16
)

// shard is a part of the table under a lock of its own: sets of ways places each. A key has one set, and is in any of its
// places. That is the layout of a processor's cache: all memory is had at once, none is ever moved, no collector
// looks at it, and whoever is to be evicted is among sixteen neighbours.
type shard struct {
	mu    sync.Mutex
	slots []bucket
	// earlyEvictions counts the keys that were evicted before their bucket had refilled. Tests judge the eviction by it.
	earlyEvictions uint64
	_              [64]byte // keeps the lock of the next shard in another cache line
}

// setFor returns the places of a hash. The upper six bits have chosen the shard, the others spread evenly over the sets
// (Lemire, Fast Random Integer Generation in an Interval, 2019).
func (s *shard) setFor(hash uint64) []bucket {
	sets := uint64(len(s.slots) / slotsPerSet)
	at, _ := bits.Mul64(hash<<6, sets)
	return s.slots[at*slotsPerSet : at*slotsPerSet+slotsPerSet : at*slotsPerSet+slotsPerSet]
}

// find returns the bucket of a hash, a full one where it is new. The caller holds mu.
//
// A new key in a set without a free place takes that of the fullest bucket. One that is full again says no more than
// none would. If there is none, what is forgotten is the least that any of the sixteen keys has used of its burst.
func (s *shard) find(hash uint64, now int64) *bucket {
	set := s.setFor(hash)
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
	victim, least := &set[0], set[0].usedRatio(now)
	for i := range set[1:] {
		if u := set[1+i].usedRatio(now); u < least {
			victim, least = &set[1+i], u
		}
	}
	if least > 0 {
		s.earlyEvictions++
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
	// emptyAt is in nanoseconds of the table's clock; each and burst are the terms under which it was written.
	emptyAt, interval, burst int64
}

// newBucket is one that is full, whatever the terms.
func newBucket(hash uint64, now int64) bucket {
	return bucket{hash: hash, emptyAt: now - int64(MaxRefill), interval: 1, burst: 1}
}

// credit is the time that the bucket holds, each of which is a request. Under other terms than its own it holds as many
// requests as it did, up to a full bucket: a change gives nobody anything but another rate. A clock that went back
// leaves it empty at worst.
func (b *bucket) credit(now int64, t bucketParams) int64 {
	h := max(now-b.emptyAt, 0)
	if b.interval != t.interval {
		if h/b.interval >= t.burst {
			return t.fillTime
		}
		hi, lo := bits.Mul64(uint64(h), uint64(t.interval))
		q, _ := bits.Div64(hi, lo, uint64(b.interval)) // no overflow: it is less than t.room
		h = int64(q)
	}
	return min(h, t.fillTime)
}

// take counts a request, if there is one left.
func (b *bucket) take(now int64, t bucketParams) Decision {
	h := b.credit(now, t)
	v := Decision{Allowed: h >= t.interval, Limit: int(t.burst)}
	if v.Allowed {
		h -= t.interval
	} else {
		v.RetryAfter = time.Duration(t.interval - h)
	}
	b.emptyAt, b.interval, b.burst = now-h, t.interval, t.burst
	v.Remaining = int(h / t.interval)
	v.Reset, v.Next = time.Duration(t.fillTime-h), time.Duration(min(t.interval-h%t.interval, t.fillTime-h))
	return v
}

// usedRatio is the part of a full bucket that is missing, from 0 to 1.
func (b *bucket) usedRatio(now int64) float64 {
	fillTime := b.interval * b.burst
	return 1 - float64(min(max(now-b.emptyAt, 0), fillTime))/float64(fillTime)
}
