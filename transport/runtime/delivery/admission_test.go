package delivery_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/status"
)

// requireRefusal requires shop to refuse a sale, and returns the error.
func (h *fixture) requireRefusal(t *testing.T) *status.Error {
	t.Helper()
	err := h.publish(t.Context(), sold, sale{Key: "z", Version: 1})
	refusal, ok := errors.AsType[*status.Error](err)
	require.True(t, ok, "%v", err)
	return refusal
}

func TestBacklogIsFull(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.settings.MaxBacklog = 3
		h.build(t)
		h.startOutbox(t)
		advance(0) // the first count
		h.sell(t, sale{Key: "a", Version: 1}, sale{Key: "b", Version: 1})
		h.sell(t, sale{Key: "c", Version: 1})
		refusal := h.requireRefusal(t)
		require.Equal(t, status.Unavailable, refusal.Code)
		require.Equal(t, "event_backlog_full", refusal.Reason)
		require.Equal(t, "module shop refuses writes: 3 of its deliveries are waiting (delivery.max_backlog)", refusal.Message)
		require.Equal(t, "5", refusal.Details[status.DetailRetryAfter])
		require.Empty(t, refusal.Details[status.DetailHint], "the client must not get an operator's command")

		// A handler may still publish, because that is how a backlog shrinks.
		require.NoError(t, h.publish(callctx.WithCause(t.Context(), "some-event"), sold, sale{Key: "d", Version: 1}))

		h.startConsumer(t)
		advance(time.Minute)
		require.Len(t, h.postings(t), 4)
		h.sell(t, sale{Key: "e", Version: 1}, sale{Key: "f", Version: 1}, sale{Key: "g", Version: 1})
	})
}

// The backlog includes the deliveries that an earlier process has left.
func TestBacklogOfAnEarlierProcess(t *testing.T) {
	t.Parallel()
	h := newFixture(t)
	h.settings.MaxBacklog = 2
	h.build(t)
	h.sell(t, sale{Key: "a", Version: 1}, sale{Key: "b", Version: 1})
	_ = h.requireRefusal(t)
	h.build(t)
	h.startOutbox(t)
	require.Eventually(t, func() bool { return series(t, h.registry, "holon_event_backlog")["shop till.ledger"] == 2 },
		time.Minute, time.Millisecond, "the backlog is counted a little after the start")
	_ = h.requireRefusal(t)
	n, err := h.outbox.Drop(t.Context(), model.Filter{Key: "a"})
	require.NoError(t, err)
	require.Equal(t, 1, n)
	h.sell(t, sale{Key: "c", Version: 1})
	_ = h.requireRefusal(t)
}

// An event that is published before Start is counted once.
func TestPublishBeforeStart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.settings.MaxBacklog = 3
		h.build(t)
		h.sell(t, sale{Key: "a", Version: 1}, sale{Key: "b", Version: 1})
		h.startOutbox(t)
		advance(0) // the first count
		h.sell(t, sale{Key: "c", Version: 1})
		_ = h.requireRefusal(t)
	})
}

// A parked delivery waits for an operator, and must not make the module refuse writes.
func TestParkedIsNoBacklog(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.settings.MaxBacklog, h.settings.Retry = 1, nil
		h.handle = func(context.Context, sale) error { return errors.New("no") }
		h.run(t)
		advance(0) // the first count
		h.sell(t, sale{Key: "a", Version: 1})
		advance(saveTime)
		require.Len(t, h.entries(t, model.Parked), 1)
		h.sell(t, sale{Key: "b", Version: 1})
	})
}

// freeSpace is a fake disk.
type freeSpace struct {
	mu     sync.Mutex
	bytes  int64
	err    error
	checks int
}

func (f *freeSpace) free() (int64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.checks++
	return f.bytes, f.err
}

func (f *freeSpace) set(bytes int64, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.bytes, f.err = bytes, err
}

