package pg_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/storage"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// postgresFixture is a store on PostgreSQL with its event log, and the application's own pool.
type postgresFixture struct {
	storagetest.SQLFixture
	events *model.Ports
	plain  *sql.DB
}

func openPostgresFixture(t *testing.T, p moduledb.Params, plain *sql.DB, level sql.IsolationLevel) postgresFixture {
	t.Helper()
	s := storagetest.NewStore(t, p)
	h := postgresFixture{storagetest.SQLFixture{Store: s, SQL: moduledb.SQL(s.DB)}, eventlog.New(s.DB).Ports(), plain}
	require.NoError(t, errors.Join(s.SetIsolation(level), s.Open(t.Context())))
	t.Cleanup(func() { require.NoError(t, s.Close(context.WithoutCancel(t.Context()))) })
	return h
}

// TestUsualPostgres checks features of PostgreSQL that applications rely on. The cases share a store.
func TestUsualPostgres(t *testing.T) {
	t.Parallel()
	storagetest.DirectAndBehindPooler(t, func(t *testing.T, p moduledb.Params, plain *sql.DB) {
		h := openPostgresFixture(t, p, plain, sql.LevelDefault)
		for name, test := range map[string]func(*testing.T, postgresFixture){
			"locks": postgresLocks, "queue": postgresQueue, "own transactions": postgresOwnTransactions, "hidden session state": postgresHiddenSessionState,
			"functions that write": postgresWritingFunctions, "handled errors": postgresHandledErrors, "roles": postgresRoles,
			"read-only": postgresReadOnly, "session state": postgresSessionState, "plans": postgresPlans, "commands": postgresCommands,
			"large results": postgresLargeResults, "handlers": postgresHandlers, "a schema for each tenant": postgresTenantSchemas,
		} {
			t.Run(name, func(t *testing.T) {
				defer h.Take(t)
				test(t, h)
			})
		}
	})
}

// postgresLocks waits for a lock of the application's own pool, and must then see what that pool has written.
func postgresLocks(t *testing.T, h postgresFixture) {
	ctx := t.Context()
	require.NoError(t, storagetest.AddNote(ctx, h.SQL, "room"))
	for lock, level := range map[string]sql.IsolationLevel{
		`SELECT FROM "order".notes FOR UPDATE`: sql.LevelReadCommitted, `SELECT pg_advisory_xact_lock(1)`: sql.LevelReadCommitted,
		`LOCK TABLE "order".notes`: sql.LevelReadCommitted, `LOCK TABLE "order".tags`: sql.LevelDefault,
	} {
		theirs, err := h.plain.BeginTx(ctx, nil)
		require.NoError(t, err)
		require.NoError(t, storagetest.TryAll(ctx, theirs, lock, `INSERT INTO "order".tags VALUES ('room', 'booked')`))
		var committing sync.WaitGroup
		committing.Go(func() {
			require.Eventually(t, func() bool {
				return storagetest.ValueOf(t, ctx, h.plain, `SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`) != "0"
			}, time.Minute, time.Millisecond)
			require.NoError(t, theirs.Commit())
		})
		ours, err := h.SQL.BeginTx(ctx, &sql.TxOptions{Isolation: level})
		require.NoError(t, err)
		storagetest.MustExec(t, ctx, ours, lock)
		require.Equal(t, "1", storagetest.ValueOf(t, ctx, ours, `SELECT count(*) FROM tags`), lock)
		require.NoError(t, errors.Join(storagetest.TryAll(ctx, ours, `DELETE FROM tags`), ours.Commit()))
		committing.Wait()
	}
}

// postgresQueue takes jobs from a queue and counts them in one row. At READ COMMITTED, nothing fails or runs again.
func postgresQueue(t *testing.T, h postgresFixture) {
	storagetest.MustExec(t, t.Context(), h.SQL, `CREATE TABLE worked AS SELECT 0 AS n; INSERT INTO notes SELECT generate_series(1, 64), ''`)
	work := []string{`DELETE FROM notes WHERE id = (SELECT id FROM notes FOR UPDATE SKIP LOCKED LIMIT 1) RETURNING id`, `UPDATE worked SET n = n + 1`}
	before := h.Stats().Server.Retries
	storagetest.WithCallers(2, func(int) {
		require.NoError(t, storage.TransactAt(t.Context(), h.SQL, sql.LevelReadCommitted, func(ctx context.Context) error { return storagetest.TryAll(ctx, h.SQL, work...) }))
		tx, err := h.SQL.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelReadCommitted})
		require.NoError(t, err)
		require.NoError(t, errors.Join(storagetest.TryAll(t.Context(), tx, work...), tx.Commit()))
	})
	require.Equal(t, before, h.Stats().Server.Retries)
	require.Empty(t, h.Take(t))
}

