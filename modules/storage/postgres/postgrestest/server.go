// Package postgrestest starts a PostgreSQL server for tests: the one that Debian's package or conda-forge's installs. It can put
// PgBouncer or a slow and faulty network in front of it.
package postgrestest

import (
	"os"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib" // tests open the addresses with it

	"holon/modules/internal/pgserver"
)

// Server is a running server on a port of its own, with a temporary folder.
type Server struct{ process *pgserver.Server }

// Database returns the address of a new, empty database, which is there until the test ends. The test is skipped where no server
// is installed; in CI it fails. With HOLON_TEST_POOLER set to "transaction" or "session", the address leads through a [Pooler] in that mode.
func Database(t testing.TB) string {
	t.Helper()
	if mode := os.Getenv("HOLON_TEST_POOLER"); mode != "" {
		return Pooler(t, directDatabase(t), mode)
	}
	return directDatabase(t)
}

// directDatabase makes a database on the shared server.
func directDatabase(t testing.TB) string {
	t.Helper()
	return pgserver.Shared(t, findBinaries(t)).Database(t)
}

// Start returns a server that is the test's alone, so that it can be stopped and started again. Settings are as in postgresql.conf, such
// as "fsync=on": without it commits do not wait for the disk.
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
	return s.process.Database(t)
}

// Run starts the server, after Kill once more, and returns when it takes connections.
func (s *Server) Run() error { return s.process.Run() }

// Kill ends the server at once, as a crash would.
func (s *Server) Kill() error { return s.process.Kill() }

// Close ends the server and removes its folder.
func (s *Server) Close() error { return s.process.Close() }
