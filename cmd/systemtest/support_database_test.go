package systemtest

import (
	"database/sql"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/postgres/postgrestest"
)

// newDatabase returns the address of a database that is ready for the modules.
func newDatabase(t testing.TB) string {
	t.Helper()
	url := postgrestest.Database(t)
	initDatabase(t, url)
	return url
}

func initDatabase(t testing.TB, url string) {
	t.Helper()
	var out lockedBuffer
	require.Equal(t, exit.OK, cli.Run(t.Context(), []string{"db", "init", url},
		program.CommandEnvironment{Program: testedProgram, Out: &out, Err: &out}), "%s", &out)
}

// directDatabase returns a new database with no pooler before it, whatever HOLON_TEST_POOLER says.
func directDatabase(t *testing.T) string {
	t.Helper()
	if os.Getenv("HOLON_TEST_POOLER") != "" {
		return postgrestest.Start(t).Database(t)
	}
	return postgrestest.Database(t)
}

// openDatabase opens a connection pool of the test's own, until the test ends.
func openDatabase(t *testing.T, address string) *sql.DB {
	t.Helper()
	db, err := sql.Open("pgx", address)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

// runSQL runs statements, one by one, on a connection that it closes afterwards.
func runSQL(t *testing.T, address string, statements ...string) {
	t.Helper()
	db := openDatabase(t, address)
	for _, statement := range statements {
		_, err := db.ExecContext(t.Context(), statement)
		require.NoError(t, err, statement)
	}
	require.NoError(t, db.Close())
}

func queryValue[T any](t *testing.T, db *sql.DB, query string) (value T) {
	t.Helper()
	require.NoError(t, db.QueryRowContext(t.Context(), query).Scan(&value), query)
	return value
}