// transactionsOf runs a statement 48 times with ExecOne, and returns how many transactions have written the rows of a table.
func (h postgresFixture) transactionsOf(t *testing.T, table, text string) string {
	storagetest.WithCallers(3, func(i int) { require.NoError(t, h.ExecOne(t.Context(), text, i)) })
	defer storagetest.MustExec(t, t.Context(), h.SQL, `DELETE FROM `+table)
	return storagetest.ValueOf(t, t.Context(), h.SQL, `SELECT count(DISTINCT xmin::text) FROM `+table)
}

func postgresOwnTransactions(t *testing.T, h postgresFixture) {
	storagetest.MustExec(t, t.Context(), h.SQL, `CREATE TABLE plain (id int)`)
	require.Equal(t, "48", h.transactionsOf(t, "plain", `INSERT INTO plain VALUES ($1)`))
}

// postgresHiddenSessionState tries each way in which a write can reach a function that changes its session.
func postgresHiddenSessionState(t *testing.T, h postgresFixture) {
	storagetest.MustExec(t, t.Context(), h.SQL, `CREATE FUNCTION leak() RETURNS text LANGUAGE plpgsql AS $$ BEGIN IF true THEN SET app.tenant = 5; END IF; RETURN ''; END $$;
		CREATE FUNCTION dynamic() RETURNS int LANGUAGE plpgsql AS $$ BEGIN EXECUTE 'SELECT le' || 'ak()'; RETURN 1; END $$;
		CREATE SCHEMA audit; CREATE TABLE audit.history (id int, note text DEFAULT leak());
		CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql SET search_path = audit AS 'BEGIN INSERT INTO history VALUES (1); RETURN NULL; END';
		CREATE VIEW seen AS TABLE audit.history; CREATE VIEW seen_again AS TABLE seen;
		CREATE DOMAIN remark AS text DEFAULT leak(); CREATE TABLE by_domain (id int, note remark);
		CREATE TABLE checked (id int CHECK (dynamic() > 0));
		CREATE TABLE ruled (id int); CREATE RULE also AS ON INSERT TO ruled DO INSERT INTO seen VALUES (1);
		CREATE TABLE "Whole" (id int) PARTITION BY LIST (id); CREATE TABLE piece PARTITION OF "Whole" DEFAULT;
		CREATE TRIGGER keep AFTER INSERT ON piece FOR EACH ROW EXECUTE FUNCTION keep();
		CREATE TABLE parents (id int PRIMARY KEY); CREATE TABLE children (id int PRIMARY KEY REFERENCES parents ON DELETE CASCADE);
		CREATE TRIGGER keep AFTER DELETE ON children FOR EACH ROW EXECUTE FUNCTION keep();
		INSERT INTO parents VALUES (1); INSERT INTO children TABLE parents`)
	for _, text := range []string{
		`INSERT INTO audit.history VALUES (1)`, `INSERT INTO seen_again VALUES (1)`, `INSERT INTO by_domain VALUES (1)`, `INSERT INTO checked VALUES (1)`,
		`INSERT INTO ruled VALUES (1)`, `INSERT INTO "order"."Whole" VALUES (1)`, `DELETE FROM parents`,
	} {
		require.NoError(t, h.Transact(t, func(ctx context.Context) error {
			storagetest.MustExec(t, ctx, h.SQL, text)
			require.Equal(t, "5", storagetest.ValueOf(t, ctx, h.SQL, leftovers), text)
			return nil
		}))
		storagetest.WithCallers(1, func(int) { require.Empty(t, storagetest.ValueOf(t, t.Context(), h.SQL, leftovers), text) })
	}
}

