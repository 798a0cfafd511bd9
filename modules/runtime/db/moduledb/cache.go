package moduledb

import (
	"context"
	"sync"
	"sync/atomic"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/tenancy/closedtenants"
)

// Cache keeps query results in memory by key, until a write changes that key. Use it for data that most requests read, because a query
// costs more than the rest of a typical response.
//
// The cache returns the same value as the query would. It shows every write that has returned, and no write that was rolled back. On
// PostgreSQL it caches nothing, because other nodes write too. With modules.Tenant, a key holds the value of one tenant at a time.
type Cache[V any] struct {
	// endedTransactions counts the transactions that the SQLite writer has ended. It is nil on PostgreSQL.
	endedTransactions *atomic.Uint64
	maxKeys           int
	tenant            tenancy.Name
	closed            *closedtenants.Set

	mu      sync.RWMutex
	entries map[string]*cacheEntry[V]
}

// cacheEntry holds the value of a key. An entry that is not valid is a placeholder: a reader is loading the key, or a transaction is
// changing it. An entry in the map is never modified, only replaced.
type cacheEntry[V any] struct {
	value V
	valid bool
	// owner is the tenant for whom the value was loaded.
	owner tenancy.Tenant
	// changedBy is the sequence number of the SQLite transaction that changes the key, or 0 if no transaction does.
	changedBy uint64
}

// NewCache returns a cache for db that holds about maxKeys keys.
func NewCache[V any](db *DB, maxKeys int) *Cache[V] {
	c := &Cache[V]{maxKeys: maxKeys, tenant: db.Tenant(), closed: db.ClosedTenants(), entries: make(map[string]*cacheEntry[V])}
	if db.sqlite != nil {
		c.endedTransactions = db.sqlite.EndedTransactionCounter()
	}
	return c
}

// Get returns the cached value for key, or calls load to read it. Inside a transaction it always calls load. All callers share the
// returned value, so they must not modify it.
func (c *Cache[V]) Get(ctx context.Context, key string, load func(ctx context.Context, key string) (V, error)) (V, error) {
	if c.endedTransactions == nil || callctx.InTransaction(ctx) {
		return load(ctx, key)
	}
	if err := c.closed.Check(ctx); err != nil {
		return *new(V), err
	}
	owner := c.tenant.Of(ctx)
	c.mu.RLock()
	entry := c.entries[key]
	c.mu.RUnlock()
	if entry != nil && entry.valid && entry.owner == owner {
		return entry.value, nil
	}
	placeholder := c.beginRead(key, owner)
	value, err := load(ctx, key)
	if placeholder != nil {
		c.endRead(key, placeholder, value, err)
	}
	return value, err
}

// Changed invalidates key. A write function that changes the key's data must call it inside its transaction.
func (c *Cache[V]) Changed(key string) {
	if c.endedTransactions == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.put(key, &cacheEntry[V]{changedBy: c.endedTransactions.Load() + 1})
}

// put stores an entry. If the cache is full it evicts arbitrary keys, relying on the random order of map iteration. It keeps the keys
// that a running transaction is changing. The caller holds mu.
func (c *Cache[V]) put(key string, entry *cacheEntry[V]) {
	delete(c.entries, key)
	scanned := 0
	for other, entry := range c.entries {
		if scanned++; len(c.entries) < c.maxKeys || scanned > 10 { // one transaction may change more keys than fit
			break
		}
		if !c.hasUncommittedChange(entry) {
			delete(c.entries, other)
		}
	}
	c.entries[key] = entry
}

// beginRead stores a placeholder for a key that is about to be loaded from the database. It returns nil if the loaded value must not
// be cached. That is the case while another reader loads the key, or while a transaction changes it.
func (c *Cache[V]) beginRead(key string, owner tenancy.Tenant) *cacheEntry[V] {
	c.mu.Lock()
	defer c.mu.Unlock()
	known := c.entries[key]
	isOfOtherTenant := known != nil && known.valid && known.owner != owner
	if known != nil && !isOfOtherTenant && (known.changedBy == 0 || c.hasUncommittedChange(known)) {
		return nil
	}
	entry := &cacheEntry[V]{owner: owner}
	c.put(key, entry)
	return entry
}

// endRead replaces the placeholder with the loaded value, unless the key was changed or evicted in the meantime.
func (c *Cache[V]) endRead(key string, placeholder *cacheEntry[V], value V, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.entries[key] != placeholder:
	case err != nil:
		delete(c.entries, key)
	default:
		c.entries[key] = &cacheEntry[V]{value: value, valid: true, owner: placeholder.owner}
	}
}

func (c *Cache[V]) hasUncommittedChange(entry *cacheEntry[V]) bool {
	return entry.changedBy > c.endedTransactions.Load()
}
