package pgdriver_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/writeflag"
	"holon/transport/runtime/testkit/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// database is a new database with the schemas a and b. Each has a table t, whose only row holds the schema's name.
type database struct {
	postgres.Config
	// pgxDB uses pgx's own driver, with the same address.
	pgxDB *sql.DB
}

func newDatabase(t *testing.T, address string, connections int) database {
	t.Helper()
	config, err := postgres.Parse(address)
	require.NoError(t, err)
	plain, err := sql.Open("pgx", address+"?default_query_exec_mode=exec")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, plain.Close()) })
	exec(t, plain, `CREATE SCHEMA a; CREATE TABLE a.t AS SELECT 'a' AS name; CREATE SCHEMA b; CREATE TABLE b.t AS SELECT 'b' AS name`)
	return database{config.WithConnections(connections), plain}
}

func (d database) open(t *testing.T, r postgres.SessionOptions) *sql.DB {
	t.Helper()
	db := d.Open(r, 8)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

// directAndPooled runs a test twice: with one direct connection, and behind a pooler whose clients all share one server session.
func directAndPooled(t *testing.T, test func(*testing.T, database)) {
	t.Helper()
	testenv.Slow(t)
	t.Parallel()
	t.Run("direct", func(t *testing.T) {
		t.Parallel()
		test(t, newDatabase(t, postgrestest.Database(t), 1))
	})
	t.Run("pooler", func(t *testing.T) {
		t.Parallel()
		test(t, newDatabase(t, postgrestest.Pooler(t, postgrestest.Database(t), "transaction", "default_pool_size = 1"), 1))
	})
}

func exec(t *testing.T, db *sql.DB, text string) {
	t.Helper()
	_, err := db.ExecContext(t.Context(), text)
	require.NoError(t, err)
}

func queryString(t *testing.T, db *sql.DB, text string) (result string) {
	t.Helper()
	require.NoError(t, db.QueryRowContext(t.Context(), text).Scan(&result))
	return result
}

// TestValues checks that values and column types equal those of pgx's own driver.
func TestValues(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	ours := newDatabase(t, address, 1).open(t, postgres.SessionOptions{Shared: true})
	theirs, err := sql.Open("pgx", address)
	require.NoError(t, err)
	defer func() { require.NoError(t, theirs.Close()) }()
	at := time.Date(2026, 1, 2, 3, 4, 5, 6000, time.UTC)
	for kind, values := range map[string][]any{
		"bool": {true}, "bytea": {[]byte{}, []byte{0, 255}, []byte(nil)}, "int2": {-7}, "int4": {"12"}, "int8": {int64(-1) << 62, sql.NullInt64{}},
		"float4": {1.5}, "float8": {0.1}, "numeric": {"1.10", 3}, "text": {"", "É"}, "varchar(3)": {"abc"}, "date": {at, "infinity"},
		"timestamp": {at}, "timestamptz": {at, &at}, "interval": {time.Hour}, "json": {json.RawMessage(`{"a": 1}`)}, "jsonb": {`[1]`},
		"uuid": {"0198c0de-0000-7000-8000-000000000000"}, "text[]": {[]string{"a", "b c"}}, "int8[]": {[]int64{}}, "oid": {7},
		"numeric(7, 2)": {1}, "timestamp(3)": {at},
	} {
		for _, value := range append(values, nil) {
			var got [2][]any
			for i, db := range []*sql.DB{theirs, ours} {
				rows, err := db.QueryContext(t.Context(), "SELECT $1::"+kind, value)
				require.NoError(t, err, kind)
				types, err := rows.ColumnTypes()
				require.NoError(t, err)
				var read any
				require.True(t, rows.Next())
				require.NoError(t, rows.Scan(&read))
				require.NoError(t, rows.Err())
				require.NoError(t, rows.Close())
				got[i] = []any{read, *types[0]}
			}
			require.Equal(t, got[0], got[1], "%s %v", kind, value)
		}
	}
}

// TestSessionConfigsShareAConnection checks that each statement gets its session's schema and isolation level, whatever ran on the connection
// before.
func TestSessionConfigsShareAConnection(t *testing.T) {
	directAndPooled(t, func(t *testing.T, d database) {
		const selectState = `SELECT concat_ws(' ', name, current_setting('transaction_isolation'), current_setting('transaction_read_only')) FROM t`
		roles := map[string]*sql.DB{
			"a serializable on":    d.open(t, postgres.SessionOptions{Shared: true, Schema: "a", Reads: true}),
			"b serializable off":   d.open(t, postgres.SessionOptions{Shared: true, Schema: "b"}),
			"a read committed off": d.open(t, postgres.SessionOptions{Shared: true, Schema: "a", Loose: true}),
		}
		before := []func(*sql.DB){
			func(*sql.DB) {},
			func(db *sql.DB) {
				require.Error(t, db.QueryRowContext(t.Context(), "SELECT 1 / count(*) FROM t WHERE false").Err())
			},
			func(db *sql.DB) {
				tx, err := db.BeginTx(t.Context(), nil)
				require.NoError(t, err)
				_, err = tx.ExecContext(t.Context(), "SELECT FROM t")
				require.NoError(t, err)
				require.NoError(t, tx.Rollback())
			},
		}
		for _, do := range before {
			for _, first := range roles {
				for want, second := range roles {
					do(first)
					require.Equal(t, want, queryString(t, second, selectState))
				}
			}
		}
		_, err := roles["a serializable on"].ExecContext(t.Context(), "DELETE FROM t")
		require.ErrorContains(t, err, "read-only")
		require.Equal(t, `"$user", public 0`, queryString(t, d.pgxDB, `SELECT current_setting('search_path') || ' ' || current_setting('lock_timeout')`))
	})
}

// TestStatementOutsideOfATransaction checks that such a statement gets its schema, and that the schema does not leak to another client
// of a pooler, even after an error.
func TestStatementOutsideOfATransaction(t *testing.T) {
	directAndPooled(t, func(t *testing.T, d database) {
		db := d.open(t, postgres.SessionOptions{Schema: "b", Loose: true, Patient: true})
		exec(t, db, "CREATE INDEX CONCURRENTLY by_name ON t (name)")
		require.Equal(t, "b", queryString(t, d.pgxDB, "SELECT schemaname::text FROM pg_indexes WHERE indexname = 'by_name'"))
		_, err := db.ExecContext(t.Context(), "CREATE INDEX CONCURRENTLY by_name ON t (name)")
		require.ErrorContains(t, err, "already exists")
		require.Equal(t, `"$user", public`, queryString(t, d.pgxDB, "SHOW search_path"))

		exec(t, db, "DO $$ BEGIN INSERT INTO t VALUES ('c'); COMMIT; INSERT INTO t VALUES ('d'); END $$")
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		for _, text := range []string{"BEGIN", "DELETE FROM t", "ROLLBACK"} {
			_, err := conn.ExecContext(t.Context(), text)
			require.NoError(t, err)
		}
		require.NoError(t, conn.Close())
		require.Equal(t, "bcd", queryString(t, db, "SELECT string_agg(name, '' ORDER BY name) FROM t"))
	})
}

// TestStatementsSurviveTypeChanges checks that a changed column type causes at most one retryable error.
func TestStatementsSurviveTypeChanges(t *testing.T) {
	directAndPooled(t, func(t *testing.T, d database) {
		db := d.open(t, postgres.SessionOptions{Shared: true, Schema: "a", Reads: true})
		const id = "0198c0de-0000-7000-8000-000000000000"
		exec(t, d.pgxDB, "UPDATE a.t SET name = '"+id+"'")
		read := func() (name string, err error) {
			err = db.QueryRowContext(t.Context(), "SELECT name FROM t WHERE name = $1", id).Scan(&name)
			return name, err
		}
		for _, kind := range []string{"text", "varchar(40)", "uuid USING name::uuid"} {
			exec(t, d.pgxDB, "ALTER TABLE a.t ALTER name TYPE "+kind)
			name, err := read()
			if postgres.KindOf(err) == postgres.Conflict {
				name, err = read()
			}
			require.NoError(t, err, kind)
			require.Equal(t, id, name)
		}
		exec(t, d.pgxDB, "DROP TABLE a.t")
		_, _ = read()
		_, err := read()
		require.ErrorContains(t, err, "does not exist")
		require.Equal(t, postgres.Other, postgres.KindOf(err))
	})
}

// TestLargeResult checks that a large result is streamed, and stays complete if its transaction runs another statement meanwhile.
func TestLargeResult(t *testing.T) {
	directAndPooled(t, func(t *testing.T, d database) {
		db := d.open(t, postgres.SessionOptions{Shared: true, Schema: "a"})
		const large = "SELECT 5000 / (5001 - n), repeat('x', 1000) FROM generate_series(1, $1::int) AS n"
		count := func(rows *sql.Rows, each func(n int)) (n int) {
			for ; rows.Next(); n++ {
				each(n)
			}
			return n
		}
		rows, err := db.QueryContext(t.Context(), large, 5001)
		require.NoError(t, err, "the error is in a later piece")
		require.Equal(t, 5000, count(rows, func(int) {}))
		require.ErrorContains(t, rows.Err(), "division by zero")

		tx, err := db.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		rows, err = tx.QueryContext(t.Context(), large, 5000)
		require.NoError(t, err)
		require.Equal(t, 5000, count(rows, func(n int) {
			if n == 2000 {
				_, err := tx.ExecContext(t.Context(), "UPDATE t SET name = 'changed'")
				require.NoError(t, err)
			}
		}))
		require.NoError(t, rows.Err())
		require.NoError(t, tx.Commit())

		rows, err = db.QueryContext(t.Context(), large, 5000)
		require.NoError(t, err)
		require.NoError(t, rows.Err())
		require.NoError(t, rows.Close(), "which gives the one connection back")
		require.Equal(t, "changed", queryString(t, db, "SELECT name FROM t"))
	})
}

// TestWritesLeaveAConnection checks that writes wait for each other instead of taking the last connection from reads.
func TestWritesLeaveAConnection(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	d := newDatabase(t, postgrestest.Database(t), 2)
	writes, reads := d.open(t, postgres.SessionOptions{Shared: true, Schema: "a"}), d.open(t, postgres.SessionOptions{Shared: true, Schema: "b", Reads: true})
	tx, err := writes.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = tx.ExecContext(t.Context(), "DELETE FROM t")
	require.NoError(t, err)
	soon, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, writes.PingContext(soon), context.DeadlineExceeded)
	require.Equal(t, "b", queryString(t, reads, "SELECT name FROM t"))
	require.NoError(t, tx.Commit())
	require.Equal(t, "0", queryString(t, writes, "SELECT count(*) FROM t"))
}

