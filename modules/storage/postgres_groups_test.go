package storage_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
	"holon/modules/storage"
	"holon/modules/storage/postgres"
	"holon/modules/storage/postgres/postgrestest"
	"holon/transport/status"
)

// openRepeatingStore opens a store whose write functions may repeat, so that their statements are held back.
func openRepeatingStore(t *testing.T, address string) store {
	t.Helper()
	s := newStore(t, postgresParams(t, address))
	s.MayRepeat()
	require.NoError(t, s.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, s.Close(context.WithoutCancel(t.Context()))) })
	return s
}

// changed runs a statement and returns how many rows it has changed.
func (q *notes) changed(ctx context.Context, text string, args ...any) (int64, error) {
	result, err := q.db.ExecContext(ctx, text, args...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

const (
	insertNew  = `INSERT INTO notes (id, body) VALUES ($1, '0') ON CONFLICT DO NOTHING`
	deleteNote = `DELETE FROM notes WHERE id = $1`
)

// TestWritesShareRoundTrips checks that writes share round trips and commits. Only the write whose speculation is wrong runs again.
func TestWritesShareRoundTrips(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	link := postgrestest.StartLink(t, postgrestest.Database(t), 0)
	s := openRepeatingStore(t, link.Address)
	const writes = 64
	var runs atomic.Int64
	var inserted [writes]int64
	insert := func(i int) error {
		return s.Write(t.Context(), func(ctx context.Context, q *notes) (err error) {
			inserted[i], err = q.changed(ctx, insertNew, fmt.Sprint(i))
			runs.Add(1)
			return err
		})
	}
	require.NoError(t, insert(0))
	runs.Store(0)
	before, end := link.RoundTrips(), link.Silence()
	var all sync.WaitGroup
	for i := range writes {
		all.Go(func() { require.NoError(t, insert(i)) })
	}
	require.Eventually(t, func() bool { return runs.Load() == writes }, 10*time.Second, time.Millisecond, "no function waits for the server")
	end()
	all.Wait()
	require.Less(t, link.RoundTrips()-before, writes/2)
	require.EqualValues(t, writes+1, runs.Load())
	require.Zero(t, inserted[0])
	require.NotContains(t, inserted[1:], int64(0))
	require.Len(t, s.all(t, t.Context()), writes)
}

// TestOutcomesAreTrue lets two nodes add and remove the same few notes in every way. The results that the callers get must add up to the
// table's contents.
func TestOutcomesAreTrue(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	direct := postgrestest.Database(t)
	nodes := []store{openRepeatingStore(t, direct), openRepeatingStore(t, postgrestest.Pooler(t, direct, "transaction"))}
	errTaken := errors.New("taken")
	// Each way returns by how many notes it has changed the table.
	ways := []func(ctx context.Context, q *notes, id string) (int64, error){
		func(ctx context.Context, q *notes, id string) (int64, error) { return q.changed(ctx, insertNew, id) },
		func(ctx context.Context, q *notes, id string) (int64, error) {
			n, err := q.changed(ctx, deleteNote, id)
			return -n, err
		},
		func(ctx context.Context, q *notes, id string) (int64, error) {
			if err := q.Insert(ctx, id, "0"); !storage.IsUnique(err) {
				return 1, err
			}
			return 0, errTaken
		},
		func(ctx context.Context, q *notes, id string) (int64, error) { // it refuses what it has done
			if n, err := q.changed(ctx, deleteNote, id); n == 0 {
				return 0, err
			}
			return 0, errTaken
		},
		func(ctx context.Context, q *notes, id string) (int64, error) { // it reads what it has written
			n, err := q.changed(ctx, insertNew, id)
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
				// Most notes are new, or the statements would soon not be guessed any more.
				way, id := ways[0], fmt.Sprint("new", random.Uint64())
				if random.IntN(3) == 0 {
					way, id = ways[random.IntN(len(ways))], fmt.Sprint(random.IntN(12))
				}
				var by int64
				err := nodes[caller%2].Write(t.Context(), func(ctx context.Context, q *notes) (err error) {
					if by, err = way(ctx, q, id); err != nil {
						return err
					}
					return storage.AfterCommit(ctx, func() { mu.Lock(); defer mu.Unlock(); want[id] += by })
				})
				if !errors.Is(err, errTaken) {
					require.NoError(t, err)
				}
			}
		})
	}
	all.Wait()
	got := nodes[0].all(t, t.Context())
	for id, n := range want {
		require.EqualValues(t, len(got[id]), n, id)
		delete(got, id)
	}
	require.Empty(t, got)
}

