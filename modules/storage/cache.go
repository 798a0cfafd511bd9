package storage

import (
	"context"
	"sync"
	"sync/atomic"

	"holon/transport/contract"
)

// Cache keeps what a query found for a key until a write changes it, because a query costs more than most answers do besides.
// A reader gets what it would read: a write that has returned is seen, and one that was undone never. On a server, where other nodes
// write too, nothing is remembered.
type Cache[V any] struct {
	// endedTransactions counts the transactions of the only writer, and is nil where there are others.
	endedTransactions *atomic.Uint64
	maxKeys           int

	mu      sync.RWMutex
	entries map[string]*cacheEntry[V]
}

// cacheEntry is what is known of a key: its value; or that it is being read, or changed by a transaction. It never changes once it is in
// the map: another takes its place.
type cacheEntry[V any] struct {
	value V
	valid bool
	// changedBy is the number of the transaction that changes the key, 0 for none.
	changedBy uint64
}

// NewCache makes room for what was found for a number of keys.
func NewCache[V any](db *DB, size int) *Cache[V] {
	return &Cache[V]{endedTransactions: db.engine.transactionCounter(), maxKeys: size, entries: make(map[string]*cacheEntry[V])}
}

// Get returns what find finds for the key. All who ask for it get the same value, so nobody may change it.
func (c *Cache[V]) Get(ctx context.Context, key string, find func(ctx context.Context, key string) (V, error)) (V, error) {
	if c.endedTransactions == nil || contract.InTransaction(ctx) {
		return find(ctx, key)
	}
	c.mu.RLock()
	entry := c.entries[key]
	c.mu.RUnlock()
	if entry != nil && entry.valid {
		return entry.value, nil
	}
	placeholder := c.beginRead(key)
	value, err := find(ctx, key)
	if placeholder != nil {
		c.endRead(key, placeholder, value, err)
	}
	return value, err
}

// Changed is called by a write function that changes what is found for a key, in the same transaction.
func (c *Cache[V]) Changed(key string) {
	if c.endedTransactions == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.put(key, &cacheEntry[V]{changedBy: c.endedTransactions.Load() + 1})
}

// put is called with mu held. Where there is no room it drops others, any will do: the map begins somewhere else each time.
func (c *Cache[V]) put(key string, entry *cacheEntry[V]) {
	delete(c.entries, key)
	scanned := 0
	for other, entry := range c.entries {
		if scanned++; len(c.entries) < c.maxKeys || scanned > 10 { // one transaction may change more than there is room for
			break
		}
		if !c.isChanging(entry) {
			delete(c.entries, other)
		}
	}
	c.entries[key] = entry
}

// beginRead notes that the key is being read, and returns nil when what is read now must not be kept: another reader is at it, or a
// transaction that changes it has not ended.
func (c *Cache[V]) beginRead(key string) *cacheEntry[V] {
	c.mu.Lock()
	defer c.mu.Unlock()
	if entry := c.entries[key]; entry != nil && (entry.changedBy == 0 || c.isChanging(entry)) {
		return nil
	}
	entry := &cacheEntry[V]{}
	c.put(key, entry)
	return entry
}

// endRead keeps what was read, unless the key was changed or dropped meanwhile.
func (c *Cache[V]) endRead(key string, placeholder *cacheEntry[V], value V, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.entries[key] != placeholder:
	case err != nil:
		delete(c.entries, key)
	default:
		c.entries[key] = &cacheEntry[V]{value: value, valid: true}
	}
}

func (c *Cache[V]) isChanging(entry *cacheEntry[V]) bool {
	return entry.changedBy > c.endedTransactions.Load()
}
