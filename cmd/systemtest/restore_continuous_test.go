//go:build linux

package systemtest

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/benbjohnson/litestream"
	ltxfile "github.com/benbjohnson/litestream/file"
	"github.com/stretchr/testify/require"
	"github.com/superfly/ltx"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/backup/continuous/target"
	"holon/cmd/internal/backup/continuous/target/targettest"
	"holon/cmd/internal/cli/operate"
	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite"
	"holon/transport/runtime/testkit/testenv"
)

// TestLostFirstNodeAsWritten checks that the documented steps restore the node with the authority key after its disk is lost under
// load.
func TestLostFirstNodeAsWritten(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	o := newOperator(t)
	steps := documentedCommands(t, "reference/restores.md", "Restore the first node")
	require.Len(t, steps, 5)
	o.prepare = func(c *exec.Cmd) { c.Env = append(c.Env, "HOLON_BACKUP_EVERY=100ms") }
	const first = "--name a -m gateway,user --backup-to /backups/holon"
	o.runCommand(exit.OK, "mkdir /backups/holon")
	o.startNode(first)
	var made operate.CreatedToken
	require.NoError(t, json.Unmarshal([]byte(runCLIInDir(t, o.dir, exit.OK, "token", "create", "-o", "json", "-m", "order")), &made))
	o.startNode(fmt.Sprintf("--name b -m order --data-dir %s --join %s --token %s", t.TempDir(), o.nodes["a"].GossipAddr(), made.Token))
	o.runCommands(steps[0])
	o.startOrders()
	o.awaitTraffic()

	address := " --gossip-addr " + o.nodes["a"].GossipAddr()
	o.withLoadPaused(func() {
		o.nodes["a"].awaitBackedUp()
		o.nodes["a"].Kill()
	})
	require.NoError(t, os.RemoveAll(o.dir))

	o.substitute(" --listen auto --join 10.0.0.6", address+" --join "+o.nodes["b"].GossipAddr())
	o.runCommands(steps[1])
	require.NotContains(t, o.runCommands(steps[2]), "was in cluster", "the key is in place")
	o.runCommands(steps[3])
	o.nodes["a"].awaitBackedUp()
	checked := o.runCommands(steps[4])
	require.Regexp(t, `(?m)^b +ready`, checked)
	require.Equal(t, 1, strings.Count(checked, " is good"), checked)
	o.stopAndVerify()
}

// TestGoBackAsWritten checks that the documented restore to an earlier time takes both modules back to the same instant.
func TestGoBackAsWritten(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	o := newOperator(t)
	const shop = "--name shop --backup-to /backups/holon --backup-every 100ms"
	o.runCommand(exit.OK, "mkdir /backups/holon")
	o.startNode(shop)
	o.startOrders()
	o.awaitTraffic()
	o.nodes["shop"].awaitBackedUp()
	const margin = 100 * time.Millisecond
	asked := time.Now()
	for time.Since(asked) < margin {
		o.awaitTraffic()
	}
	o.awaitTraffic() // these orders must be lost
	stop := timed(o.nodes["shop"].Stop)

	replicas, err := filepath.Glob(filepath.Join(o.home, "backups", "holon", "shop", "*", "order"))
	require.NoError(t, err)
	require.Len(t, replicas, 1)
	copied := filepath.Join(t.TempDir(), "order.db")
	require.NoError(t, litestream.NewReplicaWithClient(nil, ltxfile.NewReplicaClient(replicas[0])).Restore(t.Context(), litestream.RestoreOptions{OutputPath: copied}))
	require.Equal(t, readOrders(t, func(read readRows) error { return sqlite.Peek(t.Context(), o.dir, "order", read) }),
		readOrders(t, func(read readRows) error { return sqlite.View(t.Context(), copied, "order", read) }), "Litestream's own client reads all up to the stop")

	o.runCommands(documentedCommands(t, "backups.md", "Prove the backup")[0])
	o.runCommands(documentedCommands(t, "backups.md", "Restore the latest state")[0])
	o.substitute("--at 10m", "--at "+asked.Format(time.RFC3339Nano))
	printed := o.runCommands(documentedCommands(t, "backups.md", "Go back to an earlier time")[0])
	_, instant, _ := strings.Cut(printed, "the instant is ")
	at, err := time.Parse(time.RFC3339, strings.Split(instant, ",")[0])
	require.NoError(t, err, printed)
	require.False(t, at.After(asked))
	o.loss = restoreLoss{period{at.Add(-margin), at.Add(margin)}, stop}
	o.startNode(shop)
	o.stopAndVerify()
}