func postgresWritingFunctions(t *testing.T, h postgresFixture) {
	storagetest.MustExec(t, t.Context(), h.SQL, `CREATE FUNCTION try_add(text) RETURNS bool LANGUAGE plpgsql AS
		$$ BEGIN INSERT INTO notes VALUES ($1, ''); RETURN true; EXCEPTION WHEN OTHERS THEN RETURN false; END $$`)
	storagetest.WithCallers(1, func(i int) {
		require.Equal(t, "true", storagetest.ValueOf(t, t.Context(), h.SQL, `SELECT try_add($1)`, fmt.Sprint(i)))
	})
	storagetest.MustExec(t, t.Context(), h.SQL, `SELECT * FROM "order".try_add(';')`)
	storagetest.MustExec(t, t.Context(), h.SQL, `SELECT try_add('without rows')`)
	storagetest.MustExec(t, t.Context(), h.SQL, `CREATE FUNCTION outer_add() RETURNS bool RETURN try_add('nested'); CREATE VIEW adding AS SELECT outer_add();
		CREATE FUNCTION only_reads() RETURNS text RETURN current_setting('transaction_read_only')`)
	require.Equal(t, "true", storagetest.ValueOf(t, t.Context(), h.SQL, `TABLE adding`))
	require.Equal(t, "on", storagetest.ValueOf(t, t.Context(), h.SQL, `SELECT only_reads()`), "it needs no writable server")
	storagetest.MustExec(t, t.Context(), h.SQL, `DO $$ BEGIN CREATE TEMP TABLE notes (id text, body text); DELETE FROM notes; END $$`)
	require.Len(t, h.Take(t), 19)
}

func postgresHandledErrors(t *testing.T, h postgresFixture) {
	require.NoError(t, storagetest.AddNote(t.Context(), h.SQL, "a"))
	holder := h.Begin(t, t.Context())
	defer holder.Rollback()
	storagetest.MustExec(t, t.Context(), holder, `SELECT FROM notes FOR UPDATE`)
	for text, code := range map[string]string{
		`SELECT FROM notes FOR UPDATE NOWAIT`: "55P03", `SET LOCAL statement_timeout = 20; SELECT pg_sleep(9)`: "57014",
		`SET LOCAL ROLE pg_monitor; DELETE FROM "order".notes`: "42501", `SET TRANSACTION READ ONLY; DELETE FROM notes`: "25006",
	} {
		require.Equal(t, storagetest.ErrOwn, h.Transact(t, func(ctx context.Context) error {
			require.ErrorContains(t, storagetest.TryAll(ctx, h.SQL, text), code)
			return storagetest.ErrOwn
		}), text)
	}
}

// postgresRoles reads, publishes and sets a timer with a role and a search path that cannot reach holon's tables.
func postgresRoles(t *testing.T, h postgresFixture) {
	role := "app_" + strings.ToLower(rand.Text())
	storagetest.MustExec(t, t.Context(), h.SQL, fmt.Sprintf(`CREATE ROLE %[1]s; CREATE SCHEMA acme AUTHORIZATION %[1]s;
		GRANT USAGE ON SCHEMA "order" TO %[1]s; GRANT ALL ON notes TO %[1]s; ALTER TABLE notes ENABLE ROW LEVEL SECURITY; CREATE POLICY all_rows ON notes USING (true);
		SET LOCAL ROLE %[1]s; SET LOCAL search_path = acme; CREATE TABLE events (author text);
		CREATE FUNCTION sign() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN UPDATE events SET author = current_user; RETURN NULL; END';
		CREATE CONSTRAINT TRIGGER sign AFTER INSERT ON events INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION sign()`, role))
	defer storagetest.MustExec(t, t.Context(), h.SQL, `ALTER TABLE notes DISABLE ROW LEVEL SECURITY`)
	asTenant := func(fn func(context.Context) error) error {
		return h.Transact(t, func(ctx context.Context) error {
			return cmp.Or(storagetest.TryAll(ctx, h.SQL, `SET LOCAL ROLE `+role, `SET LOCAL search_path = acme`), fn(ctx))
		})
	}
	require.NoError(t, asTenant(func(ctx context.Context) error {
		return errors.Join(h.events.Timers.SetTimer(ctx, model.Timer{Topic: "t", Key: "k", Due: time.Now(), Data: []byte{1}}, func() {}),
			h.events.Log.Append(ctx, &model.Event{Topic: "t", Key: "k"}, []string{"s"}, func([]model.Delivery) {}),
			storagetest.TryAll(ctx, h.SQL, `INSERT INTO events VALUES ('')`, `CREATE TEMP TABLE deliveries ()`))
	}))
	require.NoError(t, asTenant(func(ctx context.Context) error {
		require.Equal(t, role, storagetest.ValueOf(t, ctx, h.SQL, `SELECT author FROM events`), "a deferred trigger has the caller's settings")
		storagetest.MustExec(t, ctx, h.SQL, `RESET search_path`)
		require.Equal(t, "order", storagetest.ValueOf(t, ctx, h.SQL, `SELECT current_schema()`))
		return nil
	}))
	require.Equal(t, "1", storagetest.ValueOf(t, t.Context(), h.SQL, `SELECT count(*) FROM events, timers`))
	require.Equal(t, "notes(id)", storage.UniqueKey(asTenant(func(ctx context.Context) error {
		return storagetest.TryAll(ctx, h.SQL, `INSERT INTO "order".notes VALUES ('a', ''), ('a', '')`)
	})))
}

