package pg_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/pg"
	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// sharingParams returns the parameters of a store that shares commits.
func sharingParams(t *testing.T, address string) moduledb.Params {
	t.Helper()
	p := storagetest.PostgresParams(t, address)
	p.SharedCommits = true
	return p
}

func openSharingStore(t *testing.T, address string) storagetest.Store {
	t.Helper()
	return storagetest.OpenStore(t, sharingParams(t, address))
}

// TestWritesShareRoundTrips checks that writes with ExecOne share round trips and commits. Each has its own outcome, and runs once.
func TestWritesShareRoundTrips(t *testing.T) {
	testenv.Concurrent(t)
	t.Parallel()
	link := postgrestest.StartLink(t, postgrestest.Database(t), 0)
	h := storagetest.OpenSQLFixture(t, sharingParams(t, link.Address))
	pg.SetGroupTimeout(h.DB, time.Minute)
	const writes = 128
	var runs atomic.Int64
	insert := func(id any) error {
		return storage.Transact(t.Context(), h.SQL, func(ctx context.Context) error {
			defer runs.Add(1)
			return h.ExecOne(ctx, storagetest.InsertNew, id)
		})
	}
	require.NoError(t, insert("0"))
	runs.Store(0)
	before, end := link.RoundTrips(), link.Silence()
	var errs [writes]error
	var all sync.WaitGroup
	for i := range writes {
		all.Go(func() { errs[i] = insert(sql.NullString{String: fmt.Sprint(i), Valid: i != 1}) })
	}
	require.Eventually(t, func() bool { return runs.Load() == writes }, time.Minute, time.Millisecond, "no function waits for the server")
	end()
	all.Wait()
	require.Less(t, link.RoundTrips()-before, writes/2)
	require.EqualValues(t, writes, runs.Load())
	require.Equal(t, storagetest.ErrRefused, errs[0])
	require.ErrorContains(t, errs[1], "not-null")
	require.NoError(t, errors.Join(errs[2:]...))
	require.Len(t, h.Take(t), writes-1)
}

// TestOutcomesAreTrue lets two nodes add and remove the same few notes in every way. The results that the callers get must add up to the
// table's contents.
func TestOutcomesAreTrue(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	direct := postgrestest.Database(t)
	nodes := []storagetest.Store{openSharingStore(t, direct), openSharingStore(t, postgrestest.Pooler(t, direct, "transaction"))}
	// Each way returns by how many notes it has changed the table.
	ways := []func(ctx context.Context, s storagetest.Store, q *storagetest.Notes, id string) (int64, error){
		func(ctx context.Context, s storagetest.Store, _ *storagetest.Notes, id string) (int64, error) {
			return 1, s.ExecOne(ctx, storagetest.InsertNew, id)
		},
		func(ctx context.Context, s storagetest.Store, _ *storagetest.Notes, id string) (int64, error) {
			return -1, s.ExecOne(ctx, storagetest.DeleteNote, id)
		},
		func(ctx context.Context, _ storagetest.Store, q *storagetest.Notes, id string) (int64, error) {
			return q.Changed(ctx, storagetest.InsertNew, id)
		},
		func(ctx context.Context, _ storagetest.Store, q *storagetest.Notes, id string) (int64, error) {
			n, err := q.Changed(ctx, storagetest.DeleteNote, id)
			return -n, err
		},
		func(ctx context.Context, _ storagetest.Store, q *storagetest.Notes, id string) (int64, error) {
			if err := q.Insert(ctx, id, "0"); !storage.IsUnique(err) {
				return 1, err
			}
			return 0, storagetest.ErrRefused
		},
		func(ctx context.Context, _ storagetest.Store, q *storagetest.Notes, id string) (int64, error) { // it refuses what it has done
			if n, err := q.Changed(ctx, storagetest.DeleteNote, id); n == 0 {
				return 0, err
			}
			return 0, storagetest.ErrRefused
		},
		func(ctx context.Context, _ storagetest.Store, q *storagetest.Notes, id string) (int64, error) { // it reads what it has written
			n, err := q.Changed(ctx, storagetest.InsertNew, id)
			if err == nil {
				_, err = q.Body(ctx, id)
			}
			return n, err
		},
	}
	var mu sync.Mutex
	want := map[string]int64{}
	var all sync.WaitGroup
	for caller := range uint64(16) {
		all.Go(func() {
			random := rand.New(rand.NewPCG(caller, 1))
			for range 40 {
				// Most notes are new, so that groups form.
				way, id := ways[0], fmt.Sprint("new", random.Uint64())
				if random.IntN(3) == 0 {
					way, id = ways[random.IntN(len(ways))], fmt.Sprint(random.IntN(12))
				}
				var by int64
				err := nodes[caller%2].Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) (err error) {
					if by, err = way(ctx, nodes[caller%2], q, id); err != nil {
						return err
					}
					return storage.AfterCommit(ctx, func() { mu.Lock(); defer mu.Unlock(); want[id] += by })
				})
				if !errors.Is(err, storagetest.ErrRefused) {
					require.NoError(t, err)
				}
			}
		})
	}
	all.Wait()
	got := nodes[0].All(t, t.Context())
	for id, n := range want {
		require.EqualValues(t, len(got[id]), n, id)
		delete(got, id)
	}
	require.Empty(t, got)
}

