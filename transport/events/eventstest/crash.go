package eventstest

import (
	"context"
	"sync"
	"testing"
	"time"

	"holon/transport/events"
)

// lockedStore is a store whose writes hold a lock for reading. A test that holds the lock exclusively can copy the files while nothing is
// written.
type lockedStore struct {
	Store
	writeLock *sync.RWMutex
}

func (s lockedStore) Update(ctx context.Context, fn func(context.Context) error) error {
	s.writeLock.RLock()
	defer s.writeLock.RUnlock()
	return s.Store.Update(ctx, fn)
}

func (s lockedStore) Once(ctx context.Context, r events.Receipt, fn func(context.Context) error) (bool, error) {
	s.writeLock.RLock()
	defer s.writeLock.RUnlock()
	return s.Store.Once(ctx, r, fn)
}

func (s lockedStore) OnceEach(ctx context.Context, effects []*events.Effect) error {
	s.writeLock.RLock()
	defer s.writeLock.RUnlock()
	return s.Store.OnceEach(ctx, effects)
}

func (s lockedStore) Settle(ctx context.Context, outcomes []events.Outcome) error {
	s.writeLock.RLock()
	defer s.writeLock.RUnlock()
	return s.Store.Settle(ctx, outcomes)
}

func (s lockedStore) Forget(ctx context.Context, before time.Time, limit int) (int, error) {
	s.writeLock.RLock()
	defer s.writeLock.RUnlock()
	return s.Store.Forget(ctx, before, limit)
}

func (s lockedStore) ForgetReceipts(ctx context.Context, before time.Time, limit int) (int, error) {
	s.writeLock.RLock()
	defer s.writeLock.RUnlock()
	return s.Store.ForgetReceipts(ctx, before, limit)
}

func (s lockedStore) Retry(ctx context.Context, f events.Filter) ([]events.Delivery, error) {
	s.writeLock.RLock()
	defer s.writeLock.RUnlock()
	return s.Store.Retry(ctx, f)
}

func (s lockedStore) Drop(ctx context.Context, f events.Filter) ([]int64, error) {
	s.writeLock.RLock()
	defer s.writeLock.RUnlock()
	return s.Store.Drop(ctx, f)
}

func (s lockedStore) Replay(
	ctx context.Context, subscriber, replay string, topics []string, f events.Filter, committed func([]events.Delivery),
) (int, error) {
	s.writeLock.RLock()
	defer s.writeLock.RUnlock()
	return s.Store.Replay(ctx, subscriber, replay, topics, f, committed)
}

// crash returns the system as a process that is killed now would leave it, opened but not running. The old system keeps running, but
// the test ignores it. A backend that stores messages keeps them across the crash.
func (sys *system) crash(t *testing.T) *system {
	t.Helper()
	sys.writeLock.Lock()
	defer sys.writeLock.Unlock()
	return sys.copyFiles(t)
}

// copyFiles is crash for a caller that has made sure that nothing is being written.
func (sys *system) copyFiles(t *testing.T) *system {
	t.Helper()
	next := &system{setup: sys.setup, settings: sys.settings, dir: t.TempDir(), writeLock: new(sync.RWMutex)}
	sys.shop.Image(t, next.dir)
	sys.till.Image(t, next.dir)
	if !sys.setup.Refuses {
		next.pub, next.sub = sys.pub, sys.sub
	}
	next.open(t)
	return next
}