// postgresTenantSchemas runs one text on tables whose column types differ, which must not make a function run again.
func postgresTenantSchemas(t *testing.T, h postgresFixture) {
	for _, tenant := range []string{"t0", "t1"} {
		storagetest.MustExec(t, t.Context(), h.SQL, fmt.Sprintf(`CREATE SCHEMA %[1]s; CREATE TYPE %[1]s.mood AS ENUM ('ok'); CREATE TABLE %[1]s.moods (m %[1]s.mood)`, tenant))
	}
	before := h.Stats().Server.Retries
	storagetest.WithCallers(2, func(i int) {
		require.NoError(t, h.Transact(t, func(ctx context.Context) error {
			storagetest.MustExec(t, ctx, h.SQL, fmt.Sprint(`SET LOCAL search_path = t`, i%2))
			return h.ExecOne(ctx, `INSERT INTO moods VALUES ($1)`, "ok")
		}))
	})
	require.Equal(t, before, h.Stats().Server.Retries)
	require.Equal(t, "16", storagetest.ValueOf(t, t.Context(), h.SQL, `SELECT count(*) FROM t1.moods`))
}

func postgresReadOnly(t *testing.T, h postgresFixture) {
	require.NoError(t, h.Transact(t, func(ctx context.Context) error {
		storagetest.MustExec(t, ctx, h.SQL, `SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY`)
		require.Equal(t, "repeatable read", storagetest.ValueOf(t, ctx, h.SQL, `SHOW transaction_isolation`))
		return nil
	}))
	readOnly := func(ctx context.Context) error {
		tx, err := h.SQL.BeginTx(ctx, &sql.TxOptions{ReadOnly: true})
		require.NoError(t, err)
		require.NoError(t, storagetest.TryAll(ctx, tx, `SET LOCAL app.tenant = 7`, `DECLARE page CURSOR FOR SELECT current_setting('app.tenant')`, `SAVEPOINT s`))
		err = storagetest.AddNote(ctx, tx, "refused")
		require.ErrorContains(t, err, "read-only")
		require.NotContains(t, err.Error(), "storage_away")
		storagetest.MustExec(t, ctx, tx, `ROLLBACK TO s`)
		require.Equal(t, "7", storagetest.ValueOf(t, ctx, tx, `FETCH page`))
		return errors.Join(tx.Commit(), storagetest.TryAll(ctx, h.SQL, `DELETE FROM notes`))
	}
	require.NoError(t, readOnly(t.Context()))
	require.NoError(t, h.Transact(t, readOnly))
}

// leftovers shows the state that a session has beyond holon's settings.
const leftovers = `SELECT concat(current_setting('app.tenant', true), nullif(current_user, session_user), to_regclass('pg_temp.staging'),
	(SELECT min(objid::text) FROM pg_locks WHERE locktype = 'advisory' AND objsubid = 2 AND pid = pg_backend_pid()),
	(SELECT min(name) FROM pg_cursors WHERE is_holdable), (SELECT min(name) FROM pg_prepared_statements WHERE from_sql))`

// sessionChanges each leave something for the query leftovers.
var sessionChanges = []string{
	`SET app.tenant = 1`, `SELECT set_config('app.tenant', '2', false)`, `SET ROLE pg_monitor`, `CREATE TEMP TABLE staging ()`,
	`SELECT pg_advisory_lock_shared(1, 2)`, `DECLARE kept CURSOR WITH HOLD FOR SELECT`, `PREPARE mine AS SELECT`,
}