// TestFullServer checks that statements wait for the pool's existing connections when the server accepts no more.
func TestFullServer(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address, err := url.Parse(postgrestest.Start(t).Database(t))
	require.NoError(t, err)
	exec(t, newDatabase(t, address.String(), 1).pgxDB, "CREATE ROLE few LOGIN CONNECTION LIMIT 2")
	address.User = url.User("few")
	config, err := postgres.Parse(address.String())
	require.NoError(t, err)
	db := database{Config: config.WithConnections(8)}.open(t, postgres.SessionOptions{Shared: true, Reads: true})
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for range 10 {
				_, err := db.ExecContext(t.Context(), "SELECT pg_sleep(0.005)")
				require.NoError(t, err)
			}
		})
	}
	all.Wait()
}

// TestManyStatements checks that the number of prepared statements on the server is bounded, without a new connection.
func TestManyStatements(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	db := newDatabase(t, postgrestest.Database(t), 1).open(t, postgres.SessionOptions{Shared: true, Loose: true})
	backend := queryString(t, db, "SELECT pg_backend_pid()")
	for n := range 2100 {
		exec(t, db, "SELECT"+strings.Repeat(" ", n))
	}
	require.Equal(t, "true", queryString(t, db, "SELECT count(*) < 100 FROM pg_prepared_statements"))
	require.Equal(t, backend, queryString(t, db, "SELECT pg_backend_pid()"))
}

