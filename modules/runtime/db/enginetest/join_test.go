package enginetest_test

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
	"holon/transport/runtime/calls/callctx"
)

func TestPartsWriteTogether(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		s, g := storagetest.OpenTagged(t, p)
		write := func(end error) error {
			return s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
				require.NoError(t, q.Insert(ctx, "a", "1"))
				ctx, cancel := context.WithCancel(context.WithValue(ctx, t, "a context of its own"))
				defer cancel()
				require.NoError(t, g.Tag(ctx, "a", "red"))
				return end
			})
		}
		require.ErrorIs(t, write(storagetest.ErrOwn), storagetest.ErrOwn)
		require.Empty(t, s.All(t, t.Context()))
		require.Zero(t, g.Count(t))
		require.NoError(t, write(nil))
		require.Equal(t, map[string]string{"a": "1"}, s.All(t, t.Context()))
		require.Equal(t, 1, g.Count(t))
	})
}

// TestErrorOfAPartUndoesAll makes the part fail after other code has written in the same transaction.
func TestErrorOfAPartUndoesAll(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		s, g := storagetest.OpenTagged(t, p)
		called := false
		err := s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
			require.NoError(t, storage.AfterCommit(ctx, func() { called = true }))
			require.NoError(t, q.Insert(ctx, "a", "1"))
			require.NoError(t, g.Tag(ctx, "a", "red"))
			return g.Tag(ctx, "nobody", "red")
		})
		require.Regexp(t, "(?i)foreign key", err)
		require.Empty(t, s.All(t, t.Context()))
		require.Zero(t, g.Count(t))
		require.False(t, called)
	})
}

func TestWithinWithoutATransaction(t *testing.T) {
	t.Parallel()
	s, g := storagetest.OpenTagged(t, storagetest.Params(t.TempDir()))
	other := storagetest.OpenStore(t, storagetest.Params(t.TempDir()))
	never := func() { t.Error("called") }

	require.ErrorContains(t, g.Tag(t.Context(), "a", "red"),
		"join a write to the storage of order: not inside a transaction of this database")
	require.ErrorContains(t, storage.AfterCommit(t.Context(), never), "wait for a commit: not inside a transaction")
	foreign := callctx.WithinTransaction(t.Context(), "somebody else's")
	require.ErrorContains(t, g.Tag(foreign, "a", "red"), "not inside a transaction of this database")
	require.ErrorContains(t, storage.AfterCommit(foreign, never), "not inside a transaction of this database")
	require.NoError(t, other.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
		require.ErrorContains(t, g.Tag(ctx, "a", "red"), "not inside a transaction of this database")
		_, err := other.Within(ctx)
		return err
	}))
	require.NoError(t, s.Read(t.Context(), func(ctx context.Context, _ *storagetest.Notes) error {
		require.ErrorContains(t, g.Tag(ctx, "a", "red"), "not inside a transaction of this database")
		return nil
	}))
	late := moduledb.Bind(s.DB, storagetest.PrepareNotes)
	require.NoError(t, s.Write(t.Context(), func(ctx context.Context, _ *storagetest.Notes) error {
		_, err := late.Within(ctx)
		require.ErrorContains(t, err, "bound after Open")
		return nil
	}))
}

// TestAfterCommit checks that each function runs once, in order, after readers can see the write and before Write returns.
func TestAfterCommit(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		s, _ := storagetest.OpenTagged(t, p)
		var calls []string
		require.NoError(t, s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
			for i := range 3 {
				require.NoError(t, storage.AfterCommit(ctx, func() {
					calls = append(calls, fmt.Sprint(i, " sees ", len(s.All(t, t.Context()))))
				}))
			}
			require.Empty(t, calls)
			return q.Insert(ctx, "a", "1")
		}))
		want := []string{"0 sees 1", "1 sees 1", "2 sees 1"}
		require.Equal(t, want, calls)
		for i := range 10 { // requests are used again
			require.NoError(t, s.Insert(t.Context(), fmt.Sprint(i), "2"))
		}
		require.Equal(t, want, calls)
	})
}

// TestAfterCommitOfWhatIsUndone checks that the functions of a write that was rolled back never run.
func TestAfterCommitOfWhatIsUndone(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(context.Context, *storagetest.Notes) error{
		"an error": func(context.Context, *storagetest.Notes) error { return storagetest.ErrOwn },
		"a panic":  func(context.Context, *storagetest.Notes) error { panic("planned") },
		"an exit":  func(context.Context, *storagetest.Notes) error { runtime.Goexit(); return nil },
		"a transaction that is lost": func(ctx context.Context, q *storagetest.Notes) error {
			_, err := q.DB.ExecContext(ctx, "ROLLBACK")
			return err
		},
		"a commit that fails": func(ctx context.Context, q *storagetest.Notes) error {
			if _, err := q.DB.ExecContext(ctx, "PRAGMA defer_foreign_keys = ON"); err != nil {
				return err
			}
			_, err := q.InsertTag.ExecContext(ctx, "nobody", "red")
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, _ := storagetest.OpenTagged(t, storagetest.Params(t.TempDir()))
			require.Error(t, s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
				require.NoError(t, storage.AfterCommit(ctx, func() { t.Error("called") }))
				require.NoError(t, q.Insert(ctx, "a", "1"))
				return end(ctx, q)
			}))
			require.Empty(t, s.All(t, t.Context()))
			for i := range 5 {
				require.NoError(t, s.Insert(t.Context(), fmt.Sprint(i), "2"))
			}
		})
	}
}