func postgresSessionState(t *testing.T, h postgresFixture) {
	storagetest.MustExec(t, t.Context(), h.SQL, `CREATE FUNCTION enter() RETURNS text STABLE LANGUAGE sql AS $$ SELECT set_config('app.tenant', '3', false) $$`)
	changes := append([]string{`SELECT enter()`}, sessionChanges...)
	storagetest.WithCallers(3, func(i int) {
		result := []error{nil, nil, storagetest.ErrOwn}[i%3]
		require.Equal(t, result, h.Transact(t, func(ctx context.Context) error {
			require.Empty(t, storagetest.ValueOf(t, ctx, h.SQL, leftovers))
			storagetest.MustExec(t, ctx, h.SQL, changes[i%len(changes)])
			require.NotEmpty(t, storagetest.ValueOf(t, ctx, h.SQL, leftovers))
			return result
		}))
		require.Empty(t, storagetest.ValueOf(t, t.Context(), h.SQL, leftovers))
	})
	storagetest.MustExec(t, t.Context(), h.SQL, `CREATE TABLE twins (id int UNIQUE INITIALLY DEFERRED)`)
	storagetest.WithCallers(1, func(i int) {
		require.True(t, storage.IsUnique(h.Transact(t, func(ctx context.Context) error {
			return storagetest.TryAll(ctx, h.SQL, fmt.Sprintf(`SELECT pg_advisory_lock(-%d)`, i), fmt.Sprintf(`INSERT INTO twins VALUES (%d), (%[1]d)`, i))
		})))
	})
	require.Equal(t, "true", storagetest.ValueOf(t, t.Context(), h.plain, `SELECT bool_and(pg_try_advisory_xact_lock(-n)) FROM generate_series(0, 15) AS n`),
		"a failed commit keeps no lock")
	for _, text := range sessionChanges {
		require.ErrorContains(t, storagetest.TryAll(t.Context(), h.SQL, text), "db.Conn", text)
	}
}

func postgresPlans(t *testing.T, h postgresFixture) {
	ctx := t.Context()
	storagetest.MustExec(t, ctx, h.SQL, `CREATE TABLE sales AS SELECT n % 50 AS customer, n FROM generate_series(1, 20000) AS n; CREATE INDEX ON sales (customer); ANALYZE sales`)
	const report = `EXPLAIN (FORMAT yaml, COSTS off) SELECT customer, sum(n) FROM "order".sales GROUP BY 1`
	want := storagetest.ValueOf(t, ctx, h.plain, report)
	require.Contains(t, want, "Seq Scan")
	require.Equal(t, want, storagetest.ValueOf(t, ctx, h.SQL, report))
	for _, o := range []sql.TxOptions{{}, {ReadOnly: true}, {Isolation: sql.LevelReadCommitted}} {
		tx, err := h.SQL.BeginTx(ctx, &o)
		require.NoError(t, err)
		require.Equal(t, want, storagetest.ValueOf(t, ctx, tx, report))
		require.NoError(t, tx.Commit())
	}

	storagetest.MustExec(t, ctx, h.SQL, `CREATE VIEW all_sales AS TABLE sales; CREATE TABLE shelves AS SELECT generate_series(1, 60) AS id, 0 AS n;
		CREATE UNIQUE INDEX ON shelves (id); ANALYZE shelves`)
	require.Contains(t, storagetest.ValueOf(t, ctx, h.plain, `EXPLAIN SELECT n FROM "order".shelves WHERE id = 1`), "Seq Scan")
	scansTable := func(ctx context.Context, table, text string) bool {
		const count = `SELECT pg_stat_get_xact_numscans($1::regclass)`
		before := storagetest.ValueOf(t, ctx, h.SQL, count, table)
		storagetest.MustExec(t, ctx, h.SQL, text)
		return storagetest.ValueOf(t, ctx, h.SQL, count, table) != before
	}
	const topTen = `SELECT customer, sum(n) FROM all_sales GROUP BY 1 ORDER BY 2 LIMIT 10`
	require.NoError(t, h.Transact(t, func(ctx context.Context) error {
		require.NoError(t, storagetest.TryAll(ctx, h.SQL, `SAVEPOINT first`, `SELECT set_config('app.tenant', '1', true)`))
		require.True(t, scansTable(ctx, "sales", topTen))
		require.False(t, scansTable(ctx, "shelves", `UPDATE shelves SET n = 1 WHERE id = 1`), "a scan would conflict with the writes of all other rows")
		storagetest.MustExec(t, ctx, h.SQL, `ROLLBACK TO first`)
		require.True(t, scansTable(ctx, "sales", topTen+" -- planned anew"))
		storagetest.MustExec(t, ctx, h.SQL, `SET LOCAL enable_seqscan = on`)
		require.True(t, scansTable(ctx, "shelves", `SELECT n FROM shelves WHERE id = 2`), "the caller's own choice")
		return nil
	}))
}

func postgresCommands(t *testing.T, h postgresFixture) {
	require.NoError(t, storagetest.TryAll(t.Context(), h.SQL, `VACUUM notes`, `CREATE INDEX CONCURRENTLY ON tags (tag)`))
	require.ErrorContains(t, storagetest.TryAll(t.Context(), h.SQL, `COPY notes FROM STDIN`), "unnest")
}

