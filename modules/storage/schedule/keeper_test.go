package schedule

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
	"holon/modules/storage"
	"holon/modules/storage/postgres"
	"holon/modules/storage/postgres/postgrestest"
)

// TestNodesShareASchedule has three nodes with one database keep a schedule. A run is begun on one of them, whichever is asked for it; when that
// node stops in the middle, another begins it again.
func TestNodesShareASchedule(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	database, err := postgres.Parse(postgrestest.Database(t))
	require.NoError(t, err)
	_, err = postgres.Prepare(t.Context(), database, database, []string{"shop"})
	require.NoError(t, err)

	var working atomic.Int32
	began, finish := make(chan int, 8), make(chan struct{})
	books := make([]*Scheduler, 3)
	for i := range books {
		db, err := storage.New(storage.Params{Module: "shop", Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Server: &storage.Server{Database: database},
			Migrations: fstest.MapFS{"00001_x.sql": {Data: []byte("-- +goose Up\nCREATE TABLE x (id text PRIMARY KEY);\n")}}})
		require.NoError(t, err)
		run := func(ctx context.Context) error {
			if working.Add(1) > 1 {
				t.Error("two runs at once")
			}
			defer working.Add(-1)
			began <- i
			select {
			case <-finish:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		books[i], err = New(db, []Schedule{{Name: "shop.nightly", Cron: "30 2 1 1 *", Run: run}}, slog.New(slog.DiscardHandler), time.Now)
		require.NoError(t, err)
		require.NoError(t, db.Open(t.Context()))
		t.Cleanup(func() { require.NoError(t, db.Close(context.WithoutCancel(t.Context()))) })
		require.NoError(t, books[i].Start(t.Context()))
		t.Cleanup(books[i].Stop)
	}
	ended := func(i int) {
		t.Helper()
		finish <- struct{}{}
		require.Eventually(t, func() bool {
			states, err := books[i].States(t.Context())
			return err == nil && !states[0].Ended.IsZero()
		}, 10*time.Second, 5*time.Millisecond)
	}
	keeper := -1
	for i, b := range books {
		require.True(t, b.Run("shop.nightly"))
		at := <-began
		if keeper < 0 {
			keeper = at
		}
		require.Equal(t, keeper, at, "asked on node %d", i)
		ended(i)
	}

	require.True(t, books[keeper].Run("shop.nightly"))
	require.Equal(t, keeper, <-began)
	books[keeper].Stop()
	require.NotEqual(t, keeper, <-began, "it was interrupted, and is begun again elsewhere")
	ended((keeper + 1) % len(books))
}