// TestLitestreamRestores checks that Litestream's own command restores a node's continuous backup, from the single uploads and from
// the merged files alone.
func TestLitestreamRestores(t *testing.T) {
	testenv.LongProof(t)
	t.Parallel()
	for _, kind := range []string{"folder", "s3"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			targettest.RunLitestream(t, "version")
			root, env := targettest.NewFolderTarget(t), []string(nil)
			if kind == "s3" {
				bucket := targettest.NewS3Bucket(t)
				root, env = bucket.Open(t), bucket.Env
			}
			dir := t.TempDir()
			node := startWithEnv(t, env, dir, "--backup-to", root.String(), "--backup-every", "100ms")
			ada := &apiClient{t: t, url: node.URL}
			ada.register("ada@example.com")
			node.awaitBackedUp()
			all, err := archive.ListGenerations(t.Context(), root)
			require.NoError(t, err)
			require.Len(t, all, 1)
			replica := all[0].ModuleFolder("order")
			placed := 0
			place := func() { ada.expect(201, "POST", "/orders", orderBody(placed)); placed++ }
			requireSame := func() {
				node.awaitBackedUp()
				file := filepath.Join(t.TempDir(), "order.db")
				targettest.RunLitestream(t, "restore", "-o", file, replica.LitestreamURL())
				want := readOrders(t, func(read readRows) error { return sqlite.Peek(t.Context(), dir, "order", read) })
				require.Len(t, want, placed)
				require.Equal(t, want, readOrders(t, func(read readRows) error { return sqlite.View(t.Context(), file, "order", read) }))
			}

			place()
			requireSame()
			var merged []*ltx.FileInfo
			for pace := time.Tick(50 * time.Millisecond); len(merged) == 0; <-pace {
				place()
				require.Less(t, placed, 2000, "the node does not compact: %s", node)
				merged = findLTXFiles(t, replica, 1, func(*ltx.FileInfo) bool { return true })
			}
			old := findLTXFiles(t, replica, 0, func(f *ltx.FileInfo) bool { return f.MaxTXID <= merged[0].MaxTXID })
			require.NoError(t, replica.LitestreamClient().DeleteLTXFiles(t.Context(), old)) // the node does this much later
			requireSame()

			restored := t.TempDir()
			restore := exec.CommandContext(t.Context(), binary, "restore", "--config", "none", "--data-dir", restored, "--from", root.String())
			restore.Env = append(nodetest.CleanEnv(), env...)
			out, err := restore.CombinedOutput()
			require.NoError(t, err, "%s", out)
			require.Len(t, readOrders(t, func(read readRows) error { return sqlite.Peek(t.Context(), restored, "order", read) }), placed)
		})
	}
}

func findLTXFiles(t *testing.T, replica *target.Target, level int, wanted func(*ltx.FileInfo) bool) []*ltx.FileInfo {
	t.Helper()
	files, err := litestream.FindLTXFiles(t.Context(), replica.LitestreamClient(), level, false, func(f *ltx.FileInfo) (bool, error) { return wanted(f), nil })
	require.NoError(t, err)
	return files
}

type readRows = func(context.Context, sqlconn.DBTX) error

// readOrders returns every column of every order in the database that open reads.
func readOrders(t *testing.T, open func(readRows) error) (orders []string) {
	t.Helper()
	require.NoError(t, open(func(ctx context.Context, db sqlconn.DBTX) error {
		rows, err := db.QueryContext(ctx, "SELECT * FROM orders ORDER BY id")
		require.NoError(t, err)
		defer rows.Close()
		columns, err := rows.Columns()
		require.NoError(t, err)
		values, into := make([]sql.NullString, len(columns)), make([]any, len(columns))
		for i := range into {
			into[i] = &values[i]
		}
		for rows.Next() {
			require.NoError(t, rows.Scan(into...))
			orders = append(orders, fmt.Sprint(values))
		}
		return rows.Err()
	}))
	return orders
}