func TestDiskIsFull(t *testing.T) {
	bubble(t, func(t *testing.T) {
		disk := &freeSpace{bytes: 100 << 20}
		h := newFixture(t)
		h.settings.MinFree, h.free = 100<<20, disk.free
		h.build(t)
		next := int64(0)
		sells := func() {
			t.Helper()
			next++
			h.sell(t, sale{Key: "a", Version: next})
		}
		sells()
		disk.set(100<<20-1, nil)
		sells() // the last check is still fresh
		require.Equal(t, 1, disk.checks)

		advance(time.Second)
		refusal := h.requireRefusal(t)
		require.Equal(t, status.StorageFull, refusal.Code)
		require.Equal(t, "the disk of module shop has less than 100 MiB free (data.min_free)", refusal.Message)
		require.Equal(t, "30", refusal.Details[status.DetailRetryAfter])
		require.Contains(t, refusal.Details[status.DetailHint], "or set data.min_free lower")
		_ = h.requireRefusal(t)
		require.Equal(t, 2, disk.checks)
		require.NoError(t, h.publish(callctx.WithCause(t.Context(), "some-event"), sold, sale{Key: "b", Version: 1}), "a handler's")

		disk.set(125<<20-1, nil)
		advance(time.Second)
		_ = h.requireRefusal(t) // a little more space is not enough
		disk.set(1<<40, errors.New("cannot look"))
		advance(time.Second)
		_ = h.requireRefusal(t)
		disk.set(125<<20, nil)
		advance(time.Second)
		sells()
		disk.set(0, errors.New("cannot look"))
		advance(time.Second)
		sells()
		require.Len(t, h.logs.of("the disk is low: business writes are refused"), 1, "each change is told once")
		require.Len(t, h.logs.of("the disk has space again: business writes are accepted"), 1)
	})
}

// Free space inside the store's file counts like free disk space, as long as the disk has some left for other files.
func TestReusableSpaceCountsAsFree(t *testing.T) {
	bubble(t, func(t *testing.T) {
		disk := &freeSpace{bytes: 60 << 20}
		var reusable atomic.Int64
		h := newFixture(t)
		h.settings.MinFree, h.free, h.reusable = 100<<20, disk.free, reusable.Load
		h.build(t)
		require.Equal(t, status.StorageFull, h.requireRefusal(t).Code)
		reusable.Store(65 << 20) // old events have been removed from the file
		advance(time.Second)
		h.sell(t, sale{Key: "a", Version: 1})
		require.Equal(t, int64(60<<20), h.outbox.Disk().Free)
		require.Equal(t, int64(65<<20), h.outbox.Disk().Reusable)
		disk.set(50<<20-1, nil)
		reusable.Store(1 << 30)
		advance(time.Second)
		require.Equal(t, status.StorageFull, h.requireRefusal(t).Code)
	})
}

// The disk of an idle module is checked too, so that its reported state is current.
func TestDiskOfAnIdleModule(t *testing.T) {
	bubble(t, func(t *testing.T) {
		disk := &freeSpace{bytes: 1 << 30}
		h := newFixture(t)
		h.settings.MinFree, h.free = 100<<20, disk.free
		h.build(t)
		office := delivery.NewAdmin([]*delivery.Outbox{h.outbox}, h.subscribers)
		require.Zero(t, office.Disks()[0].Looked)
		h.startOutbox(t)
		require.Equal(t, delivery.DiskState{
			Module: "shop", Free: 1 << 30, MinFree: 100 << 20, Need: 100 << 20, Looked: office.Disks()[0].Looked,
		}, office.Disks()[0])
		require.Equal(t, map[string]float64{"shop": 0}, series(t, h.registry, "holon_disk_low"))

		disk.set(90<<20, nil)
		advance(delivery.IdleDiskCheckInterval)
		low := office.Disks()[0]
		require.Equal(t, delivery.DiskState{
			Module: "shop", Low: true, Since: low.Looked, Free: 90 << 20, MinFree: 100 << 20, Need: 125 << 20, Looked: low.Looked,
		}, low)
		require.Equal(t, map[string]float64{"shop": 1}, series(t, h.registry, "holon_disk_low"))
		require.Equal(t, map[string]float64{"shop": 90 << 20}, series(t, h.registry, "holon_disk_free_bytes"))
		require.Len(t, h.logs.of("the disk is low: business writes are refused"), 1)

		disk.set(1<<30, nil)
		advance(delivery.IdleDiskCheckInterval)
		require.False(t, office.Disks()[0].Low)
		require.Zero(t, office.Disks()[0].Since)
		require.Len(t, h.logs.of("the disk has space again: business writes are accepted"), 1)
	})
}
