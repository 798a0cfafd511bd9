package pgdriver_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// batchFixture has a pool of two connections, which pass through link.
type batchFixture struct {
	database
	db   *sql.DB
	link *postgrestest.Link
}

// pendingRead is a query that runs in a goroutine. outcome receives its value, or the text of its error.
type pendingRead struct {
	outcome chan string
	cancel  context.CancelFunc
}

// gather occupies the pool, and starts a read for each argument. The reads form one batch, which leaves when send is called.
func (f batchFixture) gather(t *testing.T, timesOut bool, query string, args ...int64) (reads []pendingRead, send func()) {
	t.Helper()
	require.NoError(t, f.db.QueryRowContext(t.Context(), query, 1).Scan(new(string)))
	var held [2]*sql.Tx
	for i := range held {
		var err error
		held[i], err = f.db.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		_, err = held[i].ExecContext(t.Context(), "SELECT 1")
		require.NoError(t, err)
	}
	batching := pgdriver.BatchingOf(f.db, query)
	batching.Force(timesOut)
	var all sync.WaitGroup
	t.Cleanup(all.Wait)
	for i, arg := range args {
		ctx, cancel := context.WithCancel(t.Context())
		read := pendingRead{make(chan string, 1), cancel}
		reads = append(reads, read)
		all.Go(func() {
			var value string
			if err := f.db.QueryRowContext(ctx, query, arg).Scan(&value); err != nil {
				value = err.Error()
			}
			read.outcome <- value
		})
		require.Eventually(t, func() bool {
			joined, running := batching.State()
			return joined > i || timesOut && running > i
		}, time.Minute, 100*time.Microsecond)
	}
	return reads, func() {
		for _, tx := range held {
			require.NoError(t, tx.Rollback())
		}
	}
}

// lockTable locks the table t of schema a until unlock is called.
func (f batchFixture) lockTable(t *testing.T) (unlock func()) {
	t.Helper()
	tx, err := f.pgxDB.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = tx.ExecContext(t.Context(), "LOCK TABLE a.t")
	require.NoError(t, err)
	return func() { require.NoError(t, tx.Rollback()) }
}

func (f batchFixture) awaitBlockedQuery(t *testing.T) {
	t.Helper()
	require.Eventually(t, func() bool {
		return queryString(t, f.pgxDB, `SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'relation' AND datname = current_database()`) == "1"
	}, time.Minute, time.Millisecond)
}

func TestBatchedReads(t *testing.T) {
	testenv.Concurrent(t)
	t.Parallel()
	for _, route := range []string{"direct", "pooler"} {
		t.Run(route, func(t *testing.T) {
			address := postgrestest.Database(t)
			if route == "pooler" {
				address = postgrestest.Pooler(t, address, "transaction")
			}
			f := batchFixture{link: postgrestest.StartLink(t, address, 0)}
			f.database = newDatabase(t, f.link.Address, 2)
			f.db = f.open(t, postgres.SessionOptions{Shared: true, Schema: "a", Reads: true})
			t.Run("own transactions in one round trip", f.testOwnTransactions)
			t.Run("a failing read", f.testFailingRead)
			t.Run("no free connection", f.testNoFreeConnection)
			t.Run("a large read", f.testLargeRead)
			t.Run("a locked table and cancelled reads", f.testLockedAndCancelled)
			t.Run("the first read leaves early", f.testFirstReadLeaves)
			t.Run("a lost connection", f.testLostConnection)
			t.Run("side effects", f.testSideEffects)
			t.Run("batches form under load", f.testUnderLoad)
			t.Run("a slow read", f.testSlowRead)
		})
	}
}

