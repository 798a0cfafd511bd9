package pg_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/db/store"
	"holon/modules/storage"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// TestNodesShareAServer has four nodes start at once, which make the schema together, and then change the same rows.
func TestNodesShareAServer(t *testing.T) {
	testenv.Concurrent(t)
	t.Parallel()
	p := storagetest.PostgresParams(t, postgrestest.Database(t))
	nodes := make([]storagetest.Store, 4)
	var starts sync.WaitGroup
	for i := range nodes {
		p := p
		p.Dir = t.TempDir()
		nodes[i] = storagetest.NewStore(t, p)
		starts.Go(func() {
			if err := nodes[i].Open(t.Context()); err != nil {
				t.Error(err)
			}
		})
		t.Cleanup(func() { require.NoError(t, nodes[i].Close(context.WithoutCancel(t.Context()))) })
	}
	starts.Wait()
	require.False(t, t.Failed())
	require.Equal(t, nodes[0].StoreID(), nodes[3].StoreID())
	require.True(t, nodes[0].Shared())

	const each = 25
	require.NoError(t, nodes[0].Insert(t.Context(), "sum", "0"))
	var work sync.WaitGroup
	for _, node := range nodes {
		for range 2 {
			work.Go(func() {
				for range each {
					err := node.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
						body, err := q.Body(ctx, "sum")
						if err != nil {
							return err
						}
						var n int
						_, _ = fmt.Sscan(body, &n)
						_, err = q.DB.ExecContext(ctx, "UPDATE notes SET body = $1 WHERE id = 'sum'", fmt.Sprint(n+1))
						return err
					})
					if err != nil {
						t.Error(err)
					}
				}
			})
		}
	}
	work.Wait()
	require.Equal(t, map[string]string{"sum": fmt.Sprint(len(nodes) * 2 * each)}, nodes[1].All(t, t.Context()))
}

// TestAnErrorThatIsSwallowed checks that a write fails if its function ignores a failed statement. PostgreSQL reports success for a commit
// that it has turned into a rollback.
func TestAnErrorThatIsSwallowed(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.PostgresParams(t, postgrestest.Database(t)))
	require.NoError(t, s.Insert(t.Context(), "a", "1"))
	err := s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
		require.NoError(t, q.Insert(ctx, "b", "2"))
		require.True(t, storage.IsUnique(q.Insert(ctx, "a", "2")))
		return nil
	})
	require.ErrorIs(t, err, pgdriver.ErrRolledBack)
	require.Equal(t, map[string]string{"a": "1"}, s.All(t, t.Context()))
}

// TestServerThatDies checks that callers are told to retry while the server is down, and that the store recovers by itself.
func TestServerThatDies(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	server := postgrestest.Start(t)
	s := storagetest.OpenStore(t, storagetest.PostgresParams(t, server.Database(t)))
	want := map[string]string{}
	for round := range 3 {
		id := fmt.Sprint(round)
		require.NoError(t, s.Insert(t.Context(), id, "kept"))
		want[id] = "kept"
		require.NoError(t, s.Check(t.Context()))
		require.NoError(t, server.Kill())
		err := s.Insert(t.Context(), "lost", "x")
		require.Equal(t, status.Unavailable, status.CodeOf(err), "%v", err)
		require.NotEmpty(t, status.From(err).Details[status.DetailRetryAfter])
		err = s.Read(t.Context(), func(ctx context.Context, q *storagetest.Notes) error { _, err := q.All(ctx); return err })
		require.Equal(t, status.Unavailable, status.CodeOf(err), "%v", err)
		require.Error(t, s.Check(t.Context()))
		require.NoError(t, server.Run())
		require.Equal(t, want, s.All(t, t.Context()))
	}
}

