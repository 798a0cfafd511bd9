//go:build linux

package systemtest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// TestProgramsShareADatabase checks that a node refuses the schemas of another program, and that it and the commands work with
// --database-prefix.
func TestProgramsShareADatabase(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	database := postgrestest.Database(t)
	config, err := postgres.Parse(database)
	require.NoError(t, err)
	db := config.Open(postgres.SessionOptions{Name: "test", Loose: true}, 1)
	defer func() { require.NoError(t, db.Close()) }()
	ask := func(statement string) (value string) {
		t.Helper()
		require.NoError(t, db.QueryRowContext(t.Context(), statement).Scan(&value))
		return value
	}
	const schemas = `SELECT string_agg(split_part(nspname, '_2', 1), ' ' ORDER BY nspname) FROM pg_namespace WHERE nspname !~ '^(pg_|information|public)'`
	refused := func(dir string, args ...string) string {
		t.Helper()
		p := launch(t, dir, append(args, "--database", database)...)
		require.Equal(t, exit.Config, p.Wait(), "%s", p)
		return p.FinalOutput()
	}
	first := start(t, t.TempDir(), "-m", "user", "--database", database)
	require.Equal(t, "blog", ask(`UPDATE "user".holon_programs SET program = 'blog' WHERE program = 'holon' RETURNING program`))

	dir := t.TempDir()
	require.Contains(t, refused(dir), "--database-prefix")
	require.Equal(t, "user", ask(schemas), "the schema of order, which comes first, was not made")
	stranger := start(t, t.TempDir(), "-m", "registry", "--name", "elsewhere")
	require.Contains(t, refused(t.TempDir(), "-m", "user", "--join", stranger.GossipAddr()), "of the program [blog]")
	stranger.Stop()
	start(t, t.TempDir(), "-m", "user", "--name", "fellow", "--database", database, "--join", first.GossipAddr()).Stop()
	first.Stop()

	node := start(t, dir, "--database", database, "--database-prefix", "shop_", "--database-connections", "2")
	ada := &apiClient{t: t, url: node.URL}
	id := ada.register("ada@example.com")
	require.Contains(t, runCLIInDir(t, dir, exit.OK, "describe"), "in schema shop_user")
	require.Contains(t, runCLIInDir(t, dir, exit.Failed, "backup", "--to", t.TempDir()+"/b"), `-n '"shop_order"' -n '"shop_user"'`)
	node.Stop()
	runHolon(t, "db", "copy", "--from", database, "--to", dir, "--database-prefix", "shop_")
	require.Contains(t, refused(t.TempDir(), "--database-prefix", "shop_"), "was moved")
	require.Equal(t, "shop_order_replaced shop_user_replaced user", ask(schemas))
	require.Contains(t, runHolon(t, "db", "copy", "--from", dir, "--to", database, "--database-prefix", "new_"), "--database-prefix new_")
	require.Equal(t, id, ask(`SELECT id FROM new_user.accounts`))
}
