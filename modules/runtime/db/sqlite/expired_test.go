package sqlite_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// TestFullOfExpiredEvents fills a disk completely with events, and checks that the store can delete them without an operator's help.
func TestFullOfExpiredEvents(t *testing.T) {
	testenv.LongProof(t)
	_, log, announce := logOn(t, smallDisk(t, 48<<20))
	var err error
	for round := range 3 {
		announced := 1
		require.Eventually(t, func() bool { return announce() == nil }, 10*time.Second, time.Millisecond, "by itself")
		for err = nil; err == nil; announced++ {
			err = announce()
		}
		requireFull(t, err)
		require.Greater(t, announced, 1000)
		forgotten := 0
		for n := 500; n == 500; forgotten += n {
			n, err = log.Ports().Log.Forget(t.Context(), time.Now().Add(time.Minute), 500)
			require.NoError(t, err, "after %d", forgotten)
		}
		t.Logf("round %d: %d events fit, %d are forgotten", round, announced, forgotten)
	}
}

// TestReserveOutlastsFreePages uses up the free pages of a file at once. They must no longer count as free space, so that the reserve
// stays.
func TestReserveOutlastsFreePages(t *testing.T) {
	testenv.Slow(t)
	disk := smallDisk(t, 48<<20)
	db, log, announce := logOn(t, disk)
	for range 800 {
		require.NoError(t, announce())
	}
	_, err := log.Ports().Log.Forget(t.Context(), time.Now().Add(time.Minute), 800)
	require.NoError(t, err)
	free, err := db.Free()
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(disk, "filler"), make([]byte, free-4<<20), 0o600))
	require.Eventually(t, func() bool { return db.Reusable() > 3<<20 }, time.Minute, time.Millisecond)
	for err == nil {
		err = announce()
	}
	requireFull(t, err)
	free, err = db.Free()
	require.NoError(t, err)
	require.Greater(t, free, int64(1<<20))
	_, err = log.Ports().Log.Forget(t.Context(), time.Now().Add(time.Minute), 500)
	require.NoError(t, err)
}

// logOn opens a store with an event log. It also returns a function that publishes an event of about one page.
func logOn(t *testing.T, disk string) (*moduledb.DB, *eventlog.Log, func() error) {
	t.Helper()
	db, err := moduledb.New(storagetest.Params(filepath.Join(disk, "data")))
	require.NoError(t, err)
	log := eventlog.New(db)
	writes := moduledb.Bind(db, func(context.Context, sqlconn.DBTX) (struct{}, error) { return struct{}{}, nil })
	require.NoError(t, db.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, db.Close(context.WithoutCancel(t.Context()))) })
	return db, log, func() error {
		return writes.Write(t.Context(), func(ctx context.Context, _ struct{}) error {
			return log.Ports().Log.Append(ctx, &model.Event{Topic: "order.created", Time: time.Now(), Data: make([]byte, 3000)}, nil,
				func([]model.Delivery) {})
		})
	}
}
