package pgdriver_test

import (
	"database/sql"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/postgres"
)

// TestTransactionControlStatements checks that a transaction begun by a BEGIN statement has the session's mode, and ends with COMMIT or
// ROLLBACK.
func TestTransactionControlStatements(t *testing.T) {
	directAndPooled(t, func(t *testing.T, d database) {
		run := func(r postgres.SessionOptions, texts ...string) (*sql.Conn, error) {
			conn, err := d.open(t, r).Conn(t.Context())
			require.NoError(t, err)
			t.Cleanup(func() { _ = conn.Close() })
			for _, text := range texts {
				if _, err := conn.ExecContext(t.Context(), text); err != nil {
					require.NoError(t, conn.Close())
					return nil, err
				}
			}
			return conn, nil
		}
		autoCommit := postgres.SessionOptions{Schema: "a"}
		conn, err := run(autoCommit, "BEGIN; DELETE FROM t", "ROLLBACK", "RESET search_path", "VACUUM t", "BEGIN",
			"INSERT INTO t VALUES (current_setting('transaction_isolation'))")
		require.NoError(t, err)
		require.NoError(t, pgdriver.WithSession(conn, func(s *pgdriver.Session) error {
			defer s.End()
			_, err := s.Commit(t.Context(), nil, false)
			return err
		}))
		require.Equal(t, "a serializable", queryString(t, d.pgxDB, "SELECT string_agg(name, ' ' ORDER BY name) FROM a.t"))

		_, err = run(postgres.SessionOptions{Schema: "a", Reads: true}, "BEGIN", "DELETE FROM t")
		require.ErrorContains(t, err, "read-only")
		_, err = run(postgres.SessionOptions{Schema: "a", Reads: true, Loose: true, Shared: true}, "WITH gone AS (DELETE FROM t) SELECT")
		require.ErrorContains(t, err, "read-only")

		if _, err = run(autoCommit, "BEGIN; CREATE TABLE one (); COMMIT; CREATE TABLE two ()"); err != nil {
			require.ErrorContains(t, err, "behind a pooler")
		}
		require.Equal(t, "0", queryString(t, d.pgxDB, "SELECT count(*) FROM pg_tables WHERE schemaname = 'public'"))
	})
}

// TestSessionStateDoesNotLeakBetweenModules checks that one module's temporary table or search path does not hide another module's
// tables.
func TestSessionStateDoesNotLeakBetweenModules(t *testing.T) {
	directAndPooled(t, func(t *testing.T, d database) {
		a, b := d.open(t, postgres.SessionOptions{Shared: true, Schema: "a"}), d.open(t, postgres.SessionOptions{Shared: true, Schema: "b"})
		for _, text := range []string{"CREATE TEMPORARY TABLE t AS SELECT 'temporary' AS name", "SET search_path = b"} {
			exec(t, a, text)
			require.Equal(t, "a b", queryString(t, a, "SELECT name FROM t")+" "+queryString(t, b, "SELECT name FROM t"))
		}
	})
}

// TestPgxOptions checks that pgx's options may precede the arguments, because libraries for PostgreSQL pass them there.
func TestPgxOptions(t *testing.T) {
	directAndPooled(t, func(t *testing.T, d database) {
		var sum int
		db := d.open(t, postgres.SessionOptions{Shared: true})
		require.NoError(t, db.QueryRowContext(t.Context(), "SELECT @n::int + 1", pgx.QueryExecModeSimpleProtocol, pgx.NamedArgs{"n": 2}).Scan(&sum))
		require.Equal(t, 3, sum)
	})
}
