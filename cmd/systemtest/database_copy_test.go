package systemtest

import (
	"bufio"
	"context"
	"os/exec"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/cli"
	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// TestDatabaseCopy checks that holon db copy moves data from SQLite to PostgreSQL and back without loss, even if each copy is killed
// once.
func TestDatabaseCopy(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	url, dir := postgrestest.Database(t), t.TempDir()
	try := func(code int, from, to string, flags ...string) string {
		t.Helper()
		var out lockedBuffer
		args := append([]string{"db", "copy", "--from", from, "--to", to, "--config", "none"}, flags...)
		require.Equal(t, code, cli.Run(t.Context(), args, program.CommandEnvironment{Program: testedProgram, Out: &out, Err: &out}), "%s", &out)
		return out.String()
	}
	node := start(t, dir)
	load := startLoad(t, loadOptions{perSecond: 200, signUps: 3}, node.URL)
	// check starts a node, finds all orders there, and places one more.
	check := func(args ...string) *process {
		t.Helper()
		node := start(t, dir, args...)
		load.setGateway(node.URL)
		load.requireExact(node)
		load.requireOrder()
		return node
	}
	load.awaitOrders(200)
	load.stop()
	require.Regexp(t, `(?s)order +orders +\d{3,}\n.*nothing was changed`, try(exit.OK, dir, url, "--check"))
	require.Contains(t, try(exit.InUse, dir, url), "stop node n1")
	node.Kill() // leaves undelivered events

	killCopy(t, dir, url, beginWith(t, url, `CREATE SCHEMA "user"`))
	out := try(exit.OK, dir, url)
	require.Regexp(t, `user +accounts +3 +[0-9a-f]{16}\n`, out)
	require.Contains(t, out, "next: holon run --data-dir "+dir+" --database "+url)
	require.Contains(t, out, "lower(a) LIKE lower(b)")
	alone := launch(t, dir)
	require.Equal(t, exit.Corrupt, alone.Wait())
	alone.AwaitOutput("has been on the database server at", "→ holon run --database postgres://")

	node = check("--database", url)
	require.NotContains(t, runCLIInDir(t, dir, exit.OK, "members"), "HOME OF", "a module on PostgreSQL has no home")
	require.Contains(t, try(exit.InUse, url, dir), "a running node uses the data of module order")
	node.Stop()
	killCopy(t, url, dir, beginWith(t, url, `LOCK TABLE "user".accounts IN ROW EXCLUSIVE MODE`))
	require.Regexp(t, `the server has the data from before in the schemas (order_replaced_\w+, )?user_replaced_`, try(exit.OK, url, dir))
	shared := launch(t, dir, "--database", url)
	require.Equal(t, exit.Config, shared.Wait())
	shared.AwaitOutput("→ start the node without --database")
	node = check()
	require.Contains(t, runCLIInDir(t, dir, exit.OK, "members"), "HOME OF")
	node.Stop()
	require.Contains(t, try(exit.Failed, url, t.TempDir()), "has no data of order, user")
}

// beginWith returns an open transaction that has run the statement.
func beginWith(t *testing.T, url, statement string) pgx.Tx {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, conn.Close(context.Background())) })
	tx, err := conn.Begin(t.Context())
	require.NoError(t, err)
	_, err = tx.Exec(t.Context(), statement)
	require.NoError(t, err)
	return tx
}

// killCopy starts holon db copy and kills it while it copies. On a busy machine the kill may come after module order is done. So the
// transaction blocker must keep the copy from finishing module user. killCopy rolls it back.
func killCopy(t *testing.T, from, to string, blocker pgx.Tx) {
	t.Helper()
	c := exec.CommandContext(t.Context(), binary, "db", "copy", "--from", from, "--to", to, "--config", "none")
	c.Env = nodetest.CleanEnv()
	stderr, err := c.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, c.Start())
	lines := bufio.NewScanner(stderr)
	for lines.Scan() && !strings.HasPrefix(lines.Text(), "copying ") {
	}
	require.NoError(t, c.Process.Kill())
	require.EqualError(t, c.Wait(), "signal: killed")
	require.NoError(t, blocker.Rollback(t.Context()))
}
