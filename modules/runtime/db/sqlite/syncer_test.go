package sqlite_test

import (
	"context"
	"database/sql"
	"os"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
	"holon/transport/status"
)

type writeFunc = func(context.Context, *storagetest.Notes) error

// slowDisk is a store whose shared syncs wait until the test calls finishSyncs.
type slowDisk struct {
	storagetest.SQLFixture
	// syncs counts the shared syncs that have begun.
	syncs  atomic.Int32
	finish chan struct{}
	once   sync.Once
	result error
}

func openSlowDisk(t *testing.T, p moduledb.Params) *slowDisk {
	t.Helper()
	s := storagetest.NewStore(t, p)
	d := &slowDisk{Store: s, SQL: moduledb.SQL(s.DB), finish: make(chan struct{})}
	isOpen := false
	sqlite.SetSync(s.DB, func(*os.File) error {
		if !isOpen {
			return nil
		}
		d.syncs.Add(1)
		<-d.finish
		return d.result
	})
	require.NoError(t, s.Open(t.Context()))
	isOpen = true
	t.Cleanup(func() {
		d.finishSyncs(nil)
		require.NoError(t, s.Close(context.WithoutCancel(t.Context())))
	})
	return d
}

// finishSyncs ends the running sync and all later ones with result.
func (d *slowDisk) finishSyncs(result error) {
	d.once.Do(func() {
		d.result = result
		close(d.finish)
	})
}

// runUnsynced runs the writes in order, and returns when all are committed or rolled back, but not synced. results waits for their
// results.
func (d *slowDisk) runUnsynced(t *testing.T, fns ...writeFunc) (results func() []error) {
	t.Helper()
	reached := make(chan struct{})
	fns = append(fns, func(context.Context, *storagetest.Notes) error {
		close(reached)
		return storagetest.ErrOwn // so that it needs no sync of its own
	})
	errs := make([]error, len(fns))
	var callers sync.WaitGroup
	t.Cleanup(func() {
		d.finishSyncs(nil)
		callers.Wait()
	})
	release := d.BlockWriter(t)
	for i, fn := range fns {
		callers.Go(func() { errs[i] = d.Write(t.Context(), fn) })
		d.AwaitQueued(t, i+1)
	}
	release()
	<-reached
	return func() []error {
		callers.Wait()
		return errs[:len(errs)-1]
	}
}

// insertingThen returns a write that inserts a note, and calls afterCommit.
func insertingThen(id string, afterCommit func()) writeFunc {
	return func(ctx context.Context, q *storagetest.Notes) error {
		if err := storage.AfterCommit(ctx, afterCommit); err != nil {
			return err
		}
		return q.Insert(ctx, id, "")
	}
}

func TestWaitingWritesShareASync(t *testing.T) {
	t.Parallel()
	d := openSlowDisk(t, storagetest.Params(t.TempDir()))
	var announced atomic.Int32
	var fns []writeFunc
	for i := range 20 {
		fns = append(fns, insertingThen(strconv.Itoa(i), func() { announced.Add(1) }))
	}
	results := d.runUnsynced(t, fns...)
	require.Zero(t, announced.Load())
	d.finishSyncs(nil)
	require.Equal(t, make([]error, 20), results())
	require.EqualValues(t, 20, announced.Load())
	require.Contains(t, []int32{1, 2}, d.syncs.Load(), "the first sync may have begun before the last commit")
}

// A commit that syncs by itself becomes visible only afterwards, so no read waits for it.
func TestCommitsThatSyncByThemselves(t *testing.T) {
	t.Parallel()
	t.Run("a write that is alone", func(t *testing.T) {
		t.Parallel()
		d := openSlowDisk(t, storagetest.Params(t.TempDir()))
		d.finishSyncs(nil)
		require.Equal(t, []error{nil}, d.runUnsynced(t, storagetest.Inserting("a", ""))())
		syncs := d.syncs.Load()
		require.NoError(t, d.Write(t.Context(), requireFullSync(t)))
		require.Equal(t, syncs, d.syncs.Load())
	})
	t.Run("shared commits", func(t *testing.T) {
		t.Parallel()
		d := openSlowDisk(t, storagetest.SharingParams(t.TempDir()))
		d.finishSyncs(nil)
		require.Equal(t, []error{nil, nil}, d.WriteTogether(t, requireFullSync(t), requireFullSync(t)))
		require.Zero(t, d.syncs.Load())
	})
}

func requireFullSync(t *testing.T) writeFunc {
	return func(ctx context.Context, q *storagetest.Notes) error {
		require.Equal(t, "2", storagetest.ValueOf(t, ctx, q.DB, `PRAGMA synchronous`))
		return nil
	}
}

func TestOpenTransactionDelaysNoEarlierCaller(t *testing.T) {
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.Params(t.TempDir()))
	release := s.BlockWriter(t)
	first, second := make(chan error, 1), make(chan error, 1)
	go func() { first <- s.Insert(t.Context(), "a", "1") }()
	s.AwaitQueued(t, 1)
	go func() {
		second <- s.Write(t.Context(), func(context.Context, *storagetest.Notes) error { return <-first })
	}()
	s.AwaitQueued(t, 2)
	release()
	require.NoError(t, <-second)
}

