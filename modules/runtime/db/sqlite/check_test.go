package sqlite_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/db/store"
)

func TestCheck(t *testing.T) {
	t.Parallel()
	p, metrics := storagetest.Params(t.TempDir()), prometheus.NewRegistry()
	p.Metrics = metrics
	s := storagetest.OpenStore(t, p)
	began := time.Now()
	for range 3 {
		require.NoError(t, s.Check(t.Context()))
	}
	if time.Since(began) < time.Second {
		require.Equal(t, 1, storagetest.Commits(t, metrics), "probes in a row share one commit")
	}
	require.Empty(t, s.All(t, t.Context()))
}

func TestCheckHonoursItsContext(t *testing.T) {
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.Params(t.TempDir()))
	release := s.BlockWriter(t)
	ctx, cancel := context.WithCancel(t.Context())
	told := make(chan error)
	go func() { told <- s.Check(ctx) }()
	s.AwaitQueued(t, 1)
	cancel()
	require.ErrorIs(t, <-told, context.Canceled)
	release()
}

func TestCheckNoticesAFileThatWasMoved(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	s := storagetest.OpenStore(t, p)
	path := filepath.Join(p.Dir, "order.db")
	require.NoError(t, os.Rename(path, path+".gone"))
	require.ErrorIs(t, s.Check(t.Context()), os.ErrNotExist)
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	require.ErrorContains(t, s.Check(t.Context()), "replaced")
}

func TestRecordHomeKeepsTheFirstTime(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	s := storagetest.NewStore(t, p)
	require.NoError(t, s.Open(t.Context()))
	require.Zero(t, s.Tenure())
	first := time.Date(2026, 1, 2, 3, 4, 5, 678_901_234, time.UTC)
	require.NoError(t, s.RecordHome(t.Context(), first, "b1"))
	require.NoError(t, s.RecordHome(t.Context(), first.Add(time.Hour), "b2"))
	require.NoError(t, s.RecordHome(t.Context(), first.Add(time.Hour), "b2"))
	want := store.Tenure{Since: first.Truncate(time.Microsecond), Marks: []string{"b1", "b2"}}
	require.Equal(t, want, s.Tenure())
	id := s.StoreID()
	require.NoError(t, s.Close(t.Context()))
	s = storagetest.OpenStore(t, p)
	require.Equal(t, want, s.Tenure())
	require.Equal(t, id, s.StoreID())
}

// TestCheckGoesByTheMonotonicClock checks that setting the wall clock back does not prolong a cached success.
func TestCheckGoesByTheMonotonicClock(t *testing.T) {
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.Params(t.TempDir()))
	require.NoError(t, s.Check(t.Context()))
	require.Contains(t, sqlite.LastProbe(s.DB).String(), " m=")
}

// TestFileFromBeforeMarks checks that a file without the table holon_marks opens as the same store.
func TestFileFromBeforeMarks(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	s := storagetest.NewStore(t, p)
	require.NoError(t, s.Open(t.Context()))
	since := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	require.NoError(t, s.RecordHome(t.Context(), since, "b"))
	require.NoError(t, s.Insert(t.Context(), "a", "kept"))
	id := s.StoreID()
	require.NoError(t, s.Close(t.Context()))
	path := filepath.Join(p.Dir, "order.db")
	require.NoError(t, sqlite.Edit(t.Context(), path, "order", func(ctx context.Context, tx sqlconn.DBTX) error {
		_, err := tx.ExecContext(ctx, `DROP TABLE holon_marks`)
		return err
	}))

	s = storagetest.OpenStore(t, p)
	require.Equal(t, id, s.StoreID())
	require.Equal(t, store.Tenure{Since: since}, s.Tenure())
	require.NoError(t, s.RecordHome(t.Context(), since, "c"))
	require.Equal(t, map[string]string{"a": "kept"}, s.All(t, t.Context()))
	require.Equal(t, []string{"c"}, s.Tenure().Marks)
}
