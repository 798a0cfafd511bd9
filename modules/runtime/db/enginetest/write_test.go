package enginetest_test

import (
	"context"
	"runtime"
	"strconv"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/db/write"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/status"
)

func TestReadSeesWhatWriteReturned(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		s := storagetest.OpenStore(t, p)
		for i := range 100 {
			id := strconv.Itoa(i)
			require.NoError(t, s.Insert(t.Context(), id, "body "+id))
			require.NoError(t, s.Read(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
				body, err := q.Body(ctx, id)
				require.Equal(t, "body "+id, body)
				return err
			}))
		}
	})
}

func TestNeighboursKeepTheirOutcomes(t *testing.T) {
	t.Parallel()
	t.Run("own transactions", func(t *testing.T) { testNeighbours(t, storagetest.Params(t.TempDir()), 2) })
	t.Run("shared commits", func(t *testing.T) { testNeighbours(t, storagetest.SharingParams(t.TempDir()), 1) })
}

// testNeighbours queues five writes together, of which two succeed. They must take the given number of commits.
func testNeighbours(t *testing.T, p moduledb.Params, commits int) {
	t.Helper()
	metrics := prometheus.NewRegistry()
	p.Metrics = metrics
	s := storagetest.OpenStore(t, p)

	told := s.WriteTogether(t,
		storagetest.Inserting("a", "1"),
		func(ctx context.Context, q *storagetest.Notes) error {
			require.NoError(t, q.Insert(ctx, "b", "2"))
			return storagetest.ErrOwn
		},
		func(ctx context.Context, q *storagetest.Notes) error {
			require.NoError(t, q.Insert(ctx, "c", "3"))
			panic("at the disco")
		},
		storagetest.Inserting("a", "4"),
		storagetest.Inserting("e", "5"),
	)

	require.NoError(t, told[0])
	require.Equal(t, storagetest.ErrOwn, told[1], "an own error comes back as it is")
	require.Equal(t, status.Internal, status.CodeOf(told[2]))
	require.ErrorContains(t, told[2], "at the disco")
	require.True(t, storage.IsUnique(told[3]))
	require.NoError(t, told[4])
	require.Equal(t, map[string]string{"a": "1", "e": "5"}, s.All(t, t.Context()))
	require.Equal(t, 1+commits, storagetest.Commits(t, metrics), "one is of the write that has blocked the writer")
}

func TestFailureAloneIsUndone(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		s := storagetest.OpenStore(t, p)
		err := s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
			require.NoError(t, q.Insert(ctx, "a", "1"))
			return storagetest.ErrOwn
		})
		require.Equal(t, storagetest.ErrOwn, err)
		require.Empty(t, s.All(t, t.Context()))
	})
}

func TestFunctionMayGoOnAfterAFailedStatement(t *testing.T) {
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.SharingParams(t.TempDir()))
	told := s.WriteTogether(t, storagetest.Inserting("a", "1"), func(ctx context.Context, q *storagetest.Notes) error {
		require.NoError(t, q.Insert(ctx, "b", "2"))
		require.True(t, storage.IsUnique(q.Insert(ctx, "a", "2")))
		return q.Insert(ctx, "c", "2")
	})
	require.Equal(t, []error{nil, nil}, told)
	require.Equal(t, map[string]string{"a": "1", "b": "2", "c": "2"}, s.All(t, t.Context()))
}

func TestFunctionThatEndsItsGoroutine(t *testing.T) {
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.SharingParams(t.TempDir()))
	told := s.WriteTogether(t,
		storagetest.Inserting("a", "1"),
		func(context.Context, *storagetest.Notes) error { runtime.Goexit(); return nil },
		storagetest.Inserting("b", "2"),
	)
	require.ErrorContains(t, told[0], "ended its goroutine", "its transaction went with it")
	require.ErrorContains(t, told[1], "ended its goroutine")
	require.NoError(t, told[2], "the writer goes on")
	require.Equal(t, map[string]string{"b": "2"}, s.All(t, t.Context()))
}

func TestLostTransactionTakesNoOtherWrite(t *testing.T) {
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.Params(t.TempDir()))
	told := s.WriteTogether(t,
		storagetest.Inserting("a", "1"),
		func(context.Context, *storagetest.Notes) error { runtime.Goexit(); return nil },
		storagetest.Inserting("b", "2"),
		func(ctx context.Context, q *storagetest.Notes) error {
			_, _ = q.DB.ExecContext(ctx, "ROLLBACK")
			return nil
		},
	)
	require.NoError(t, told[0])
	require.ErrorContains(t, told[1], "ended its goroutine")
	require.NoError(t, told[2])
	require.Error(t, told[3])
	require.Equal(t, map[string]string{"a": "1", "b": "2"}, s.All(t, t.Context()))
}