// postgresLargeResults gets the rows of a transaction's query before its late error, which shows that they are streamed.
func postgresLargeResults(t *testing.T, h postgresFixture) {
	read := func(last int, between ...string) (n int, err error) {
		err = h.Transact(t, func(ctx context.Context) error {
			rows, err := h.SQL.QueryContext(ctx, `SELECT 1 / (5001 - n), repeat('x', 1000) FROM generate_series(1, $1::int) AS n`, last)
			require.NoError(t, err)
			defer rows.Close()
			require.NoError(t, storagetest.TryAll(ctx, h.SQL, between...))
			for n = 0; rows.Next(); n++ {
			}
			return rows.Err()
		})
		return n, err
	}
	n, err := read(5001)
	require.Equal(t, 5000, n)
	require.ErrorContains(t, err, "division by zero")
	n, err = read(5000, `DELETE FROM notes`)
	require.Equal(t, 5000, n)
	require.NoError(t, err)
}

// postgresHandlers checks that a failed ExecOne rolls back its whole batch of handlers.
func postgresHandlers(t *testing.T, h postgresFixture) {
	batchOf := func(handlers ...func(context.Context) error) (batch []*model.Effect) {
		for _, handle := range handlers {
			batch = append(batch, &model.Effect{Receipt: model.Receipt{Event: rand.Text()}, Context: t.Context(), Pipelined: true, Run: handle})
		}
		return batch
	}
	claim := func(id string) func(context.Context) error {
		return func(ctx context.Context) error { return h.ExecOne(ctx, storagetest.InsertNew, id) }
	}
	batch := batchOf(claim("a"), claim("a"), claim("b"))
	require.Equal(t, storagetest.ErrRefused, h.events.Inbox.HandleBatch(t.Context(), batch))
	require.NoError(t, h.events.Inbox.HandleBatch(t.Context(), batch[1:]))
	require.Len(t, h.Take(t), 2)
}

// At each default level, all of a module's work gets that level, and an event that arrives many times at once takes effect once.
func TestDefaultIsolation(t *testing.T) {
	t.Parallel()
	storagetest.DirectAndBehindPooler(t, func(t *testing.T, p moduledb.Params, plain *sql.DB) {
		const show = `SELECT current_setting('transaction_isolation')`
		for level, want := range map[sql.IsolationLevel]string{
			sql.LevelDefault: "serializable", sql.LevelSnapshot: "repeatable read", sql.LevelReadCommitted: "read committed",
		} {
			h, ctx := openPostgresFixture(t, p, plain, level), t.Context()
			require.Equal(t, want, storagetest.ValueOf(t, ctx, h.SQL, show))
			for o, want := range map[sql.TxOptions]string{{}: want, {ReadOnly: true}: want, {Isolation: sql.LevelSerializable}: "serializable"} {
				tx, err := h.SQL.BeginTx(ctx, &o)
				require.NoError(t, err)
				require.Equal(t, want, storagetest.ValueOf(t, ctx, tx, show))
				require.NoError(t, tx.Commit())
			}
			storagetest.WithCallers(4, func(i int) {
				_, err := h.events.Inbox.HandleOne(ctx, model.Receipt{Event: fmt.Sprint(want, i%4)}, func(ctx context.Context) error {
					return storagetest.TryAll(ctx, h.SQL, `INSERT INTO notes VALUES (gen_random_uuid(), (`+show+`))`)
				})
				require.NoError(t, err)
			})
			require.Equal(t, "4", storagetest.ValueOf(t, ctx, h.SQL, `SELECT count(*) FROM notes WHERE body = $1`, want))
			require.NoError(t, h.Close(ctx))
		}
	})
}

