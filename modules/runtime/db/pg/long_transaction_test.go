package pg_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// A server of startSmallServer has room for a little more than lockRoom locked objects.
const lockRoom = 10 * 60

// smallServer is a server with few predicate locks. Its node busy has a database and connections of its own.
type smallServer struct {
	*postgrestest.Server
	admin   *sql.DB
	busy    storagetest.SQLFixture
	busyLog *storagetest.LogBuffer
	writes  int
}

func startSmallServer(t *testing.T) *smallServer {
	t.Helper()
	s := &smallServer{Server: postgrestest.Start(t, "max_pred_locks_per_transaction=10", "max_connections=42", "autovacuum=off")}
	address := s.Database(t)
	var err error
	s.admin, err = sql.Open("pgx", address+"?application_name=report")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.admin.Close()) })
	p := storagetest.PostgresParams(t, address)
	s.busyLog = logOf(&p)
	s.busy = storagetest.OpenSQLFixture(t, p)
	storagetest.MustExec(t, t.Context(), s.busy.SQL, `INSERT INTO notes SELECT i, '' FROM generate_series(0, 2999) AS i`)
	return s
}

// write locks one more row.
func (s *smallServer) write(t *testing.T) error {
	t.Helper()
	s.writes++
	_, err := s.busy.SQL.ExecContext(t.Context(), `INSERT INTO tags SELECT id, '' FROM notes WHERE id = $1`, strconv.Itoa(s.writes%3000))
	return err
}

func (s *smallServer) count(t *testing.T, from string) (n int) {
	t.Helper()
	require.NoError(t, s.admin.QueryRowContext(t.Context(), `SELECT count(*) FROM `+from).Scan(&n))
	return n
}

const lockedObjects = `(SELECT DISTINCT relation, page, tuple FROM pg_locks WHERE mode = 'SIReadLock') AS objects`

// fillLocks writes until most of the locks are in use, or would be if none had been released.
func (s *smallServer) fillLocks(t *testing.T) {
	t.Helper()
	for i := 0; i < lockRoom/20 && s.count(t, lockedObjects) < lockRoom*8/10; i++ {
		for range 20 {
			require.NoError(t, s.write(t))
		}
	}
}

// awaitChecks returns when the nodes have asked for the server's locks three more times.
func (s *smallServer) awaitChecks(t *testing.T) {
	t.Helper()
	seen := map[string]bool{}
	requireEventually(t, "a node checks the locks", func() bool {
		seen[storagetest.ValueOf(t, t.Context(), s.admin, `SELECT max(query_start)::text FROM pg_stat_activity WHERE query LIKE 'WITH locks%'`)] = true
		delete(seen, "")
		return len(seen) > 3
	})
}

// beginForeign begins a SERIALIZABLE transaction that is not holon's.
func (s *smallServer) beginForeign(t *testing.T) *sql.Tx {
	t.Helper()
	tx, err := s.admin.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelSerializable})
	require.NoError(t, err)
	storagetest.MustExec(t, t.Context(), tx, `SELECT FROM "order".notes WHERE id = '0'`)
	return tx
}

// longWork inserts a note in one transaction. It calls pause there, or runs sleepingInsert.
type longWork func(ctx context.Context, h storagetest.SQLFixture, pause func()) error

const sleepingInsert = `INSERT INTO notes SELECT 'slept', '' FROM pg_sleep(600)`

func pauseInTx(ctx context.Context, on interface {
	BeginTx(context.Context, *sql.TxOptions) (*sql.Tx, error)
}, pause func(), statements ...string,
) error {
	tx, err := on.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	err = storagetest.TryAll(ctx, tx, append(statements, `INSERT INTO notes VALUES ('long', '')`)...)
	pause()
	return errors.Join(err, tx.Commit())
}

var longWorks = map[string]longWork{
	"Transact": func(ctx context.Context, h storagetest.SQLFixture, pause func()) error {
		return storage.Transact(ctx, h.SQL, func(ctx context.Context) error {
			err := storagetest.AddNote(ctx, h.SQL, "before")
			pause()
			return errors.Join(err, storagetest.AddNote(ctx, h.SQL, "after"))
		})
	},
	"BeginTx": func(ctx context.Context, h storagetest.SQLFixture, pause func()) error {
		return pauseInTx(ctx, h.SQL, pause)
	},
	"Conn": func(ctx context.Context, h storagetest.SQLFixture, pause func()) error {
		conn, err := h.SQL.Conn(ctx)
		if err != nil {
			return err
		}
		return errors.Join(pauseInTx(ctx, conn, pause), conn.Close())
	},
	"a write function that ignores its error": func(ctx context.Context, h storagetest.SQLFixture, _ func()) error {
		return h.Write(ctx, func(ctx context.Context, q *storagetest.Notes) error {
			_, _ = q.Changed(ctx, sleepingInsert)
			return nil
		})
	},
	"a statement behind a savepoint": func(ctx context.Context, h storagetest.SQLFixture, _ func()) error {
		return storage.Transact(ctx, h.SQL, func(ctx context.Context) error {
			_ = storage.Transact(ctx, h.SQL, func(ctx context.Context) error { return storagetest.TryAll(ctx, h.SQL, sleepingInsert) })
			return storagetest.AddNote(ctx, h.SQL, "after")
		})
	},
	"a single statement": func(ctx context.Context, h storagetest.SQLFixture, _ func()) error {
		return storagetest.TryAll(ctx, h.SQL, sleepingInsert)
	},
}