// TestAfterCommitOfWhatIsNotBegun checks that the functions of a write that never began do not run.
func TestAfterCommitOfWhatIsNotBegun(t *testing.T) {
	t.Parallel()
	s, _ := storagetest.OpenTagged(t, storagetest.Params(t.TempDir()))
	release := s.BlockWriter(t)
	ctx, cancel := context.WithCancel(t.Context())
	told := make(chan error)
	go func() {
		told <- s.Write(ctx, func(ctx context.Context, _ *storagetest.Notes) error {
			return storage.AfterCommit(ctx, func() { t.Error("called") })
		})
	}()
	s.AwaitQueued(t, 1)
	cancel()
	require.ErrorIs(t, <-told, context.Canceled)
	release()
	require.NoError(t, s.Insert(t.Context(), "a", "1"))
}

// TestAfterCommitOfAGroup lets some writes of a shared transaction fail. Only the functions of the others run, in the order of the writes.
func TestAfterCommitOfAGroup(t *testing.T) {
	t.Parallel()
	s, _ := storagetest.OpenTagged(t, storagetest.SharingParams(t.TempDir()))
	var calls []string
	write := func(id string, end func() error) func(context.Context, *storagetest.Notes) error {
		return func(ctx context.Context, q *storagetest.Notes) error {
			if err := storage.AfterCommit(ctx, func() { calls = append(calls, id) }); err != nil {
				return err
			}
			if err := q.Insert(ctx, id, "1"); err != nil {
				return err
			}
			return end()
		}
	}
	ok := func() error { return nil }
	told := s.WriteTogether(t,
		write("a", ok),
		write("b", func() error { return storagetest.ErrOwn }),
		write("c", ok),
		write("d", func() error { panic("planned") }),
		write("a", ok), // is taken
		write("e", ok),
	)
	for i, failed := range []bool{false, true, false, true, true, false} {
		require.Equal(t, failed, told[i] != nil, i)
	}
	require.Equal(t, []string{"a", "c", "e"}, calls)
	require.Len(t, s.All(t, t.Context()), 3)
}

// TestAfterCommitOfALostGroup lets one write cause the rollback of the whole shared transaction.
func TestAfterCommitOfALostGroup(t *testing.T) {
	t.Parallel()
	s, _ := storagetest.OpenTagged(t, storagetest.SharingParams(t.TempDir()))
	var calls []string
	after := func(id string, end func(context.Context, *storagetest.Notes) error) func(context.Context, *storagetest.Notes) error {
		return func(ctx context.Context, q *storagetest.Notes) error {
			if err := storage.AfterCommit(ctx, func() { calls = append(calls, id) }); err != nil {
				return err
			}
			return end(ctx, q)
		}
	}
	told := s.WriteTogether(t,
		after("a", storagetest.Inserting("a", "1")),
		after("b", func(ctx context.Context, q *storagetest.Notes) error {
			_, _ = q.DB.ExecContext(ctx, "ROLLBACK")
			return nil
		}),
		after("c", storagetest.Inserting("c", "1")),
	)
	require.Error(t, told[0])
	require.Error(t, told[1])
	require.NoError(t, told[2], "it is in the next transaction")
	require.Equal(t, []string{"c"}, calls)
}

// TestAfterCommitIsInTheOrderOfCommits checks the order of the calls with many concurrent writers.
func TestAfterCommitIsInTheOrderOfCommits(t *testing.T) {
	t.Parallel()
	s, _ := storagetest.OpenTagged(t, storagetest.Params(t.TempDir()))
	var written, called []int // write functions run one at a time, and so do the callbacks
	var writers sync.WaitGroup
	for w := range 8 {
		writers.Go(func() {
			for i := range 50 {
				n := 100*w + i
				err := s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
					if i%7 == 0 {
						return storagetest.ErrOwn
					}
					written = append(written, n)
					if err := storage.AfterCommit(ctx, func() { called = append(called, n) }); err != nil {
						return err
					}
					return q.Insert(ctx, fmt.Sprint(n), "1")
				})
				if (err != nil) != (i%7 == 0) {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	require.Equal(t, written, called)
	require.Len(t, s.All(t, t.Context()), len(called))
}
