package limit

import (
	"hash/maphash"
	"math/bits"
	"sync"
	"time"
)

const (
	// DefaultKeys is how many clients the rate limiter tracks by default. A table of that size takes 3.2 MB.
	DefaultKeys = 100_000
	// MinKeys is the smallest number of clients that a rate limiter's table can be sized for.
	MinKeys = shardCount * slotsPerSet
)

// RateLimiter limits the request rate of each client, under any number of rate limits. It keeps token buckets in a hash table of fixed
// size, with 32 bytes per client, which golang.org/x/time/rate does not offer. It is safe for concurrent use and starts no goroutine.
//
// Each client hashes to a group of sixteen slots. If the group is full, a new client evicts the client that has used the smallest part
// of its burst. In a flood of new clients, each has made only one request, so they evict each other. To evict a client that is over
// its limit, an attacker must exhaust the other fifteen buckets of the group. That means filling nearly the whole table, and gains
// only one more burst. The drawback is that a flood may evict a quiet client between its requests, so that this client is limited less
// strictly.
type RateLimiter struct {
	seed   maphash.Seed
	start  time.Time
	shards [shardCount]bucketShard
}

// NewRateLimiter returns a rate limiter that can track maxClients clients. The number is rounded down to a multiple of MinKeys, and is at
// least MinKeys. A client that falls under two rate limits counts twice.
func NewRateLimiter(maxClients int) *RateLimiter {
	r := &RateLimiter{seed: maphash.MakeSeed(), start: time.Now()}
	slotsPerShard := max(maxClients, MinKeys) / MinKeys * slotsPerSet
	slots := make([]tokenBucket, shardCount*slotsPerShard) // one allocation, because each separate one would be rounded up
	for i := range r.shards {
		r.shards[i].slots = slots[i*slotsPerShard : (i+1)*slotsPerShard : (i+1)*slotsPerShard]
	}
	return r
}

// TakeToken checks whether client k is within the rate limit p, and counts the request if it is allowed.
//
// gateways is the number of live gateways. Each allows an equal share of Requests and Burst, and at least one request. Gateways do not
// coordinate, so a client that reaches only one of them gets only that share. A change of p or gateways takes effect at once.
//
// To apply several policies, apply the strictest first. A request stays counted under the first policy even if a later policy rejects
// it.
func (r *RateLimiter) TakeToken(p Policy, k ClientKey, gateways int, now time.Time) RateDecision {
	t := p.bucketParams(gateways)
	hash := k.hash(r.seed, p.Name)
	at := int64(now.Sub(r.start))
	s := &r.shards[hash>>58]
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.findOrCreateBucket(hash, at).takeToken(at, t)
}

const (
	shardCount = 64
	// slotsPerSet is how many neighbouring slots of the hash table a key may be stored in. Sixteen slots span eight cache lines. They
	// are rarely all in use: in a table that is 60 % full, that happens to about one such group in fifty.
	slotsPerSet = 16
)

// bucketShard is a part of the rate limiter's hash table of token buckets, with its own lock. A client hashes to a group of sixteen
// slots and may use any slot in the group, so an eviction compares only sixteen buckets. The slots are allocated once, never move and
// have no pointers for the garbage collector to scan.
type bucketShard struct {
	mu    sync.Mutex
	slots []tokenBucket
	// earlyEvictions counts the token buckets that were evicted before they had refilled. Tests use it to check which buckets get
	// evicted.
	earlyEvictions uint64
	_              [64]byte // keeps the lock of the next shard in another cache line
}

// slotsForHash returns the group of slots in which a key with this hash may be stored. The upper six bits of the hash have selected the
// shard. The other bits are mapped evenly to its groups (Lemire, Fast Random Integer Generation in an Interval, 2019).
func (s *bucketShard) slotsForHash(hash uint64) []tokenBucket {
	sets := uint64(len(s.slots) / slotsPerSet)
	at, _ := bits.Mul64(hash<<6, sets)
	return s.slots[at*slotsPerSet : at*slotsPerSet+slotsPerSet : at*slotsPerSet+slotsPerSet]
}

// findOrCreateBucket returns the bucket for a hash, and creates a full one for a new key. The caller holds mu.
func (s *bucketShard) findOrCreateBucket(hash uint64, now int64) *tokenBucket {
	set := s.slotsForHash(hash)
	var free *tokenBucket
	for i := range set {
		switch set[i].hash {
		case hash:
			return &set[i]
		case 0:
			free = &set[i]
		}
	}
	if free == nil {
		free = s.bucketToEvict(set, now)
	}
	*free = newTokenBucket(hash, now)
	return free
}

// bucketToEvict chooses which of the given token buckets to overwrite for a new client. It returns the bucket with the most tokens,
// because its client gains the least by starting again with a full bucket. The caller holds mu.
func (s *bucketShard) bucketToEvict(set []tokenBucket, now int64) *tokenBucket {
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

// tokenBucket is the state of one key under one policy. It takes 32 bytes and has no pointers.
//
// It implements the generic cell rate algorithm (GCRA; ITU-T I.371, annex A, "virtual scheduling"). This is a token bucket that stores
// only a time, and so never needs refilling. The standard stores the theoretical arrival time; this code stores the time at which the
// bucket was empty, which is one fill time earlier.
type tokenBucket struct {
	// hash identifies the client and the rate limit that this token bucket belongs to. It is 0 if the bucket is unused.
	hash uint64
	// emptyAt is when the token bucket would have been empty, in nanoseconds since the table was created. interval (nanoseconds per
	// token) and burst (capacity) are the values that applied to the last request.
	emptyAt, interval, burst int64
}

// newTokenBucket returns a token bucket that starts full, whichever rate and capacity are later applied to it.
func newTokenBucket(hash uint64, now int64) tokenBucket {
	return tokenBucket{hash: hash, emptyAt: now - int64(MaxRefill), interval: 1, burst: 1}
}

// tokensAsRefillNanos returns the bucket's tokens as nanoseconds of refill time: one token equals params.interval. After a change of the
// rate limit, the bucket keeps its tokens, up to the new capacity. If the clock went back, the bucket is at worst empty.
func (b *tokenBucket) tokensAsRefillNanos(now int64, params bucketParams) int64 {
	h := max(now-b.emptyAt, 0)
	if b.interval != params.interval {
		if h/b.interval >= params.burst {
			return params.fillTime
		}
		hi, lo := bits.Mul64(uint64(h), uint64(params.interval))
		q, _ := bits.Div64(hi, lo, uint64(b.interval)) // cannot overflow, because the quotient is less than params.fillTime
		h = int64(q)
	}
	return min(h, params.fillTime)
}

// takeToken spends one token for a request. If the bucket has no token, the returned decision rejects the request.
func (b *tokenBucket) takeToken(now int64, params bucketParams) RateDecision {
	h := b.tokensAsRefillNanos(now, params)
	v := RateDecision{Allowed: h >= params.interval, Limit: int(params.burst)}
	if v.Allowed {
		h -= params.interval
	} else {
		v.RetryAfter = time.Duration(params.interval - h)
	}
	b.emptyAt, b.interval, b.burst = now-h, params.interval, params.burst
	v.Remaining = int(h / params.interval)
	v.Reset, v.Next = time.Duration(params.fillTime-h), time.Duration(min(params.interval-h%params.interval, params.fillTime-h))
	return v
}

// usedRatio returns how much of the burst is used, from 0 to 1.
func (b *tokenBucket) usedRatio(now int64) float64 {
	fillTime := b.interval * b.burst
	return 1 - float64(min(max(now-b.emptyAt, 0), fillTime))/float64(fillTime)
}