// TestServerThatGoesSilent checks that 1,000 queued writes are all refused before their deadline, and that writes work again later.
func TestServerThatGoesSilent(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	link := postgrestest.StartLink(t, postgrestest.Database(t), 0)
	s := storagetest.OpenStore(t, storagetest.PostgresParams(t, link.Address))
	end := link.Silence()
	defer end()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	errs := make([]error, 1000)
	var all sync.WaitGroup
	for i := range errs {
		all.Go(func() { errs[i] = s.Insert(ctx, fmt.Sprint(i), "") })
	}
	all.Wait()
	for _, err := range errs {
		require.Equal(t, status.Unavailable, status.CodeOf(err), "%v", err)
	}
	end()
	require.Eventually(t, func() bool { return s.Insert(t.Context(), "later", "") == nil }, time.Minute, 10*time.Millisecond)
}

// TestServerThatIsLate checks that a starting node waits for the server.
func TestServerThatIsLate(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	server := postgrestest.Start(t)
	p := storagetest.PostgresParams(t, server.Database(t))
	require.NoError(t, server.Kill())
	s := storagetest.NewStore(t, p)
	opened := make(chan error, 1)
	go func() { opened <- s.Open(t.Context()) }()
	require.Eventually(t, func() bool { return s.Progress() != "" }, time.Minute, time.Millisecond)
	require.Contains(t, s.Progress(), "waiting for the database server at 127.0.0.1:")
	require.NoError(t, server.Run())
	require.NoError(t, <-opened)
	require.NoError(t, s.Close(t.Context()))
}

func TestDatabasesThatAreRefused(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	url := postgrestest.Database(t)
	p := storagetest.PostgresParams(t, url)
	storagetest.ClosedStore(t, p)

	other := storagetest.PostgresParams(t, postgrestest.Database(t))
	other.Dir = p.Dir
	var another *store.OtherStoreError
	require.ErrorAs(t, storagetest.NewStore(t, other).Open(t.Context()), &another, "the data dir remembers the first one")
}

// TestFunctionThatEndsItsGoroutineOnAServer checks that runtime.Goexit leaves no transaction open.
func TestFunctionThatEndsItsGoroutineOnAServer(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := storagetest.PostgresParams(t, postgrestest.Database(t))
	p.Server.Writers = 1
	s := storagetest.OpenStore(t, p)
	var ended sync.WaitGroup
	ended.Go(func() {
		_ = s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
			require.NoError(t, q.Insert(ctx, "a", "1"))
			runtime.Goexit()
			return nil
		})
	})
	ended.Wait()
	require.NoError(t, s.Insert(t.Context(), "b", "2"))
	require.Equal(t, map[string]string{"b": "2"}, s.All(t, t.Context()))
}

// TestErrorOfAFunctionThatRanAgain checks that the caller gets the function's own error, not the lost connection of its first run.
func TestErrorOfAFunctionThatRanAgain(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := storagetest.PostgresParams(t, postgrestest.Database(t))
	p.Server.Writers = 1
	s := storagetest.OpenStore(t, p)
	var pid int
	require.NoError(t, s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
		return q.DB.QueryRowContext(ctx, "SELECT pg_backend_pid()").Scan(&pid)
	}))
	require.NoError(t, s.Read(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
		var ended bool
		return q.DB.QueryRowContext(ctx, "SELECT pg_terminate_backend($1, 10000)", pid).Scan(&ended)
	}))
	errTaken := errors.New("taken")
	require.ErrorIs(t, s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
		if err := q.Insert(ctx, "a", "1"); err != nil {
			return err
		}
		return errTaken
	}), errTaken)
}

// TestConnectionThatTakesNoWrites checks that a read-only connection is replaced, as after a switch to a standby.
func TestConnectionThatTakesNoWrites(t *testing.T) {
	testenv.Slow(t)
	if os.Getenv("HOLON_TEST_POOLER") != "" {
		t.Skip("it changes a session, which a pooler would keep")
	}
	t.Parallel()
	p := storagetest.PostgresParams(t, postgrestest.Database(t))
	p.Server.Writers = 1
	s := storagetest.OpenStore(t, p)
	require.NoError(t, s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
		_, err := q.DB.ExecContext(ctx, "SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY")
		return err
	}))
	require.NoError(t, s.Insert(t.Context(), "a", "1"))
}
