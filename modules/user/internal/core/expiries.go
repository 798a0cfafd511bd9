package core

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// ExpiryTimes holds the state of the rate limits on wrong passwords. It has two kinds of entries:
//   - For a rate limit, the time is when its token bucket is full again.
//   - For a client that has signed in to an account, the time is when the module forgets that sign-in.
//
// An entry whose time has passed is the same as no entry.
type ExpiryTimes map[string]time.Time

// AttemptRows are the operations on the table in which replicas share the state of the limits on wrong passwords.
type AttemptRows interface {
	// Expiries returns the stored expiry time of each key that has one. It accepts at most four keys.
	Expiries(ctx context.Context, keys []string) (ExpiryTimes, error)
	PutExpiry(ctx context.Context, key string, until time.Time) error
	// RemoveExpired removes a limited number of the entries that expired before the given time. That number is larger than the number
	// of entries added between two calls, so the table does not keep growing.
	RemoveExpired(ctx context.Context, before time.Time) error
}

const (
	// maxLocalExpiries limits how many entries of the wrong-password rate limiter are kept in memory.
	maxLocalExpiries = 200_000
	// updatesPerCleanup is the number of updates between two removals of expired entries from the database.
	updatesPerCleanup = 100
)

// wrongPasswordStateStore holds the state of the limits on wrong passwords. Replicas share that state in the database. On SQLite the
// module has only one instance, which keeps the state in memory. A replica also falls back to memory while writes to its database
// fail.
type wrongPasswordStateStore struct {
	now func() time.Time
	// shared is the database table that all replicas use. It is nil on SQLite, where the state stays in memory.
	shared      Store[AttemptRows]
	updateCount atomic.Uint64

	mu    sync.Mutex
	local ExpiryTimes
}

// readExpiries returns the stored expiry times of the given rate limit keys.
func (s *wrongPasswordStateStore) readExpiries(ctx context.Context, keys []string) (ExpiryTimes, error) {
	var stored ExpiryTimes
	if s.shared != nil {
		err := s.shared.View(ctx, func(ctx context.Context, rows AttemptRows) (err error) {
			stored, err = rows.Expiries(ctx, keys)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mergeWithMemory(keys, stored), nil
}

// updateExpiries atomically changes the expiry times of the given rate limit keys. fn receives the stored times and returns the times
// to store. It may run several times. If the database fails, updateExpiries keeps the times in memory instead, so the only possible
// error is fn's.
func (s *wrongPasswordStateStore) updateExpiries(ctx context.Context, keys []string, fn func(ExpiryTimes) (ExpiryTimes, error)) error {
	var stored ExpiryTimes
	if s.shared != nil {
		var fnErr error
		err := s.shared.Update(ctx, func(ctx context.Context, rows AttemptRows) (err error) {
			if stored, err = rows.Expiries(ctx, keys); err != nil {
				return err
			}
			s.mu.Lock()
			expiries := s.mergeWithMemory(keys, stored)
			s.mu.Unlock()
			var updates ExpiryTimes
			updates, fnErr = fn(expiries)
			for _, key := range slices.Sorted(maps.Keys(updates)) { // replicas would deadlock if they locked rows in different orders
				if err := rows.PutExpiry(ctx, key, updates[key]); err != nil {
					return err
				}
			}
			return nil
		})
		if err == nil {
			s.removeExpired(ctx)
			return fnErr
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	updates, err := fn(s.mergeWithMemory(keys, stored))
	if len(s.local) >= maxLocalExpiries {
		s.evictFromMemory()
	}
	maps.Copy(s.local, updates)
	return err
}

// mergeWithMemory returns for each key the later of its time in the database and its time in memory. The caller holds mu.
func (s *wrongPasswordStateStore) mergeWithMemory(keys []string, stored ExpiryTimes) ExpiryTimes {
	expiries := make(ExpiryTimes, len(keys))
	for _, key := range keys {
		expiries[key] = laterTime(s.local[key], stored[key])
	}
	return expiries
}

// removeExpired removes expired entries from the database. It does so only once in updatesPerCleanup calls. It ignores errors, because
// the next cleanup removes what is left.
func (s *wrongPasswordStateStore) removeExpired(ctx context.Context) {
	if s.updateCount.Add(1)%updatesPerCleanup == 1 {
		_ = s.shared.Update(ctx, func(ctx context.Context, rows AttemptRows) error { return rows.RemoveExpired(ctx, s.now()) })
	}
}

// evictFromMemory removes the expired entries from memory, and then arbitrary ones until a tenth of the capacity is free. The caller
// holds mu.
func (s *wrongPasswordStateStore) evictFromMemory() {
	now := s.now()
	maps.DeleteFunc(s.local, func(_ string, until time.Time) bool { return !until.After(now) })
	maps.DeleteFunc(s.local, func(string, time.Time) bool { return len(s.local) > maxLocalExpiries*9/10 })
}