// start runs work until it pauses or sleeps. finish ends the pause, and returns the result.
func (s *smallServer) start(t *testing.T, h storagetest.SQLFixture, work longWork) (finish func() error) {
	t.Helper()
	var hasPaused atomic.Bool
	resumed, resume := context.WithCancel(t.Context())
	var running sync.WaitGroup
	var err error
	running.Go(func() {
		err = work(t.Context(), h, func() {
			hasPaused.Store(true)
			<-resumed.Done()
		})
	})
	t.Cleanup(running.Wait)
	requireEventually(t, "the transaction is open", func() bool {
		return hasPaused.Load() || s.count(t, `pg_stat_activity WHERE wait_event = 'PgSleep'`) > 0
	})
	return func() error {
		resume()
		running.Wait()
		return err
	}
}

func requireStopped(t *testing.T, err error) {
	t.Helper()
	require.Error(t, err)
	require.Regexp(t, "long SERIALIZABLE transaction was rolled back.*ReadOnly.*TransactAt.*smaller batches", err.Error())
	require.Equal(t, status.Internal, status.CodeOf(err), "a job must use an attempt, and the outcome is known")
}

// TestHarmfulTransactionFails checks that a long transaction ends before the writes of another node fail, and does not run again.
func TestHarmfulTransactionFails(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, route := range []string{"direct", "pooler"} {
		t.Run(route, func(t *testing.T) {
			if route == "pooler" {
				testenv.Deep(t)
			}
			t.Parallel()
			s := startSmallServer(t)
			address := s.Database(t)
			if route == "pooler" {
				address = postgrestest.Pooler(t, address, "transaction")
			}
			h := storagetest.OpenSQLFixture(t, storagetest.PostgresParams(t, address))
			for name, work := range longWorks {
				if route == "pooler" && name == "Conn" { // it needs a session of its own
					continue
				}
				t.Run(name, func(t *testing.T) {
					finish := s.start(t, h, work)
					s.fillLocks(t)
					requireEventually(t, "the locks are released", func() bool { return s.count(t, lockedObjects) == 0 })
					requireStopped(t, finish())
					require.Empty(t, h.Take(t))
				})
			}
		})
	}
}

func TestHarmlessTransactionCommits(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := startSmallServer(t)
	h := storagetest.OpenSQLFixture(t, storagetest.PostgresParams(t, s.Database(t)))
	t.Run("while locks are left", func(t *testing.T) {
		finish := s.start(t, h, longWorks["Transact"])
		for range lockRoom / 5 {
			require.NoError(t, s.write(t))
		}
		s.awaitChecks(t)
		require.NoError(t, finish())
		require.Len(t, h.Take(t), 2)
	})
	owner := storagetest.OpenSQLFixture(t, storagetest.PostgresParams(t, storagetest.OwnerAddress(t, s.Database(t))))
	for name, h := range map[string]storagetest.SQLFixture{"behind an older one": h, "behind an older one of another role": owner} {
		t.Run(name, func(t *testing.T) {
			foreign := s.beginForeign(t)
			s.fillLocks(t)
			requireEventually(t, "the other transaction is clearly older", func() bool {
				return s.count(t, `pg_stat_activity WHERE application_name = 'report' AND xact_start < now() - interval '1 s'`) > 0
			})
			finish := s.start(t, h, longWorks["BeginTx"])
			s.awaitChecks(t)
			require.NoError(t, errors.Join(finish(), foreign.Rollback()))
			require.Len(t, h.Take(t), 1)
		})
	}
	t.Run("at a level that a statement has set", func(t *testing.T) {
		finish := s.start(t, h, func(ctx context.Context, h storagetest.SQLFixture, pause func()) error {
			return pauseInTx(ctx, h.SQL, pause, `SET TRANSACTION ISOLATION LEVEL REPEATABLE READ`)
		})
		foreign := s.beginForeign(t)
		s.fillLocks(t)
		s.awaitChecks(t)
		require.NoError(t, errors.Join(finish(), foreign.Rollback()))
	})
}