// TestArgumentsAreCopied checks that a statement which is held back keeps a copy of its arguments.
func TestArgumentsAreCopied(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := openSharingStore(t, postgrestest.Database(t))
	require.NoError(t, s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) (err error) {
		for id := []byte("a"); id[0] < 'c' && err == nil; id[0]++ {
			err = s.ExecOne(ctx, `INSERT INTO notes VALUES (convert_from($1, 'UTF8'), '')`, id)
		}
		return err
	}))
	require.Equal(t, map[string]string{"a": "", "b": ""}, s.All(t, t.Context()))
}

// TestWriteThatWaitsForALock checks that such a write leaves its group, so that the group does not wait.
func TestWriteThatWaitsForALock(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	s := openSharingStore(t, address)
	other := sharingParams(t, address).Server.Database.Open(postgres.SessionOptions{Schema: "order", Loose: true}, 1)
	defer func() { require.NoError(t, other.Close()) }()
	tx, err := other.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = tx.ExecContext(t.Context(), "INSERT INTO notes VALUES ('0', ''), ('1', ''), ('2', '')")
	require.NoError(t, err)
	require.NoError(t, s.ExecOne(t.Context(), storagetest.InsertNew, "first")) // the first use of a statement is never delayed
	var locked sync.WaitGroup
	var ended atomic.Int32
	for i := range 3 {
		locked.Go(func() { require.NoError(t, s.ExecOne(t.Context(), storagetest.InsertNew, fmt.Sprint(i))); ended.Add(1) })
	}
	for i := range 50 {
		require.NoError(t, s.ExecOne(t.Context(), storagetest.InsertNew, fmt.Sprint("free", i)))
	}
	require.Zero(t, ended.Load())
	require.NoError(t, tx.Rollback())
	locked.Wait()
	require.Len(t, s.All(t, t.Context()), 54)
}

// TestCommitStatements checks that commit statements run directly after their own write. If one cannot read its row, the write is not made
// twice.
func TestCommitStatements(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.PostgresParams(t, postgrestest.Database(t)))
	require.NoError(t, s.Insert(t.Context(), "last", ""))
	want := map[string]string{}
	var all sync.WaitGroup
	for i := range 8 {
		id := fmt.Sprint(i)
		want[id] = id
		all.Go(func() {
			err := s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
				err := s.ExecOne(ctx, "UPDATE notes SET body = $1 WHERE id = 'last'", id)
				return errors.Join(err, moduledb.WithCommit(ctx, pgdriver.CommitStatement{
					SQL: "INSERT INTO notes SELECT $1, body FROM notes WHERE id = 'last' RETURNING id", Args: []any{id},
					Row: func(func(...any) error) error {
						if i == 0 {
							panic("the module's")
						}
						return nil
					},
				}))
			})
			if i == 0 {
				require.Equal(t, "outcome_unknown", status.From(err).Reason)
			} else {
				require.NoError(t, err)
			}
		})
	}
	all.Wait()
	got := s.All(t, t.Context())
	delete(got, "last")
	require.Equal(t, want, got)
}

// TestSlowWritesStallNobody keeps slow statements running until other writes have finished, and then cancels them.
func TestSlowWritesStallNobody(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	s := openSharingStore(t, address)
	const slow = `INSERT INTO notes SELECT $1, count(*) FROM (SELECT generate_series(1, $2::bigint)) AS n`
	require.NoError(t, errors.Join(s.ExecOne(t.Context(), slow, "quick", 1), s.ExecOne(t.Context(), storagetest.InsertNew, "first")))
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	for i := range 3 {
		all.Go(func() { require.ErrorIs(t, s.ExecOne(ctx, slow, fmt.Sprint("slow", i), int64(1e12)), context.Canceled) })
	}
	isRunning := func() bool {
		return storagetest.AsAdmin(t, address, `SELECT count(*) FROM pg_stat_activity
			WHERE datname = current_database() AND state = 'active' AND query LIKE 'INSERT INTO notes SELECT%'`) != "0"
	}
	require.Eventually(t, isRunning, time.Minute, time.Millisecond)
	for i := range 10 {
		require.NoError(t, s.ExecOne(t.Context(), storagetest.InsertNew, fmt.Sprint(i)))
	}
	cancel()
	all.Wait()
	require.Eventually(t, func() bool { return !isRunning() }, 10*time.Second, time.Millisecond)
	require.Len(t, s.All(t, t.Context()), 12)
}
