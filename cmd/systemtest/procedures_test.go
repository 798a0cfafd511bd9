//go:build linux

package systemtest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
	"holon/modules/modulestest/testenv"
)

// manual begins a test that follows a procedure of the manual.
func manual(t *testing.T) {
	t.Helper()
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
}

// TestMoveAsWritten loses nothing, also when the old node is started with its old flags at any point after the backup.
func TestMoveAsWritten(t *testing.T) {
	manual(t)
	o := newOperator(t)
	o.means("NEW", filepath.Join(o.home, "new"))
	const old = "--name old -m user,order" + joined
	o.run("--name gateway -m gateway,registry")
	o.run(old)
	o.open()
	require.Contains(t, o.enter(exit.InUse, "holon backup --move --to /backups/early"), "holon drain old --exit")

	for _, line := range procedure(t, "cluster.md", "Move it by a backup")[0] {
		out := o.follow([]string{line})
		switch {
		case strings.HasPrefix(line, "holon backup"):
			refused := o.enter(exit.Corrupt, "holon run "+old)
			require.Contains(t, refused, "the data of module order was moved away")
			require.Contains(t, refused, "the same command with -m user\n")
		case strings.HasPrefix(line, "holon restore"):
			require.Contains(t, out, "The backup is of a stopped node")
		}
	}
	o.enter(exit.Corrupt, "holon run --name late -m order"+joined)
	o.check()
	require.NoFileExists(t, filepath.Join(o.dir, "order.db"))
}

// TestMoveUndone puts the files back that a backup for a move has set aside.
func TestMoveUndone(t *testing.T) {
	manual(t)
	o := newOperator(t)
	o.run("--name shop")
	o.open()
	o.serve()
	o.nodes["shop"].Kill()
	o.enter(exit.OK, "holon backup --move --to /backups/all")
	require.Contains(t, o.enter(exit.Corrupt, "holon run --name shop"), "the same command with -m gateway,registry\n")
	o.enter(exit.OK, "mv holon-data/replaced-*/*.db* holon-data")
	o.run("--name shop")
	o.check()
}

// TestBackUpStoppedAsWritten restores the backup of a killed node on a new disk: it has every answer.
func TestBackUpStoppedAsWritten(t *testing.T) {
	manual(t)
	o := newOperator(t)
	o.run("--name shop")
	o.open()
	o.serve()
	o.nodes["shop"].Kill()
	require.Contains(t, o.enter(exit.Failed, "holon backup --to /backups/monday"), "holon backup --stopped --to ")
	o.follow(procedure(t, "backups.md", "Back up a stopped node")[0])

	require.NoError(t, os.Remove(filepath.Join(o.dir, "user.db")))
	require.Contains(t, o.enter(exit.Corrupt, "holon run --name shop"), "backups/monday --replace", "the node knows its last backup")
	require.Contains(t, o.enter(exit.OK, "holon backup --stopped --to /backups/half"), "not in the backup: user")
	require.NoError(t, os.RemoveAll(o.dir))
	o.follow(procedure(t, "backups.md", "Restore")[0])
	o.run("--name shop")
	o.check()

	o.nodes["shop"].Stop()
	o.enter(exit.OK, "holon backup --stopped --to /backups/tuesday")
	o.run("--name shop")
	require.Regexp(t, `backup .* ago, in .*backups/tuesday`, o.enter(exit.OK, "holon describe"))
}

// TestRestoreAsWritten loses what came between the backup and the stop, and nothing else.
func TestRestoreAsWritten(t *testing.T) {
	manual(t)
	for _, c := range []struct {
		name, heading, only string
		says                string
	}{
		{"all", "Restore", "", "To move a module without loss"},
		{"order", "Restore one module", "order", "of order that the backup does not have.\n  It will be corrected"},
		{"user", "Restore one module", "user", "correct it: order.customers, user.orders"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t)
			o.means("--only order", "--only "+c.only)
			o.run("--name shop")
			o.open()
			backup := o.timed(procedure(t, "backups.md", "Back up")[0])
			stop := during(o.nodes["shop"].Stop)
			if c.only != "user" {
				o.loss = loss{backup, stop}
			}
			require.Contains(t, o.follow(procedure(t, "backups.md", c.heading)[0]), c.says)
			o.run("--name shop")
			o.check()
		})
	}
}

// TestRestoreBesideOtherNodes restores order while user's node goes on, and has user's file open.
func TestRestoreBesideOtherNodes(t *testing.T) {
	manual(t)
	o := newOperator(t)
	o.means("holon backup", "holon backup --node order")
	o.run("--name front -m gateway,registry,user")
	o.run("--name order -m order" + joined)
	o.open()
	o.loss = loss{o.timed(procedure(t, "backups.md", "Back up")[0]), during(o.nodes["order"].Stop)}
	require.Regexp(t, `user.orders has handled \d+ events of order`, o.follow(procedure(t, "backups.md", "Restore one module")[0]))
	o.run("--name order -m order" + joined)
	o.check()
}

func TestCompactAsWritten(t *testing.T) {
	manual(t)
	o := newOperator(t)
	o.run("--name shop")
	o.open()
	o.serve()
	o.nodes["shop"].Stop()
	o.follow(procedure(t, "operations.md", "Data")[0])
	o.run("--name shop")
	o.check()
}

// TestDrainAsWritten drains the only node of a module with a file, and starts it again.
func TestDrainAsWritten(t *testing.T) {
	manual(t)
	o := newOperator(t)
	o.means("NODE", "a")
	o.run("--name gateway -m gateway,registry")
	o.run("--name a -m user,order" + joined)
	o.open()
	o.follow(procedure(t, "cluster.md", "Drain a node")[0])
	o.run("--name a -m user,order" + joined)
	o.check()
}