// TestWhatIsNotSpeculated checks that results are real for a function without MayRepeat, for a statement whose speculation often fails, and
// after a savepoint. A loop that runs until no row changes must end.
func TestWhatIsNotSpeculated(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	address := postgrestest.Database(t)
	plain, s := openStore(t, postgresParams(t, address)), openRepeatingStore(t, address)
	seen := func(s store) (all []int64) {
		require.NoError(t, s.Write(t.Context(), func(ctx context.Context, q *notes) error {
			n, err := q.changed(ctx, deleteNote, "none")
			all = append(all, n)
			return err
		}))
		return all
	}
	require.Equal(t, []int64{0}, seen(plain))
	require.Equal(t, []int64{1, 0}, seen(s))
	require.Eventually(t, func() bool { return len(seen(s)) == 1 }, 10*time.Second, time.Millisecond)

	require.NoError(t, s.insert(t.Context(), "a", "1"))
	runs := 0
	require.NoError(t, s.Write(t.Context(), func(ctx context.Context, q *notes) error {
		runs++
		_, err := q.db.ExecContext(ctx, "SAVEPOINT try")
		require.True(t, storage.IsUnique(q.Insert(ctx, "a", "2")))
		_, undo := q.db.ExecContext(ctx, "ROLLBACK TO try")
		return errors.Join(err, undo, q.Insert(ctx, "b", "2"))
	}))
	require.Equal(t, 1, runs)

	require.NoError(t, s.Write(t.Context(), func(ctx context.Context, q *notes) (err error) {
		for n := int64(1); n > 0 && err == nil; {
			n, err = q.changed(ctx, "DELETE FROM notes WHERE id = (SELECT min(id) FROM notes)")
		}
		return err
	}))
	require.Empty(t, s.all(t, t.Context()))
}

// TestArgumentsAreCopied checks that a statement which is held back keeps a copy of its arguments.
func TestArgumentsAreCopied(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	s := openRepeatingStore(t, postgrestest.Database(t))
	require.NoError(t, s.Write(t.Context(), func(ctx context.Context, q *notes) (err error) {
		for id := []byte("a"); id[0] < 'c' && err == nil; id[0]++ {
			_, err = q.changed(ctx, `INSERT INTO notes VALUES (convert_from($1, 'UTF8'), '')`, id)
		}
		return err
	}))
	require.Equal(t, map[string]string{"a": "", "b": ""}, s.all(t, t.Context()))
}

// TestWriteThatWaitsForALock checks that such a write leaves its group, so that the group does not wait.
func TestWriteThatWaitsForALock(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	address := postgrestest.Database(t)
	s := openRepeatingStore(t, address)
	other := postgresParams(t, address).Server.Database.Open(postgres.SessionOptions{Schema: "order", Loose: true}, 1)
	defer func() { require.NoError(t, other.Close()) }()
	tx, err := other.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = tx.ExecContext(t.Context(), "INSERT INTO notes VALUES ('0', ''), ('1', ''), ('2', '')")
	require.NoError(t, err)
	var locked sync.WaitGroup
	var ended atomic.Int32
	for i := range 3 {
		locked.Go(func() { require.NoError(t, s.insert(t.Context(), fmt.Sprint(i), "late")); ended.Add(1) })
	}
	for i := range 50 {
		require.NoError(t, s.insert(t.Context(), fmt.Sprint("free", i), ""))
	}
	require.Zero(t, ended.Load())
	require.NoError(t, tx.Rollback())
	locked.Wait()
	require.Len(t, s.all(t, t.Context()), 53)
}

// TestQueriesThatMayNotRepeat checks that such queries see real results, even when they join a speculative write.
func TestQueriesThatMayNotRepeat(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	s := newStore(t, postgresParams(t, postgrestest.Database(t)))
	outer := storage.Bind(s.DB, prepareNotes).MayRepeat()
	require.NoError(t, s.Open(t.Context()))
	defer func() { require.NoError(t, s.Close(t.Context())) }()
	var seen []int64
	require.NoError(t, outer.Write(t.Context(), func(ctx context.Context, _ *notes) error {
		q, err := s.Within(ctx)
		require.NoError(t, err)
		n, err := q.changed(ctx, deleteNote, "none")
		seen = append(seen, n)
		return err
	}))
	require.Equal(t, []int64{0}, seen)
}

// TestCommitStatements checks that commit statements run directly after their own write. If one cannot read its row, the write is not made
// twice.
func TestCommitStatements(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	s := openRepeatingStore(t, postgrestest.Database(t))
	require.NoError(t, s.insert(t.Context(), "last", ""))
	want := map[string]string{}
	var all sync.WaitGroup
	for i := range 8 {
		id := fmt.Sprint(i)
		want[id] = id
		all.Go(func() {
			err := s.Write(t.Context(), func(ctx context.Context, q *notes) error {
				_, err := q.changed(ctx, "UPDATE notes SET body = $1 WHERE id = 'last'", id)
				return errors.Join(err, storage.WithCommit(ctx, postgres.CommitStatement{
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
	got := s.all(t, t.Context())
	delete(got, "last")
	require.Equal(t, want, got)
}
