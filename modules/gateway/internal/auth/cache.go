package auth

import (
	"crypto/sha256"
	"sync"
	"time"

	"holon/transport/contract"
)

// digest stands for a token in a cache: a dump of the process's memory should not hold a list of good tokens.
type digest [sha256.Size]byte

// tokenDigest copies the token to where it costs nothing, unless it is a long one.
func tokenDigest(token string) digest {
	var b [1 << 10]byte
	return sha256.Sum256(append(b[:0], token...))
}

// verifiedToken is a token that was checked. It is good until its time or until its issuer's ring has its key no more.
type verifiedToken struct {
	principal  contract.Principal
	keys       *keyCache
	keyID      string
	key        *publicKey
	validUntil time.Time
	// origin is nil for the tokens of other issuers, which cannot be revoked.
	origin *tokenOrigin
}

// cache remembers what was found out, because that costs more than everything else the gateway does. It is two maps:
// when the young one is full it becomes the old one and the old one is forgotten, so that memory is bounded and what is
// used stays.
//
// An LRU such as hashicorp/golang-lru takes an exclusive lock for every read. With two goroutines, a token lookup took 1.7 times as
// long there.
type cache[V any] struct {
	size int

	mu                sync.RWMutex
	current, previous map[digest]V
}

func newCache[V any](size int) *cache[V] {
	return &cache[V]{size: size, current: make(map[digest]V), previous: make(map[digest]V)}
}

func (c *cache[V]) get(d digest) (V, bool) {
	c.mu.RLock()
	v, inCurrent := c.current[d]
	if inCurrent {
		c.mu.RUnlock()
		return v, true
	}
	v, inPrevious := c.previous[d]
	c.mu.RUnlock()
	if inPrevious {
		return c.promote(d)
	}
	return v, false
}

// promote looks again, under the lock: in between it may have been dropped or replaced.
func (c *cache[V]) promote(d digest) (V, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if v, inCurrent := c.current[d]; inCurrent {
		return v, true
	}
	v, inPrevious := c.previous[d]
	if inPrevious {
		c.addLocked(d, v)
	}
	return v, inPrevious
}

func (c *cache[V]) put(d digest, v V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.addLocked(d, v)
}

func (c *cache[V]) remove(d digest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.current, d)
	delete(c.previous, d)
}

func (c *cache[V]) addLocked(d digest, v V) {
	if _, exists := c.current[d]; !exists && len(c.current) >= c.size {
		c.previous, c.current = c.current, make(map[digest]V)
	}
	c.current[d] = v
}