func TestConnIsOneSession(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ctx, server := t.Context(), postgrestest.Start(t)
	open := func(h storagetest.SQLFixture) *sql.Conn {
		conn, err := h.SQL.Conn(ctx)
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	const tryLock = `SELECT pg_try_advisory_lock(100)`
	direct := server.Database(t)
	for _, address := range []string{direct, postgrestest.Pooler(t, direct, "session")} {
		p := storagetest.PostgresParams(t, address)
		p.Server.Writers = 1
		h := storagetest.OpenSQLFixture(t, p)
		storagetest.WithCallers(2, func(i int) {
			conn := open(h)
			defer conn.Close()
			require.Empty(t, storagetest.ValueOf(t, ctx, conn, leftovers))
			require.NoError(t, storagetest.TryAll(ctx, conn, `SELECT pg_advisory_lock(7)`, sessionChanges[i%len(sessionChanges)], fmt.Sprint(`SET app.tenant = `, i)))
			require.NoError(t, storagetest.AddNote(ctx, h.SQL, rand.Text()), "the callers that wait for the lock leave a connection")
			tx, err := conn.BeginTx(ctx, nil)
			require.NoError(t, err)
			require.Equal(t, fmt.Sprint(i), storagetest.ValueOf(t, ctx, tx, `SHOW app.tenant`))
			require.NoError(t, tx.Commit())
		})

		a, b := open(h), open(h)
		require.Equal(t, "true false", storagetest.ValueOf(t, ctx, a, tryLock)+" "+storagetest.ValueOf(t, ctx, b, tryLock))
		require.ErrorContains(t, h.Transact(t, func(ctx context.Context) error { return storagetest.AddNote(ctx, a, "a") }), "cannot join")
		require.NoError(t, h.Transact(t, func(context.Context) error { return storagetest.AddNote(ctx, a, rand.Text()) }), "a Conn needs no free writer")
		const settings = `SELECT concat_ws(' ', current_schema(), current_setting('transaction_isolation'), current_setting('idle_session_timeout'))`
		for _, reset := range []string{`RESET ALL`, `DISCARD ALL`} {
			require.NoError(t, storagetest.TryAll(ctx, b, `SET search_path = public`, `SET default_transaction_isolation = 'read committed'`, `RESET ROLE`))
			require.Equal(t, "public read committed 0", storagetest.ValueOf(t, ctx, b, settings))
			storagetest.MustExec(t, ctx, b, reset)
			require.Equal(t, "order serializable 0", storagetest.ValueOf(t, ctx, b, settings))
		}
		rows, err := a.QueryContext(ctx, storagetest.Large, storagetest.Filler)
		require.NoError(t, err)
		storagetest.MustExec(t, ctx, a, `VACUUM notes`)
		require.NoError(t, errors.Join(rows.Err(), rows.Close()))

		require.Error(t, storagetest.TryAll(ctx, b, `SELECT pg_terminate_backend(pg_backend_pid())`))
		require.Error(t, storagetest.AddNote(ctx, b, "b"), "a lost session is not replaced")
		storagetest.WithCallers(2, func(int) {
			require.NoError(t, storagetest.AddNote(ctx, h.SQL, rand.Text()), "and harms no other write")
		})
		require.NoError(t, h.Close(ctx))
		require.Equal(t, "0", storagetest.AsAdmin(t, direct, `SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'`), "a Conn ends with its module")
	}
	for _, setting := range []string{"server_round_robin = 0", "server_round_robin = 1"} {
		h := storagetest.OpenSQLFixture(t, storagetest.PostgresParams(t, postgrestest.Pooler(t, direct, "transaction", setting)))
		storagetest.WithCallers(2, func(int) { require.ErrorContains(t, storagetest.TryAll(ctx, open(h), tryLock), "pooler") })
	}
}

// The statement outlasts the 20 s for which the node otherwise waits for a response.
func TestLongerStatementTimeout(t *testing.T) {
	testenv.LongProof(t)
	t.Parallel()
	direct := postgrestest.Database(t)
	var all sync.WaitGroup
	for _, address := range []string{direct, postgrestest.Pooler(t, direct, "transaction")} {
		h := storagetest.OpenSQLFixture(t, storagetest.PostgresParams(t, address))
		all.Go(func() {
			require.NoError(t, h.Transact(t, func(ctx context.Context) error {
				return storagetest.TryAll(ctx, h.SQL, `SET LOCAL statement_timeout = '60s'`, `SELECT pg_sleep(23)`)
			}))
		})
	}
	all.Wait()
}

// A schema with the role's name would come first in the search path of the application's own connections.
func TestSchemaHidesNoTables(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	p := storagetest.Params(t.TempDir())
	p.Module, p.Adopt, p.Migrations, p.Server = storagetest.AsAdmin(t, address, `SELECT current_user`), "public", fstest.MapFS{}, storagetest.ServerAt(t, address)
	plain, err := sql.Open("pgx", address+"?default_query_exec_mode=exec")
	require.NoError(t, err)
	defer plain.Close()
	storagetest.MustExec(t, t.Context(), plain, `CREATE TABLE events AS SELECT 'mine' AS whose; CREATE SCHEMA sales`)
	open := func() (*moduledb.DB, error) {
		db, err := moduledb.New(p)
		require.NoError(t, err)
		eventlog.New(db)
		t.Cleanup(func() { require.NoError(t, db.Close(context.WithoutCancel(t.Context()))) })
		return db, db.Open(t.Context())
	}
	_, err = open()
	require.ErrorContains(t, err, "hides the application's tables")
	_, err = postgres.Prepare(t.Context(), p.Server.Database, p.Server.Database, []string{p.Module})
	require.ErrorContains(t, err, "hides the application's tables")
	require.Equal(t, "public", storagetest.ValueOf(t, t.Context(), plain, `SELECT current_schema()`))

	storagetest.MustExec(t, t.Context(), plain, `ALTER ROLE CURRENT_USER IN DATABASE `+storagetest.ValueOf(t, t.Context(), plain, `SELECT current_database()`)+` SET search_path = public`)
	p.Adopt = "sales"
	db, err := open()
	require.NoError(t, err)
	require.Equal(t, "mine", storagetest.ValueOf(t, t.Context(), moduledb.SQL(db), `SELECT whose FROM events`))
}

func TestConnJoinsATransaction(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	h := storagetest.OpenSQLFixture(t, storagetest.PostgresParams(t, postgrestest.Database(t)))
	conn, err := h.SQL.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, storagetest.AddNote(t.Context(), conn, "alone"))
	require.Equal(t, storagetest.ErrOwn, h.Transact(t, func(ctx context.Context) error {
		require.ErrorContains(t, storagetest.TryAll(ctx, conn, `SELECT pg_advisory_lock(1)`), "cannot join", "the lock would end with the transaction")
		return cmp.Or(storagetest.AddNote(ctx, conn, "rolled back"), storagetest.ErrOwn)
	}))
	for range 2 { // as after a conflict
		require.NoError(t, h.Transact(t, func(ctx context.Context) error {
			storagetest.MustExec(t, ctx, conn, `SET app.tenant = 7`)
			require.Equal(t, "7", storagetest.ValueOf(t, t.Context(), conn, leftovers), "the Conn keeps its setting with any context")
			return nil
		}))
	}
	require.ErrorContains(t, storagetest.AddNote(t.Context(), conn, "without its setting"), "has ended")
	require.Len(t, h.Take(t), 1)
}