// TestLongTransactionsThatFillTheConflictList checks the shortage that the server shows only by an error.
func TestLongTransactionsThatFillTheConflictList(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	s := &smallServer{Server: postgrestest.Start(t, "max_connections=72")}
	p := storagetest.PostgresParams(t, s.Database(t))
	p.Server.Database = p.Server.Database.WithConnections(16)
	h := storagetest.OpenSQLFixture(t, p)
	var finishes []func() error
	for range 8 {
		tx := h.Begin(t, t.Context())
		storagetest.MustExec(t, t.Context(), tx, `SELECT count(*) FROM notes`)
		finishes = append(finishes, tx.Commit)
	}
	next := 0
	insert := func() error {
		next++
		return storagetest.TryAll(t.Context(), h.SQL, fmt.Sprintf(`INSERT INTO notes VALUES ('%d', '')`, next))
	}
	var err error
	for err == nil && next < 5000 {
		err = insert()
	}
	require.ErrorContains(t, err, "RWConflictPool")
	requireEventually(t, "writes succeed again", func() bool { return insert() == nil })
	requireStopped(t, finishes[0]())
	for _, finish := range finishes[1:] {
		_ = finish() // it may have been stopped too
	}
}

func requireShortage(t *testing.T, err error) {
	t.Helper()
	require.ErrorContains(t, err, "lacks resources")
	require.Equal(t, status.Unavailable, status.CodeOf(err))
	require.NotEmpty(t, status.From(err).Details[status.DetailRetryAfter])
}

func TestServerLacksResources(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := startSmallServer(t)
	p := storagetest.PostgresParams(t, storagetest.OwnerAddress(t, s.Database(t)))
	ownerLog := logOf(&p)
	owner := storagetest.OpenSQLFixture(t, p)
	foreign := s.beginForeign(t)
	pid := storagetest.ValueOf(t, t.Context(), foreign, `SELECT pg_backend_pid()`)
	var err error
	for err == nil && s.writes < 2*lockRoom {
		err = s.write(t)
	}
	requireShortage(t, err)
	requireShortage(t, s.write(t))
	requireShortage(t, storagetest.TryAll(t.Context(), owner.SQL, `DELETE FROM notes`))

	oldest := fmt.Sprintf(`max_pred_locks_per_transaction.* oldest_transaction.pid=%s oldest_transaction.application_name=report `, pid)
	require.Regexp(t, oldest+`.*age=[0-9.]+m?s .*state="idle in transaction"`, s.busyLog.String())
	require.Regexp(t, oldest+`.*age="hidden`, ownerLog.String())
	require.NotRegexp(t, `(?s)server_hint.*server_hint`, s.busyLog.String())

	require.NoError(t, foreign.Rollback())
	require.NoError(t, s.write(t))
}

// TestExportBesideTraffic has the server's default settings. One node reads a row each second in a transaction, and repeats that after an
// error. Another node makes 50 writes a second, each of which reads five of 500,000 rows.
func TestExportBesideTraffic(t *testing.T) {
	testenv.LongProof(t)
	t.Parallel()
	server := postgrestest.Start(t, "max_connections=100")
	exporter := storagetest.OpenSQLFixture(t, storagetest.PostgresParams(t, server.Database(t)))
	address := server.Database(t)
	busy := storagetest.OpenSQLFixture(t, storagetest.PostgresParams(t, address))
	storagetest.AsAdmin(t, address, `INSERT INTO "order".notes SELECT i, '' FROM generate_series(1, 500000) AS i`, `ANALYZE`, `SELECT 1`)

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var exporting sync.WaitGroup
	var exportErrs []error
	exporting.Go(func() {
		for ctx.Err() == nil {
			exportErrs = append(exportErrs, storage.Transact(ctx, exporter.SQL, func(ctx context.Context) (err error) {
				for seconds := time.Tick(time.Second); err == nil; <-seconds {
					err = storagetest.TryAll(ctx, exporter.SQL, `SELECT FROM notes WHERE id = 'a'`)
				}
				return err
			}))
		}
	})
	const writes = 3000
	failures := map[status.Code]int{}
	ticks := time.Tick(time.Second / 50)
	for i := range writes {
		<-ticks
		err := busy.Transact(t, func(ctx context.Context) error {
			for j := range 5 {
				if _, err := busy.SQL.ExecContext(ctx, `SELECT FROM notes WHERE id = $1`, strconv.Itoa((5*i+j)*7919%500_000)); err != nil {
					return err
				}
			}
			return storagetest.AddNote(ctx, busy.SQL, fmt.Sprint("new ", i))
		})
		if err != nil {
			failures[status.CodeOf(err)]++
		}
	}
	stop()
	exporting.Wait()
	t.Logf("of %d writes, these failed: %v; the export ran %d times, and first ended with: %v", writes, failures, len(exportErrs), exportErrs[0])
	require.Empty(t, failures)
	requireStopped(t, exportErrs[0])
}