func TestReadWaitsForTheSync(t *testing.T) {
	t.Parallel()
	d := openSlowDisk(t, storagetest.Params(t.TempDir()))
	d.runUnsynced(t, storagetest.Inserting("a", "1"))
	ctx, cancel := context.WithCancel(t.Context())
	err := d.Read(ctx, func(ctx context.Context, q *storagetest.Notes) error {
		defer cancel()
		_, err := q.Body(ctx, "a")
		require.NoError(t, err, "the commit is visible")
		return nil
	})
	require.ErrorIs(t, err, context.Canceled)
	d.finishSyncs(nil)
	require.Equal(t, map[string]string{"a": "1"}, d.All(t, t.Context()))
}

func TestFailedSync(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	d := openSlowDisk(t, p)
	m := follow(t, d.Store, "")
	duplicate := storagetest.Inserting("a", "")
	results := d.runUnsynced(t, insertingThen("a", func() { t.Error("a commit was announced that is not on disk") }), duplicate)
	begun := make(chan error, 1)
	go func() {
		tx, err := d.SQL.BeginTx(t.Context(), nil)
		if err == nil {
			err = tx.Rollback()
		}
		begun <- err
	}()
	d.finishSyncs(syscall.EIO)

	requireUnusable := func(what string, err error) {
		t.Helper()
		require.ErrorIs(t, err, syscall.EIO, what)
		require.ErrorContains(t, err, "restart the node", what)
		require.Equal(t, status.Internal, status.CodeOf(err), what)
	}
	requireUnusable("the write", results()[0])
	requireUnusable("a write that has failed because of it", results()[1])
	requireUnusable("BeginTx", <-begun)
	requireUnusable("a later write", d.Insert(t.Context(), "b", ""))
	requireUnusable("the health check", d.Check(t.Context()))
	requireUnusable("a bound read", d.Read(t.Context(), func(context.Context, *storagetest.Notes) error { return nil }))
	requireUnusable("a query", d.SQL.QueryRowContext(t.Context(), `SELECT count(*) FROM notes`).Err())
	requireUnusable("a large query", d.SQL.QueryRowContext(t.Context(), storagetest.Large, storagetest.Filler).Err())
	tx, err := d.SQL.BeginTx(t.Context(), &sql.TxOptions{ReadOnly: true})
	require.NoError(t, err)
	requireUnusable("a read-only transaction", tx.QueryRowContext(t.Context(), `SELECT 1`).Err())
	require.NoError(t, tx.Rollback())
	_, err = moduledb.TakeCut(t.Context(), []*moduledb.DB{d.DB})
	requireUnusable("a snapshot", err)
	readChanges := func() error {
		return sqlite.ReadChanges(t.Context(), []*sqlite.Follower{m.Follower}, 0, func([]sqlite.Changes) error { return nil })
	}
	requireUnusable("a follower", readChanges())

	require.NoError(t, d.Close(t.Context()))
	require.ErrorIs(t, readChanges(), sqlite.ErrChangesLost)
	require.NoError(t, storagetest.OpenStore(t, p).Insert(t.Context(), "b", ""), "after a restart")
}

// The first statement fixes the snapshot even if it reads no table. Otherwise a later one could see a commit that is not on disk.
func TestReadOnlyTransactionSeesNoLaterCommit(t *testing.T) {
	t.Parallel()
	d := openSlowDisk(t, storagetest.Params(t.TempDir()))
	tx, err := d.SQL.BeginTx(t.Context(), &sql.TxOptions{ReadOnly: true})
	require.NoError(t, err)
	require.Equal(t, "1", storagetest.ValueOf(t, t.Context(), tx, `SELECT 1`))
	d.runUnsynced(t, storagetest.Inserting("a", ""))
	require.Equal(t, "0", storagetest.ValueOf(t, t.Context(), tx, `SELECT count(*) FROM notes`))
	require.NoError(t, tx.Rollback())
}

// The callback reads while a later commit is not synced yet, and then ends its goroutine, as a failed assertion does.
func TestAfterCommitFunctionStopsNoOtherCaller(t *testing.T) {
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.Params(t.TempDir()))
	calledBack, committed := make(chan struct{}), make(chan struct{})
	var seen map[string]string
	results := s.WriteTogether(t,
		insertingThen("a", func() {
			close(calledBack)
			<-committed
			seen = s.All(t, t.Context())
			runtime.Goexit()
		}),
		func(ctx context.Context, q *storagetest.Notes) error {
			<-calledBack
			return q.Insert(ctx, "b", "")
		},
		func(context.Context, *storagetest.Notes) error {
			close(committed)
			return nil
		},
	)
	require.Equal(t, []error{nil, nil, nil}, results)
	require.Len(t, seen, 2)
}
