package core

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Expiries are times by name. A mark whose time has passed is the same as none.
type Expiries map[string]time.Time

// AttemptRows keep the marks that replicas share.
type AttemptRows interface {
	// Expiries returns those of up to four names that have a mark.
	Expiries(ctx context.Context, keys []string) (Expiries, error)
	PutExpiry(ctx context.Context, key string, until time.Time) error
	// RemoveExpired removes some of the marks before a time: more than are added between two calls.
	RemoveExpired(ctx context.Context, before time.Time) error
}

const (
	// maxLocalExpiries is how many marks are kept in memory.
	maxLocalExpiries = 200_000
	// updatesPerCleanup is after how many changes the database's old marks are removed.
	updatesPerCleanup = 100
)

// expiryStore are what the limits on guessing remember. Replicas share them in the database. A module on a file has one instance, which keeps
// them in memory; so does a replica while its database takes no writes.
type expiryStore struct {
	now func() time.Time
	// shared is nil for a file.
	shared      Store[AttemptRows]
	updateCount atomic.Uint64

	mu    sync.Mutex
	local Expiries
}

// read returns the marks of names.
func (s *expiryStore) read(ctx context.Context, keys []string) (Expiries, error) {
	var stored Expiries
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
	return s.mergeLocal(keys, stored), nil
}

// update sets the marks that fn returns for the present ones of names, in one step. fn may run several times. The error is fn's.
func (s *expiryStore) update(ctx context.Context, keys []string, fn func(Expiries) (Expiries, error)) error {
	var stored Expiries
	if s.shared != nil {
		var fnErr error
		err := s.shared.Update(ctx, func(ctx context.Context, rows AttemptRows) (err error) {
			if stored, err = rows.Expiries(ctx, keys); err != nil {
				return err
			}
			s.mu.Lock()
			expiries := s.mergeLocal(keys, stored)
			s.mu.Unlock()
			var updates Expiries
			updates, fnErr = fn(expiries)
			for _, key := range slices.Sorted(maps.Keys(updates)) { // replicas that lock rows in different orders deadlock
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
	updates, err := fn(s.mergeLocal(keys, stored))
	if len(s.local) >= maxLocalExpiries {
		s.evictLocal()
	}
	maps.Copy(s.local, updates)
	return err
}

// mergeLocal returns for each name the later of its stored and its local mark. The caller holds mu.
func (s *expiryStore) mergeLocal(keys []string, stored Expiries) Expiries {
	expiries := make(Expiries, len(keys))
	for _, key := range keys {
		expiries[key] = later(s.local[key], stored[key])
	}
	return expiries
}

// removeExpired removes old marks from the database now and then. What a failure leaves behind goes the next time.
func (s *expiryStore) removeExpired(ctx context.Context) {
	if s.updateCount.Add(1)%updatesPerCleanup == 1 {
		_ = s.shared.Update(ctx, func(ctx context.Context, rows AttemptRows) error { return rows.RemoveExpired(ctx, s.now()) })
	}
}

// evictLocal forgets the marks that have passed, and then any, until a tenth of the room is free. The caller holds mu.
func (s *expiryStore) evictLocal() {
	now := s.now()
	maps.DeleteFunc(s.local, func(_ string, until time.Time) bool { return !until.After(now) })
	maps.DeleteFunc(s.local, func(string, time.Time) bool { return len(s.local) > maxLocalExpiries*9/10 })
}