func (f batchFixture) testOwnTransactions(t *testing.T) {
	reads, send := f.gather(t, false, `SELECT concat_ws(' ', $1::bigint, name, current_setting('transaction_isolation'),
		current_setting('transaction_read_only'), 'in', txid_current()) FROM t`, 0, 1, 2, 3, 4, 5)
	before := f.link.RoundTrips()
	send()
	transactions := map[string]bool{}
	for i, read := range reads {
		state, id, _ := strings.Cut(<-read.outcome, " in ")
		require.Equal(t, fmt.Sprint(i, " a serializable on"), state)
		transactions[id] = true
	}
	require.Len(t, transactions, len(reads))
	require.Equal(t, 3, f.link.RoundTrips()-before, "two rollbacks and the batch")
}

func (f batchFixture) testFailingRead(t *testing.T) {
	const query = `SELECT 6 / $1::bigint`
	reads, send := f.gather(t, false, query, 2, 0, 3)
	send()
	require.Equal(t, "3", <-reads[0].outcome)
	require.Contains(t, <-reads[1].outcome, "SQLSTATE 22012")
	require.Equal(t, "2", <-reads[2].outcome)
	require.Eventually(t, func() bool {
		return f.db.QueryRowContext(t.Context(), query, 1).Scan(new(int)) == nil && !pgdriver.BatchingOf(f.db, query).IsPaused()
	}, time.Minute, 10*time.Millisecond, "batches resume")
}

func (f batchFixture) testNoFreeConnection(t *testing.T) {
	const query = `SELECT 2 * $1::bigint`
	reads, send := f.gather(t, true, query, 1, 2)
	require.Eventually(t, pgdriver.BatchingOf(f.db, query).IsPaused, time.Minute, time.Millisecond)
	send()
	require.Equal(t, "2", <-reads[0].outcome)
	require.Equal(t, "4", <-reads[1].outcome)
}

func (f batchFixture) testLargeRead(t *testing.T) {
	sizes := []int64{1, 3 << 20, 2}
	reads, send := f.gather(t, false, `SELECT repeat(name, $1) FROM t`, sizes...)
	send()
	for i, read := range reads {
		require.EqualValues(t, sizes[i], strings.Count(<-read.outcome, "a"))
	}
}

func (f batchFixture) testLockedAndCancelled(t *testing.T) {
	reads, send := f.gather(t, false, `SELECT name || $1::bigint FROM t`, 0, 1, 2)
	unlock := f.lockTable(t)
	send()
	f.awaitBlockedQuery(t)
	require.Equal(t, "b", queryString(t, f.db, `SELECT name FROM b.t`))
	for _, read := range reads[:2] {
		read.cancel()
		require.Equal(t, context.Canceled.Error(), <-read.outcome)
	}
	unlock()
	require.Equal(t, "a2", <-reads[2].outcome)
}

func (f batchFixture) testFirstReadLeaves(t *testing.T) {
	reads, send := f.gather(t, false, `SELECT 1 + $1::bigint`, 0, 1)
	reads[0].cancel()
	require.Equal(t, context.Canceled.Error(), <-reads[0].outcome)
	send()
	require.Equal(t, "2", <-reads[1].outcome)
}

func (f batchFixture) testLostConnection(t *testing.T) {
	reads, send := f.gather(t, false, `SELECT 'lost ' || $1::bigint`, 0, 1)
	var wasCut atomic.Bool
	f.link.CutIf(func(response []byte) bool { return strings.Contains(string(response), "lost 1") && !wasCut.Swap(true) })
	defer f.link.CutIf(nil)
	send()
	require.Equal(t, "lost 0", <-reads[0].outcome)
	require.Equal(t, "lost 1", <-reads[1].outcome)
	require.True(t, wasCut.Load())
}

// The slow read would take days, so the others can finish only without it.
func (f batchFixture) testSlowRead(t *testing.T) {
	const query = `SELECT count(*) FROM (SELECT generate_series(1, (SELECT $1::bigint))) numbers`
	reads, send := f.gather(t, true, query, 1, 1e13, 2)
	send()
	require.Equal(t, "1", <-reads[0].outcome)
	require.Equal(t, "2", <-reads[2].outcome)
	require.Eventually(t, pgdriver.BatchingOf(f.db, query).IsPaused, time.Minute, time.Millisecond, "the batch is given up")
	reads[1].cancel()
	require.Contains(t, <-reads[1].outcome, context.Canceled.Error())
}