func TestFunctionCannotEndTheTransaction(t *testing.T) {
	t.Parallel()
	for _, verb := range []string{"COMMIT", "ROLLBACK"} {
		t.Run(verb, func(t *testing.T) {
			t.Parallel()
			s := storagetest.OpenStore(t, storagetest.SharingParams(t.TempDir()))
			told := s.WriteTogether(t,
				storagetest.Inserting("a", "1"),
				func(ctx context.Context, q *storagetest.Notes) error {
					_, _ = q.DB.ExecContext(ctx, verb)
					_ = q.Insert(ctx, "b", "2") // would commit by itself
					return nil
				},
				storagetest.Inserting("c", "3"),
			)
			require.Error(t, told[0], "nobody is told committed of a transaction that is gone")
			require.Error(t, told[1])
			require.NoError(t, told[2])
			require.Equal(t, map[string]string{"c": "3"}, s.All(t, t.Context()))
		})
	}
}

func TestTransactionsDoNotNest(t *testing.T) {
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.Params(t.TempDir()))
	p := storagetest.Params(t.TempDir())
	p.Module = "other"
	other := storagetest.OpenStore(t, p)
	require.NoError(t, s.Write(t.Context(), func(ctx context.Context, _ *storagetest.Notes) error {
		require.ErrorIs(t, s.Insert(ctx, "a", "1"), write.ErrInTransaction)
		require.ErrorIs(t, other.Insert(ctx, "a", "1"), write.ErrInTransaction)
		nothing := func(context.Context, *storagetest.Notes) error { return nil }
		require.ErrorIs(t, s.Read(ctx, nothing), write.ErrInTransaction)
		return nil
	}))
}

func TestContextOfAWriteFunction(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		s := storagetest.OpenStore(t, p)
		ctx := contract.WithPrincipal(t.Context(), contract.Principal{Subject: "ann"})
		require.NoError(t, s.Write(ctx, func(ctx context.Context, _ *storagetest.Notes) error {
			require.Nil(t, ctx.Done())
			require.True(t, callctx.InTransaction(ctx))
			require.Equal(t, "ann", contract.PrincipalOf(ctx).Subject)
			return nil
		}))
	})
}

func TestReadersCannotWrite(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		s := storagetest.OpenStore(t, p)
		err := s.Read(t.Context(), func(ctx context.Context, q *storagetest.Notes) error { return q.Insert(ctx, "a", "1") })
		require.Regexp(t, "read-?only", err)
	})
}

func TestForeignKeysHold(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		s := storagetest.OpenStore(t, p)
		err := s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
			_, err := q.InsertTag.ExecContext(ctx, "nobody", "tag")
			return err
		})
		require.Regexp(t, "(?i)foreign key", err)
		require.False(t, storage.IsUnique(err))
	})
}

func TestBoundAfterOpen(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		s := storagetest.OpenStore(t, p)
		late := moduledb.Bind(s.DB, storagetest.PrepareNotes)
		nothing := func(context.Context, *storagetest.Notes) error { return nil }
		require.ErrorContains(t, late.Write(t.Context(), nothing), "bound after Open")
		require.ErrorContains(t, late.Read(t.Context(), nothing), "bound after Open")
	})
}

// TestTwice checks that Params.Twice exposes a function's side effects, and stores its writes only once.
func TestTwice(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	p.Twice = true
	s := storagetest.OpenStore(t, p)
	runs, commits := 0, 0
	require.NoError(t, s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
		runs++
		require.NoError(t, storage.AfterCommit(ctx, func() { commits++ }))
		return q.Insert(ctx, "a", "1")
	}))
	require.Equal(t, 2, runs)
	require.Equal(t, 1, commits)
	require.Equal(t, map[string]string{"a": "1"}, s.All(t, t.Context()))
	require.ErrorIs(t, s.Write(t.Context(), func(context.Context, *storagetest.Notes) error { runs++; return storagetest.ErrOwn }), storagetest.ErrOwn)
	require.Equal(t, 3, runs, "a function that failed has told what there is to tell")
}
