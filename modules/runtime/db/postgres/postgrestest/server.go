// Package postgrestest starts PostgreSQL servers for tests, from the binaries that Debian's or conda-forge's package installs. It is for
// holon's own tests. Module authors use package modulestest.
//
// [Database] creates a database on a shared server, and [Start] starts a private [Server]. [StartPair] starts a primary with a
// standby, and [StartWithArchive] a server for a point-in-time recovery. [Pooler] puts PgBouncer in front of a server, and [StartLink] a
// slow or faulty network.
package postgrestest

import (
	"os"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib" // tests open the addresses with it

	"holon/modules/runtime/db/postgres/pgserver"
)

// Server is a running PostgreSQL server with its own port and temporary folder.
type Server struct{ process *pgserver.Server }

// Database returns the address of a new, empty database, which exists until the test ends. If PostgreSQL is not installed, the test is
// skipped, or fails in CI. If HOLON_TEST_POOLER is "transaction" or "session", the address leads through a [Pooler] in that mode.
func Database(t testing.TB) string {
	t.Helper()
	if mode := os.Getenv("HOLON_TEST_POOLER"); mode != "" {
		return Pooler(t, databaseWithoutPooler(t), mode)
	}
	return databaseWithoutPooler(t)
}

// databaseWithoutPooler creates a database on the PostgreSQL server that all tests use. The returned address bypasses PgBouncer.
func databaseWithoutPooler(t testing.TB) string {
	t.Helper()
	return pgserver.SharedServer(t, findBinaries(t)).CreateDatabase(t)
}

// Start starts a server for this test alone, so that the test can stop and restart it. settings are lines of postgresql.conf. Unless
// they include "fsync=on", commits do not wait for the disk.
func Start(t testing.TB, settings ...string) *Server {
	t.Helper()
	return &Server{pgserver.Start(t, findBinaries(t), nil, settings...)}
}

func findBinaries(t testing.TB) string {
	t.Helper()
	return pgserver.FindBinDir(t, "apt-get install postgresql")
}

// Database returns the address of a new, empty database on the server.
func (s *Server) Database(t testing.TB) string {
	t.Helper()
	return s.process.CreateDatabase(t)
}

// Run starts the server again after Kill, and returns when the server accepts connections.
func (s *Server) Run() error { return s.process.StartProcess() }

// Kill ends the server at once, as a crash would.
func (s *Server) Kill() error { return s.process.Kill() }

// Close ends the server and removes its folder.
func (s *Server) Close() error { return s.process.Close() }