// More Conns are open than the pool has connections.
func TestManyConns(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := storagetest.PostgresParams(t, postgrestest.Start(t).Database(t))
	p.Server.Database = p.Server.Database.WithConnections(0)
	h := storagetest.OpenSQLFixture(t, p)
	_, limit := p.Server.Database.Connections()
	conns := make([]*sql.Conn, 2*limit)
	for i := range conns {
		var err error
		conns[i], err = h.SQL.Conn(t.Context())
		require.NoError(t, err)
		storagetest.MustExec(t, t.Context(), conns[i], fmt.Sprint(`SET app.tenant = `, i))
	}
	require.NoError(t, storagetest.AddNote(t.Context(), h.SQL, "a"))
	for i, conn := range conns {
		require.Equal(t, fmt.Sprint(i), storagetest.ValueOf(t, t.Context(), conn, leftovers))
		require.NoError(t, conn.Close())
	}
	_, limitAfter := p.Server.Database.Connections()
	require.Equal(t, limit, limitAfter)
}

// A transaction pauses in a result that no buffer of the network holds, for longer than a statement may take.
func TestSlowReaderInATransaction(t *testing.T) {
	t.Parallel()
	storagetest.DirectAndBehindPooler(t, func(t *testing.T, p moduledb.Params, plain *sql.DB) {
		p.Server.Database = p.Server.Database.WithStatementTimeout(6 * time.Second)
		h := storagetest.OpenSQLFixture(t, p)
		require.NoError(t, h.Transact(t, func(ctx context.Context) error {
			rows, err := h.SQL.QueryContext(ctx, `SELECT repeat('x', 100000) FROM generate_series(1, 600)`)
			require.NoError(t, err)
			defer rows.Close()
			storagetest.MustExec(t, ctx, plain, `SELECT pg_sleep(6.5)`)
			count := 0
			for rows.Next() {
				count++
			}
			require.NoError(t, rows.Err())
			require.Equal(t, 600, count)
			return storagetest.AddNote(ctx, h.SQL, "read")
		}))
	})
}

// A bound write cannot be cancelled once its function has begun. So the function must not begin while no connection is free.
func TestBoundWriteWaitsForAConnection(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := storagetest.PostgresParams(t, postgrestest.Database(t))
	p.Server.Database = p.Server.Database.WithConnections(2) // one of them is for writes
	h := storagetest.OpenSQLFixture(t, p)
	holder := h.Begin(t, t.Context())
	defer holder.Rollback()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	err := h.Write(ctx, func(context.Context, *storagetest.Notes) error { return storagetest.ErrOwn })
	require.ErrorIs(t, err, context.DeadlineExceeded)
}
