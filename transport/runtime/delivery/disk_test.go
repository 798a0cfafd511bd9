package delivery_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery"
	"holon/transport/status"
)

// The disk of a busy module is checked once a second, and Publish does not wait for the check.
func TestDiskOfABusyModule(t *testing.T) {
	bubble(t, func(t *testing.T) {
		disk := &freeSpace{bytes: 1 << 30}
		h := newFixture(t)
		h.settings.MinFree, h.free = 100<<20, disk.free
		h.run(t)
		require.Equal(t, 1, disk.checks, "the start looks")
		version := int64(0)
		for range 30 { // three seconds
			version++
			h.sell(t, sale{Key: "a", Version: version})
			advance(100 * time.Millisecond)
		}
		require.LessOrEqual(t, disk.checks, 4)
		disk.set(90<<20, nil)
		advance(time.Second)
		h.sell(t, sale{Key: "a", Version: version + 1}) // admitted on the previous check
		advance(0)
		require.Equal(t, status.StorageFull, h.requireRefusal(t).Code)
	})
}

// A hanging disk check blocks no write, and the disk's state reports it.
func TestHangingDisk(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var hangs atomic.Bool
		release := make(chan struct{})
		var checks atomic.Int64
		h := newFixture(t)
		h.free = func() (int64, error) {
			checks.Add(1)
			if hangs.Load() {
				<-release
			}
			return 1 << 40, nil
		}
		h.run(t)
		advance(2 * time.Second)
		hangs.Store(true)
		asked := time.Now()
		h.sell(t, sale{Key: "a", Version: 1})
		require.Zero(t, time.Since(asked))
		advance(delivery.DiskTimeout - time.Millisecond)
		require.Zero(t, h.outbox.Disk().SilentSince)
		advance(time.Millisecond)
		require.True(t, asked.Equal(h.outbox.Disk().SilentSince))
		for v := int64(2); v < 5; v++ {
			advance(delivery.IdleDiskCheckInterval)
			h.sell(t, sale{Key: "a", Version: v})
		}
		advance(saveTime)
		h.requireOrder(t, 4)
		require.EqualValues(t, 2, checks.Load(), "one look is enough to wait for")
		require.Len(t, h.logs.of("the disk does not respond"), 1)

		hangs.Store(false)
		close(release)
		advance(0)
		require.Zero(t, h.outbox.Disk().SilentSince)
		require.Len(t, h.logs.of("the disk responds again"), 1)
		advance(2 * delivery.IdleDiskCheckInterval)
		require.Greater(t, checks.Load(), int64(2))
	})
}
