package storage

import (
	"context"
	"sync"
	"sync/atomic"

	"holon/transport/contract"
)

// Known keeps what a query found for a key until a write changes it, because a query costs more than most answers do besides.
// A reader gets what it would read: a write that has returned is seen, and one that was undone never. On a server, where other nodes
// write too, nothing is remembered.
type Known[V any] struct {
	// ended counts the transactions of the only writer, and is nil where there are others.
	ended *atomic.Uint64
	size  int

	mu    sync.RWMutex
	found map[string]*finding[V]
}

// finding is what is known of a key: its value; or that it is being read, or changed by a transaction. It never changes once it is in
// the map: another takes its place.
type finding[V any] struct {
	value V
	known bool
	// changedBy is the number of the transaction that changes the key, 0 for none.
	changedBy uint64
}

// NewKnown makes room for what was found for a number of keys.
func NewKnown[V any](db *DB, size int) *Known[V] {
	return &Known[V]{ended: db.engine.transactions(), size: size, found: make(map[string]*finding[V])}
}

// Get returns what find finds for the key. All who ask for it get the same value, so nobody may change it.
func (m *Known[V]) Get(ctx context.Context, key string, find func(ctx context.Context, key string) (V, error)) (V, error) {
	if m.ended == nil || contract.InTransaction(ctx) {
		return find(ctx, key)
	}
	m.mu.RLock()
	f := m.found[key]
	m.mu.RUnlock()
	if f != nil && f.known {
		return f.value, nil
	}
	reading := m.begin(key)
	value, err := find(ctx, key)
	if reading != nil {
		m.end(key, reading, value, err)
	}
	return value, err
}

// Changed is called by a write function that changes what is found for a key, in the same transaction.
func (m *Known[V]) Changed(key string) {
	if m.ended == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.put(key, &finding[V]{changedBy: m.ended.Load() + 1})
}

// put is called with mu held. Where there is no room it drops others, any will do: the map begins somewhere else each time.
func (m *Known[V]) put(key string, f *finding[V]) {
	delete(m.found, key)
	looked := 0
	for other, f := range m.found {
		if looked++; len(m.found) < m.size || looked > 10 { // one transaction may change more than there is room for
			break
		}
		if !m.changing(f) {
			delete(m.found, other)
		}
	}
	m.found[key] = f
}

// begin notes that the key is being read, and returns nil when what is read now must not be kept: another reader is at it, or a
// transaction that changes it has not ended.
func (m *Known[V]) begin(key string) *finding[V] {
	m.mu.Lock()
	defer m.mu.Unlock()
	if f := m.found[key]; f != nil && (f.changedBy == 0 || m.changing(f)) {
		return nil
	}
	f := &finding[V]{}
	m.put(key, f)
	return f
}

// end keeps what was read, unless the key was changed or dropped meanwhile.
func (m *Known[V]) end(key string, reading *finding[V], value V, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.found[key] != reading:
	case err != nil:
		delete(m.found, key)
	default:
		m.found[key] = &finding[V]{value: value, known: true}
	}
}

func (m *Known[V]) changing(f *finding[V]) bool { return f.changedBy > m.ended.Load() }