// TestLivenessSettingsAtStartup checks that every connection after the first sends the settings at startup, because a node may vanish
// before its first statement.
func TestLivenessSettingsAtStartup(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	db := newDatabase(t, postgrestest.Start(t).Database(t), 2).open(t, postgres.SessionOptions{Shared: true, Loose: true})
	for _, want := range []string{"45000 0", "45000 45000"} {
		tx, err := db.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		t.Cleanup(func() { _ = tx.Rollback() }) // the end of the test's context may have rolled it back already
		var got string
		require.NoError(t, tx.QueryRowContext(t.Context(), "SELECT setting || ' ' || reset_val FROM pg_settings WHERE name = 'idle_session_timeout'").Scan(&got))
		require.Equal(t, want, got)
	}
}

// Behind a pooler, a statement that occurs several times in a round trip is prepared once. It does not stay on the server session, even
// if the round trip fails.
func TestRepeatedStatementsBehindAPooler(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	d := newDatabase(t, postgrestest.Pooler(t, postgrestest.Database(t), "transaction", "default_pool_size = 1"), 1)
	conn, err := d.open(t, postgres.SessionOptions{Shared: true, Schema: "a"}).Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	// insert stores, for each divisor, how often the prepared statement has run.
	insert := func(divisors ...int) error {
		return pgdriver.WithSession(conn, func(s *pgdriver.Session) error {
			defer s.End()
			s.Begin(pgdriver.TxOptions{MayDelay: true})
			for _, divisor := range divisors {
				_, err := s.Exec(writeflag.MayRunLate.Set(t.Context()), `INSERT INTO t SELECT (generic_plans + custom_plans) / $1 FROM pg_prepared_statements
					WHERE statement LIKE 'INSERT%'`, []any{divisor})
				require.NoError(t, err)
			}
			_, err := s.Commit(t.Context(), nil, false)
			require.NoError(t, s.Rollback(t.Context()))
			return err
		})
	}
	const selectLeftovers = `SELECT count(*) FROM pg_prepared_statements WHERE name LIKE 'holon%'`
	require.ErrorContains(t, insert(1, 0, 1), "division by zero")
	require.Equal(t, "0", queryString(t, d.pgxDB, selectLeftovers))
	exec(t, d.pgxDB, "DEALLOCATE ALL") // a pooler may keep its own copy
	require.NoError(t, insert(1, 1, 1))
	require.Equal(t, "0", queryString(t, d.pgxDB, selectLeftovers))
	require.Equal(t, "1 2 3 a", queryString(t, d.pgxDB, `SELECT string_agg(name, ' ' ORDER BY name) FROM a.t`))
}

func TestStatementReplacesTheEarlierOneOfItsSeries(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	db := newDatabase(t, postgrestest.Database(t), 1).open(t, postgres.SessionOptions{Shared: true, Loose: true})
	for _, name := range []string{"a1", "b1", "a2", "a1", "a3", "a3"} {
		require.Equal(t, name, queryString(t, db, pgdriver.SeriesPrefix+name[:1]+"\nSELECT '"+name+"'"))
	}
	require.Equal(t, "'a3'2 'b1'1", queryString(t, db, `SELECT string_agg(right(statement, 4) || generic_plans, ' ' ORDER BY statement)
		FROM pg_prepared_statements WHERE statement LIKE '--%'`))
}
