package sqlite_test

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/db/store"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// openTwoStores returns two open stores in one data dir.
func openTwoStores(t *testing.T) (a, b storagetest.Store) {
	t.Helper()
	p := storagetest.Params(t.TempDir())
	a = storagetest.OpenStore(t, p)
	p.Module = "user"
	return a, storagetest.OpenStore(t, p)
}

func cut(t *testing.T, ctx context.Context, stores ...storagetest.Store) (*sqlite.Cut, error) {
	t.Helper()
	var dbs []*moduledb.DB
	for _, s := range stores {
		dbs = append(dbs, s.DB)
	}
	return moduledb.TakeCut(ctx, dbs)
}

func TestCutSeesNothingLater(t *testing.T) {
	t.Parallel()
	a, b := openTwoStores(t)
	require.NoError(t, a.Insert(t.Context(), "before", "1"))
	c, err := cut(t, t.Context(), b, a)
	require.NoError(t, err)
	defer c.Close(t.Context())
	require.NoError(t, a.Insert(t.Context(), "after", "2"))
	require.Equal(t, "order", c.Snapshots[0].Module())
	require.Equal(t, "user", c.Snapshots[1].Module())
	require.Positive(t, c.Held)

	path := filepath.Join(t.TempDir(), "copy.db")
	require.NoError(t, c.Snapshots[0].Copy(t.Context(), path, nil))
	require.NoFileExists(t, path+"-wal")
	copied, err := sqlite.Examine(t.Context(), path, "order")
	require.NoError(t, err)
	require.Equal(t, sqlite.Contents{
		StoreID: a.StoreID(), Schema: map[string]int64{"order": 1},
		Rows: map[string]int64{"goose_db_version": 2, "holon_marks": 0, "holon_migrations": 1, "holon_needs": 1, "holon_store": 1, "notes": 1, "tags": 0},
	}, copied)
	_, err = sqlite.Examine(t.Context(), path, "user")
	var foreign *store.ForeignError
	require.ErrorAs(t, err, &foreign)
}

func TestCutGivesUpOnAWriterThatIsStuck(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b := openTwoStores(t)
	release := a.BlockWriter(t)
	began := time.Now()
	_, err := cut(t, t.Context(), a, b)
	require.Equal(t, status.Unavailable, status.From(err).Code, "%v", err)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.Less(t, time.Since(began), time.Minute)
	require.NoError(t, b.Insert(t.Context(), "a", "1"), "it goes on")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = cut(t, ctx, a, b)
	require.ErrorIs(t, err, context.Canceled)
	release()
	require.NoError(t, a.Insert(t.Context(), "a", "1"))
	c, err := cut(t, t.Context(), a, b)
	require.NoError(t, err)
	require.NoError(t, c.Close(t.Context()))
	require.NoError(t, c.Close(t.Context()))
}

func TestOneCutAtATime(t *testing.T) {
	t.Parallel()
	a, b := openTwoStores(t)
	_, err := cut(t, t.Context(), a, b, a)
	require.Equal(t, status.Unavailable, status.From(err).Code, "%v", err)
	require.ErrorContains(t, err, "another backup")
	require.NoError(t, a.Insert(t.Context(), "a", "1"))
}

func TestCloseWaitsForSnapshots(t *testing.T) {
	t.Parallel()
	a, b := openTwoStores(t)
	c, err := cut(t, t.Context(), a, b)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, a.Close(ctx), context.Canceled)
	err = c.Snapshots[0].Copy(t.Context(), filepath.Join(t.TempDir(), "copy.db"), nil)
	require.Equal(t, status.Unavailable, status.From(err).Code, "a stop does not wait for a copy")
	require.NoError(t, c.Close(t.Context()))
	require.NoError(t, a.Close(t.Context()))
	_, err = cut(t, t.Context(), a)
	require.Equal(t, status.Unavailable, status.From(err).Code)
}

// TestCloseEndsTheCopyOfAnotherStore closes stores one after the other. The first waits for its snapshot, which waits for the copy of the
// second.
func TestCloseEndsTheCopyOfAnotherStore(t *testing.T) {
	t.Parallel()
	a, b := openTwoStores(t)
	c, err := cut(t, t.Context(), a, b)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, a.Close(ctx), context.Canceled)
	require.Equal(t, "user", c.Snapshots[1].Module())
	err = c.Snapshots[1].Copy(t.Context(), filepath.Join(t.TempDir(), "copy.db"), nil)
	require.Equal(t, status.Unavailable, status.From(err).Code, "%v", err)
	require.NoError(t, c.Close(t.Context()))
	require.NoError(t, a.Close(t.Context()))
}

