package systemtest

import (
	"database/sql"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// TestDatabasePasswordsAreNotPrinted checks that no command or node prints the password of a database address, valid or not.
func TestDatabasePasswordsAreNotPrinted(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	database := postgrestest.Database(t)
	missing := database + "_missing"
	server, err := url.Parse(missing)
	require.NoError(t, err)
	for _, address := range []string{
		missing + "?password=hunter2",
		missing + "?sslmode=disable&sslpassword=hunter2",
		"host=127.0.0.1 port=" + server.Port() + " user=holon dbname=" + server.Path[1:] + " password=hunter2",
		strings.Replace(missing, "postgres://holon", "holon:hunter2", 1),
	} {
		refused := launch(t, t.TempDir(), "--database", address)
		require.Equal(t, exit.Config, refused.Wait())
		refused.RequireOutputLacks("hunter2")
		for _, args := range [][]string{
			{"db", "copy", "--from", address, "--to", "files"},
			{"db", "copy", "--from", address, "--to", database},
			{"db", "init", strings.Replace(address, "_missing", "_made", 1)},
		} {
			require.NotContains(t, commandOutput(t, nil, args...), "hunter2", "%v", args)
		}
	}
	mistyped := launch(t, t.TempDir(), "--database", database+"?password=hunter2&timezon=UTC")
	require.Equal(t, exit.Config, mistyped.Wait())
	mistyped.AwaitOutput("correct that parameter")
	mistyped.RequireOutputLacks("hunter2")

	runBinary(t, binary, "db", "init", database)
	dir, address := t.TempDir(), database+"?password=hunter2"
	node := start(t, dir, "--database", address, "--database-modules", "order")
	node.AwaitOutput("can read the database password in the process list")
	for _, args := range [][]string{{"config"}, {"describe"}, {"status"}, {"backup", filepath.Join(t.TempDir(), "backup")}} {
		require.NotContains(t, commandOutput(t, []string{"HOLON_DATA_DIR=" + dir, "HOLON_DATABASE=" + address}, args...), "hunter2", "%v", args)
	}
	node.Stop()
	node.RequireOutputLacks("hunter2")
}

// TestDatabasePasswords checks that holon db init sets a role's password from the password file, and that a running node picks up a
// changed password.
func TestDatabasePasswords(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	admin := postgrestest.Start(t).Database(t)
	server, err := url.Parse(admin)
	require.NoError(t, err)
	db, err := sql.Open("pgx", admin)
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	do := func(statement string) {
		t.Helper()
		_, err := db.ExecContext(t.Context(), statement)
		require.NoError(t, err)
	}
	var rules string
	require.NoError(t, db.QueryRowContext(t.Context(), "SHOW hba_file").Scan(&rules))
	require.NoError(t, os.WriteFile(rules, []byte("host all holon 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n"), 0o600))
	do("SELECT pg_reload_conf()")
	do("CREATE ROLE boss LOGIN SUPERUSER PASSWORD 'of the boss'")
	as := func(role string) string { return fmt.Sprintf("postgres://%s@%s/shop", role, server.Host) }
	file := filepath.Join(t.TempDir(), "pgpass")
	variables := []string{"PGPASSWORD=of the boss", "PGPASSFILE=" + file}

	out := commandOutput(t, variables, "db", "init", as("nobody"), "--admin", as("boss"))
	var hasPassword bool
	require.NoError(t, db.QueryRowContext(t.Context(), "SELECT rolpassword IS NOT NULL FROM pg_authid WHERE rolname = 'nobody'").Scan(&hasPassword), out)
	require.False(t, hasPassword, "the only password is the admin's")
	require.Contains(t, out, `\password`)
	do("DROP DATABASE shop WITH (FORCE)")

	require.NoError(t, os.WriteFile(file, []byte("*:*:*:shop:first\n"), 0o600))
	require.Contains(t, commandOutput(t, variables, "db", "init", as("shop"), "--admin", as("boss")), "made role shop\n")
	node := startWithEnv(t, []string{"PGPASSFILE=" + file}, t.TempDir(), "--database", as("shop"))
	ada := &apiClient{t: t, url: node.URL}
	ada.register("ada@example.com")
	do("ALTER ROLE shop PASSWORD 'second'")
	do("SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE usename = 'shop'")
	ada.expect(503, "POST", "/orders", oneBookOrder)
	require.NoError(t, os.WriteFile(file, []byte("*:*:*:shop:second\n"), 0o600))
	ada.expect(201, "POST", "/orders", oneBookOrder)
}
