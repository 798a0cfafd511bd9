package bench

import (
	"database/sql"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
)

// postgresServer is a PostgreSQL server with fsync and pg_stat_statements turned on.
type postgresServer struct {
	*postgrestest.Server
	pid int
	// control is connected to a database that no measured system uses.
	control *sql.DB
}

func startPostgres(t testing.TB, settings ...string) *postgresServer {
	settings = append(settings, "fsync=on", "shared_buffers=512MB", "max_wal_size=4GB", "shared_preload_libraries=pg_stat_statements")
	s := &postgresServer{Server: postgrestest.Start(t, settings...)}
	s.control = openUntracked(t, s.Database(t))
	execute(t, s.control, "CREATE EXTENSION pg_stat_statements")
	s.pid = int(queryNumber(t, s.control, `SELECT split_part(pg_read_file('postmaster.pid'), E'\n', 1)::int`))
	return s
}

// openUntracked opens a database for the benchmark's own statements, which the server neither counts nor logs. Each setting has the
// form name=value.
func openUntracked(t testing.TB, address string, settings ...string) *sql.DB {
	settings = append(settings, "pg_stat_statements.track=none", "log_statement=none")
	db, err := sql.Open("pgx", address+"?"+strings.Join(settings, "&"))
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	return db
}

func execute(t testing.TB, db *sql.DB, statement string, args ...any) {
	t.Helper()
	_, err := db.Exec(statement, args...)
	require.NoError(t, err, statement)
}

func queryNumber(t testing.TB, db *sql.DB, query string, args ...any) (n float64) {
	t.Helper()
	require.NoError(t, db.QueryRow(query, args...).Scan(&n), query)
	return n
}

// database is the database of one measurement. It is dropped afterwards, so that autovacuum and checkpoints do not disturb later
// measurements.
type database struct {
	*sql.DB
	server  *postgresServer
	address string
}

func (s *postgresServer) newDatabase(t testing.TB) *database {
	address := s.Database(t)
	parsed, err := url.Parse(address)
	require.NoError(t, err)
	t.Cleanup(func() { execute(t, s.control, "DROP DATABASE "+parsed.Path[1:]+" (FORCE)") })
	return &database{DB: openUntracked(t, address), server: s, address: address}
}

func (s *postgresServer) resetStatements(t testing.TB) {
	execute(t, s.control, "SELECT pg_stat_statements_reset()")
}

// countStatements returns how many statements matching a LIKE pattern have succeeded since resetStatements. Statements that were later
// rolled back count too.
func (s *postgresServer) countStatements(t testing.TB, pattern string) float64 {
	return queryNumber(t, s.control, "SELECT coalesce(sum(calls), 0) FROM pg_stat_statements WHERE query LIKE $1", pattern)
}

// countLoggedStatements returns the number of statements in the server's log, which must be turned on. Unlike pg_stat_statements, the
// log has every BEGIN and COMMIT.
func (s *postgresServer) countLoggedStatements(t testing.TB) float64 {
	return queryNumber(t, s.control, `SELECT regexp_count(pg_read_file(pg_current_logfile()), 'LOG:  (statement|execute)')`)
}

// slowestStatements returns a table of the statements with the highest total time since resetStatements. Costs are divided by n
// operations.
func (s *postgresServer) slowestStatements(t testing.TB, n float64) string {
	rows, err := s.control.Query(`SELECT calls, total_exec_time * 1000, rows, shared_blks_hit + shared_blks_read, max_exec_time,
		left(regexp_replace(regexp_replace(query, '^--[^\n]*', ''), '\s+', ' ', 'g'), 110) FROM pg_stat_statements ORDER BY total_exec_time DESC LIMIT 25`)
	require.NoError(t, err)
	defer rows.Close()
	list := fmt.Sprintf("%9s %9s %9s %9s %9s\n", "calls/op", "µs/op", "rows/op", "pages/op", "max ms")
	for rows.Next() {
		var calls, micros, returned, pages, longest float64
		var query string
		require.NoError(t, rows.Scan(&calls, &micros, &returned, &pages, &longest, &query))
		list += fmt.Sprintf("%9.3f %9.1f %9.2f %9.1f %9.1f  %s\n", calls/n, micros/n, returned/n, pages/n, longest, query)
	}
	require.NoError(t, rows.Err())
	return list
}