// TestSnapshotCheckpointsOnClose checks that closing a snapshot checkpoints the journal while the writer is busy. SQLite then writes the
// journal from its beginning again.
func TestSnapshotCheckpointsOnClose(t *testing.T) {
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.Params(t.TempDir()))
	require.NoError(t, s.Insert(t.Context(), "before", ""))
	c, err := cut(t, t.Context(), s)
	require.NoError(t, err)
	for i := range 20 {
		require.NoError(t, s.Insert(t.Context(), fmt.Sprint(i), strings.Repeat("x", 1<<20)))
	}
	grown := s.Stats().Journal
	require.Greater(t, grown, int64(20<<20))
	release := s.BlockWriter(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.NoError(t, c.Close(ctx), "also when its caller is in a hurry")
	release()
	require.NoError(t, s.Insert(t.Context(), "after", strings.Repeat("x", 1<<20)))
	require.Less(t, s.Stats().Journal, grown, "what is beyond its limit goes when it starts over")
	require.Len(t, s.All(t, t.Context()), 22)
}

// BenchmarkCommitAfterSnapshot closes snapshots during which the journal has grown by 512 MiB. It measures the close, the slowest
// concurrent commit, and the first commit afterwards.
func BenchmarkCommitAfterSnapshot(b *testing.B) {
	s := storagetest.OpenStore(b, storagetest.Params(b.TempDir()))
	var ended, beside, first time.Duration
	for b.Loop() {
		c, err := moduledb.TakeCut(b.Context(), []*moduledb.DB{s.DB})
		require.NoError(b, err)
		for range 512 {
			require.NoError(b, s.Insert(b.Context(), uuid.New().String(), strings.Repeat("x", 1<<20)))
		}
		ctx, cancel := context.WithCancel(b.Context())
		var writer sync.WaitGroup
		writer.Go(func() {
			for ctx.Err() == nil {
				began := time.Now()
				if err := s.Insert(b.Context(), uuid.New().String(), ""); err != nil {
					b.Error(err)
				}
				beside = max(beside, time.Since(began))
			}
		})
		began := time.Now()
		require.NoError(b, c.Close(b.Context()))
		ended += time.Since(began)
		cancel()
		writer.Wait()
		began = time.Now()
		require.NoError(b, s.Insert(b.Context(), uuid.New().String(), ""))
		first += time.Since(began)
	}
	b.ReportMetric(ended.Seconds()*1000/float64(b.N), "ms/close")
	b.ReportMetric(beside.Seconds()*1000, "ms/beside")
	b.ReportMetric(first.Seconds()*1000/float64(b.N), "ms/commit")
	b.ReportMetric(0, "ns/op")
}

func TestCutOfABusyStore(t *testing.T) {
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.Params(t.TempDir()))
	release := s.BlockWriter(t)
	told := make(chan error)
	const waiting = 20
	for i := range waiting {
		go func() { told <- s.Insert(context.WithoutCancel(t.Context()), fmt.Sprint(i), "") }()
	}
	s.AwaitQueued(t, waiting)
	cuts := make(chan error, 1)
	go func() {
		c, err := cut(t, t.Context(), s)
		if err == nil {
			err = c.Close(t.Context())
		}
		cuts <- err
	}()
	s.AwaitQueued(t, waiting+1)
	release()
	require.NoError(t, <-cuts)
	for range waiting {
		require.NoError(t, <-told)
	}
}

// TestCutIsOneInstant checks that the other writers stay paused while one is still busy. Otherwise the cut could contain the effect of a
// commit without that commit.
func TestCutIsOneInstant(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	stores := make([]storagetest.Store, 3)
	for i, module := range []string{"first", "second", "third"} {
		p.Module = module
		stores[i] = storagetest.OpenStore(t, p)
	}
	first, second, third := stores[0], stores[1], stores[2]
	release := second.BlockWriter(t)
	var c *sqlite.Cut
	cuts := make(chan error, 1)
	go func() {
		var err error
		c, err = cut(t, t.Context(), stores...)
		cuts <- err
	}()
	second.AwaitQueued(t, 1) // its pause was requested, and that of the first before it
	written := make(chan error, 1)
	go func() {
		err := first.Insert(t.Context(), "cause", "")
		if err == nil {
			err = third.Insert(t.Context(), "effect", "")
		}
		written <- err
	}()
	var early bool
	select {
	case err := <-written:
		require.NoError(t, err)
		early = true
	case <-time.After(100 * time.Millisecond):
	}
	release()
	require.NoError(t, <-cuts)
	defer c.Close(t.Context())
	require.False(t, early, "the writers did not stand still together")
	require.NoError(t, <-written)
	for _, s := range c.Snapshots {
		var n int
		require.NoError(t, s.Read(t.Context(), func(ctx context.Context, db sqlconn.DBTX) error {
			return db.QueryRowContext(ctx, `SELECT count(*) FROM notes`).Scan(&n)
		}))
		require.Zero(t, n, s.Module())
	}
}