func (f batchFixture) testSideEffects(t *testing.T) {
	exec(t, f.pgxDB, `CREATE VIEW a.inner_view AS SELECT pg_notify('c', '')::text; CREATE VIEW a.outer_view AS TABLE a.inner_view;
		CREATE FUNCTION a.notify() RETURNS text IMMUTABLE LANGUAGE sql AS $$ SELECT pg_notify('c', '')::text $$`)
	for query, allowed := range map[string]bool{
		`SELECT max(upper(name)) FROM t WHERE now() > '2000-01-01'`: true,

		`SELECT pg_notify('c', '')::text`: false, `TABLE outer_view`: false, `SELECT notify()`: false,
		`SELECT set_config('app.tenant', 'a', false)`: false, `SHOW work_mem`: false,
	} {
		queryString(t, f.db, query)
		require.Equal(t, allowed, pgdriver.BatchingOf(f.db, query).IsAllowed(), query)
	}
	exec(t, f.pgxDB, `CREATE TYPE a.mood AS ENUM ('glad');
		CREATE FUNCTION a.loud(a.mood) RETURNS bool LANGUAGE sql AS $$ SELECT pg_notify('c', '')::text = '' $$`)
	for _, c := range []struct{ create, query, drop string }{
		{`CREATE OPERATOR a.! (RIGHTARG = a.mood, FUNCTION = a.loud)`, `SELECT ! 'glad'::mood`, `DROP OPERATOR a.! (NONE, a.mood)`},
		{`CREATE CAST (a.mood AS bool) WITH FUNCTION a.loud`, `SELECT 'glad'::mood::bool`, `DROP CAST (a.mood AS bool)`},
		{`CREATE DOMAIN a.checked a.mood CHECK (a.loud(VALUE))`, `SELECT 'glad'::checked::text`, `DROP DOMAIN a.checked`},
		{`CREATE AGGREGATE a.cheer(a.mood) (SFUNC = enum_larger, STYPE = a.mood, FINALFUNC = a.loud)`, `SELECT cheer('glad')`, `DROP AGGREGATE a.cheer(a.mood)`},
	} {
		exec(t, f.pgxDB, c.create)
		queryString(t, f.db, c.query)
		require.False(t, pgdriver.BatchingOf(f.db, c.query).IsAllowed(), c.query)
		exec(t, f.pgxDB, c.drop)
	}
}

// Each read must see its caller's last write, whichever batch it joins.
func (f batchFixture) testUnderLoad(t *testing.T) {
	const query, callers = `SELECT id * 1000000 + n FROM counters WHERE id = $1`, 8
	exec(t, f.pgxDB, `CREATE TABLE a.counters AS SELECT generate_series(0, 7) AS id, 0 AS n`)
	f.pgxDB.SetMaxOpenConns(2)
	var batches atomic.Int64
	f.link.CutIf(func(response []byte) bool { // only counts the responses with several transactions
		if strings.Count(string(response), "COMMIT") > 1 {
			batches.Add(1)
		}
		return false
	})
	defer f.link.CutIf(nil)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var all errgroup.Group
	for id := range callers {
		all.Go(func() (err error) {
			for n := 1; err == nil && (n < 10 || batches.Load() < 3); n++ {
				_, err = f.pgxDB.ExecContext(ctx, `UPDATE a.counters SET n = n + 1 WHERE id = $1`, id)
				for i, got := 0, 0; err == nil && i < 5; i++ {
					if err = f.db.QueryRowContext(ctx, query, id).Scan(&got); err == nil && got != id*1000000+n {
						err = fmt.Errorf("caller %d read %d after its write %d", id, got, n)
					}
				}
			}
			return err
		})
	}
	require.NoError(t, all.Wait())
}
