package auth

import (
	"crypto/sha256"
	"sync"
	"time"

	"holon/transport/contract"
)

// digest identifies a token in a cache. Caches do not hold the tokens themselves, so a memory dump does not reveal a list of valid
// tokens.
type digest [sha256.Size]byte

// tokenDigest hashes a token. The buffer on the stack avoids an allocation for tokens of up to 1 KiB.
func tokenDigest(token string) digest {
	var b [1 << 10]byte
	return sha256.Sum256(append(b[:0], token...))
}

// verifiedToken is the cache entry of a token. It is valid until validUntil, and only while the issuer still publishes the signing
// key.
type verifiedToken struct {
	principal  contract.Principal
	keys       *keyCache
	keyID      string
	key        *publicKey
	validUntil time.Time
	// origin says when the token was issued, for comparing it with revocations. It is nil for tokens of external issuers, which cannot
	// be revoked.
	origin *tokenIssueInfo
}

// cache is a bounded map for the results of authentication, which costs more than all the gateway's other work on a request. It has
// two generations. When the current one has size entries, it replaces the previous one. A read copies an entry to the current
// generation, so entries in use survive.
//
// The gateway does not use an LRU such as hashicorp/golang-lru, because an LRU takes an exclusive lock for every read, which slows
// concurrent requests.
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
		return c.promoteEntry(d)
	}
	return v, false
}

// promoteEntry copies an entry from the cache's older map to its current map, so that the entry survives when the older map
// is discarded. It reads the entry again under the write lock, because another goroutine may have removed or replaced it.
func (c *cache[V]) promoteEntry(d digest) (V, bool) {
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
