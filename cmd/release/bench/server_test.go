package bench

import (
	"database/sql"
	"fmt"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/storage/postgres/postgrestest"
)

// postgresServer is a PostgreSQL server that syncs its commits and counts its statements.
type postgresServer struct {
	*postgrestest.Server
	pid int
	// control is a session in a database that no system uses.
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

// openUntracked opens a database for the benchmark's own statements, which the server does not count.
func openUntracked(t testing.TB, address string) *sql.DB {
	db, err := sql.Open("pgx", address+"?pg_stat_statements.track=none&log_statement=none")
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

// database is a new database, which is dropped at the end so that autovacuum and checkpoints do not work on it later.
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

// countStatements returns how many statements that match a LIKE pattern have succeeded since the reset, committed or not.
func (s *postgresServer) countStatements(t testing.TB, pattern string) float64 {
	return queryNumber(t, s.control, "SELECT coalesce(sum(calls), 0) FROM pg_stat_statements WHERE query LIKE $1", pattern)
}

// countLoggedStatements returns how many statements are in the log of a server that has one. Unlike pg_stat_statements, it has each BEGIN and COMMIT.
func (s *postgresServer) countLoggedStatements(t testing.TB) float64 {
	return queryNumber(t, s.control, `SELECT regexp_count(pg_read_file(pg_current_logfile()), 'LOG:  (statement|execute)')`)
}

// slowestStatements lists the statements that took the most time since the reset, with their costs for each of n operations.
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
