//go:build linux

package systemtest

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/testkit/testenv"
)

// TestMoveAsWritten checks that the documented move by a backup loses nothing, even if the old node is started again with its old
// flags.
func TestMoveAsWritten(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	o := newOperator(t)
	o.substitute("NEW", filepath.Join(o.home, "new"))
	const old = "--name old -m user,order" + joinFlags
	o.startNode("--name gateway -m gateway,registry")
	o.startNode(old)
	o.startOrders()
	require.Contains(t, o.runCommand(exit.InUse, "holon backup --move --to /backups/early"), "holon drain old --exit")

	for _, line := range documentedCommands(t, "reference/moves.md", "Move it by a backup")[0] {
		out := o.runCommands([]string{line})
		switch {
		case strings.HasPrefix(line, "holon backup"):
			refused := o.runCommand(exit.Corrupt, "holon run "+old)
			require.Contains(t, refused, "the data of module order was moved away")
			require.Contains(t, refused, "the same command with -m user\n")
		case strings.HasPrefix(line, "holon restore"):
			require.Contains(t, out, "The backup is of a stopped node")
		}
	}
	o.runCommand(exit.Corrupt, "holon run --name late -m order"+joinFlags)
	o.stopAndVerify()
	require.NoFileExists(t, filepath.Join(o.dir, "order.db"))
}

// TestMoveUndone checks that holon backup --move can be undone by moving the replaced files back.
func TestMoveUndone(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	o := newOperator(t)
	o.startNode("--name shop")
	o.startOrders()
	o.awaitTraffic()
	o.nodes["shop"].Kill()
	o.runCommand(exit.OK, "holon backup --move --to /backups/all")
	require.Contains(t, o.runCommand(exit.Corrupt, "holon run --name shop"), "the same command with -m gateway,registry\n")
	o.runCommand(exit.OK, "mv holon-data/replaced-*/*.db* holon-data")
	o.startNode("--name shop")
	o.stopAndVerify()
}

// TestBackUpStoppedAsWritten checks that the documented backup of a killed node has every acknowledged order.
func TestBackUpStoppedAsWritten(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	o := newOperator(t)
	o.startNode("--name shop")
	o.startOrders()
	o.awaitTraffic()
	o.nodes["shop"].Kill()
	require.Contains(t, o.runCommand(exit.Failed, "holon backup --to /backups/monday"), "holon backup --stopped --to ")
	o.runCommands(documentedCommands(t, "reference/restores.md", "Back up a stopped node")[0])

	require.NoError(t, os.Remove(filepath.Join(o.dir, "user.db")))
	require.Contains(t, o.runCommand(exit.Corrupt, "holon run --name shop"), "backups/monday --replace", "the node knows its last backup")
	require.Contains(t, o.runCommand(exit.OK, "holon backup --stopped --to /backups/half"), "not in the backup: user")
	require.NoError(t, os.RemoveAll(o.dir))
	o.runCommands(documentedCommands(t, "backups.md", "Restore")[0])
	o.startNode("--name shop")
	o.stopAndVerify()

	o.nodes["shop"].Stop()
	o.runCommand(exit.OK, "holon backup --stopped --to /backups/tuesday")
	o.startNode("--name shop")
	require.Regexp(t, `backup .* ago, in .*backups/tuesday`, o.runCommand(exit.OK, "holon describe"))
}

// TestRestoreAsWritten checks that the documented restores lose exactly the changes between the backup and the stop.
func TestRestoreAsWritten(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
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
			o.substitute("--only order", "--only "+c.only)
			o.startNode("--name shop")
			o.startOrders()
			backup := o.runTimed(documentedCommands(t, "backups.md", "Back up")[0])
			stop := timed(o.nodes["shop"].Stop)
			if c.only != "user" {
				o.loss = restoreLoss{backup, stop}
			}
			require.Contains(t, o.runCommands(documentedCommands(t, "backups.md", c.heading)[0]), c.says)
			o.startNode("--name shop")
			o.stopAndVerify()
		})
	}
}

// TestRestoreBesideOtherNodes checks that order can be restored while the node of user keeps running in the same data dir.
func TestRestoreBesideOtherNodes(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	o := newOperator(t)
	o.substitute("holon backup", "holon backup --node order")
	o.startNode("--name front -m gateway,registry,user")
	o.startNode("--name order -m order" + joinFlags)
	o.startOrders()
	o.loss = restoreLoss{o.runTimed(documentedCommands(t, "backups.md", "Back up")[0]), timed(o.nodes["order"].Stop)}
	require.Regexp(t, `user.orders has handled \d+ events of order`, o.runCommands(documentedCommands(t, "backups.md", "Restore one module")[0]))
	o.startNode("--name order -m order" + joinFlags)
	o.stopAndVerify()
}

// TestCompactAsWritten checks that the documented commands for a stopped node's data lose nothing.
func TestCompactAsWritten(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	o := newOperator(t)
	o.startNode("--name shop")
	o.startOrders()
	o.awaitTraffic()
	o.nodes["shop"].Stop()
	o.runCommands(documentedCommands(t, "deploy.md", "The data dir")[0])
	o.startNode("--name shop")
	o.stopAndVerify()
}

// TestDrainAsWritten checks that the documented drain and a restart of the only node of a module on SQLite lose nothing.
func TestDrainAsWritten(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	o := newOperator(t)
	o.substitute("NODE", "a")
	o.startNode("--name gateway -m gateway,registry")
	o.startNode("--name a -m user,order" + joinFlags)
	o.startOrders()
	o.runCommands(documentedCommands(t, "cluster.md", "Drain a node")[0])
	o.startNode("--name a -m user,order" + joinFlags)
	o.stopAndVerify()
}

// TestMovePageOnOneMachine checks that the commands of docs/split.md move a module to another node under load, and that the
// module can move back.
func TestMovePageOnOneMachine(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	o := newOperator(t)
	o.startNode("--name a")
	o.startOrders()
	out := o.runCommands(append(documentedCommands(t, "split.md", "3. Move the module")[0], "holon move order --to a"))
	require.Regexp(t, `gateway → order +calls +[\d.]+/s +crosses the network`, out)
	require.Regexp(t, `(?s)order runs on node b.*back: holon move order --to a.*order runs on node a`, out)

	require.Contains(t, o.runCommand(exit.OK, "holon move order --to a"), "order runs on node a already")
	require.Contains(t, o.runCommand(exit.Usage, "holon move ordre --to b"), "did you mean order?")
	require.Contains(t, o.runCommand(exit.Failed, "holon move order --to c"), "holon run --name c -m none --join 127.0.0.1:")
	require.Regexp(t, `^b\n:4\n`, o.runCommand(exit.OK, "holon __complete move order --to ''"))
	o.stopAndVerify()
}

// TestMovePageToAnotherMachine checks the documented move to a node with its own data dir, and the return to the source's copy after
// that node is lost.
func TestMovePageToAnotherMachine(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	o := newOperator(t)
	o.startNode("--name a")
	o.startOrders()
	commands := documentedCommands(t, "split.md", "Move to another machine")[0]
	token := regexp.MustCompile(`hln1\.\S+`).FindString(o.runCommands(commands[:1]))
	o.substitute("--listen auto --join 10.0.0.5 --token TOKEN", "--data-dir "+filepath.Join(o.home, "b")+joinFlags+" --token "+token)
	var out string
	o.loss.backup = timed(func() { out = o.runCommands(commands[1:]) })
	require.Regexp(t, `order runs on node b: .* moved in .*, and calls waited .* at most\n  node a keeps the old copy in .*moved/order`, out)
	require.Contains(t, o.runCommand(exit.OK, "holon describe"), "order was moved to node b")

	force := documentedCommands(t, "split.md", "A machine is gone for good")[0]
	o.runCommand(exit.Failed, force[0])
	o.awaitTraffic() // these orders must be lost
	o.loss.stop = timed(func() { o.nodes["b"].Stop() })
	require.Contains(t, o.runCommand(exit.OK, force[0]), "order runs on node a now")
	o.stopAndVerify()
}

// TestSplitPage checks the steps of docs/split.md: the meter, holon chaos with the page's two scripts, and the move.
func TestSplitPage(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	requireTools(t, "curl", "jq")
	o := newOperator(t)
	if !testenv.Proving() {
		o.substitute("--for 2m", "--for 2s --faults restart")
	}
	// The order load starts later, so that it does not run all through holon chaos.
	blocks := documentedCommands(t, "split.md", "2. Make it fail")
	for i, name := range []string{"load.sh", "check.sh"} {
		require.NoError(t, os.WriteFile(filepath.Join(o.home, name), []byte(strings.Join(blocks[i+1], "\n")+"\n"), 0o700))
	}
	require.Regexp(t, `(?s)[1-9]\d* orders confirmed.*restart:order.*no findings`, o.runCommand(exit.OK, blocks[0][0]))

	o.startNode("--name a")
	o.startOrders()
	require.Regexp(t, `(?m)^POST /orders .* order\b`, o.runCommands(documentedCommands(t, "split.md", "1. Measure the calls")[0]))
	require.Contains(t, o.runCommands(documentedCommands(t, "split.md", "3. Move the module")[0]), "order runs on node b")
	o.stopAndVerify()
}

// serviceUser is the user id for processes that must not run as root.
const serviceUser = 65534

// worldReadableDir returns a temporary folder that other users may enter, unlike t.TempDir.
func worldReadableDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "holon-manual")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	require.NoError(t, os.Chmod(dir, 0o755))
	return dir
}

// TestSystemdAsWritten checks that the documented commands work when root runs them for a node of the service's user. The test stands
// in for systemctl.
func TestSystemdAsWritten(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("only root can run a program as another user")
	}
	o := newOperatorIn(t, worldReadableDir(t))
	o.substitute("/var/lib/holon-backups", o.dir+"-backups", "/var/lib/holon", o.dir)
	o.runCommand(exit.OK, "install "+binary+" /usr/local/bin/holon")
	o.runCommand(exit.OK, "install -d -m 700 -o 65534 -g 65534 /var/lib/holon /var/lib/holon-backups")
	o.prepare = func(c *exec.Cmd) {
		c.Dir, c.SysProcAttr = "/", &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: serviceUser, Gid: serviceUser}}
	}
	var lost restoreLoss
	follow := func(commands []string) {
		for _, line := range commands {
			o.awaitTraffic()
			command, systemctl := strings.CutPrefix(line, "sudo systemctl ")
			command, _, _ = strings.Cut(command, " ")
			if !systemctl {
				if when := timed(func() { o.runCommand(exit.OK, line) }); strings.Contains(line, "holon backup") {
					lost.backup = when
				}
				continue
			}
			require.Contains(t, []string{"enable", "start", "restart", "stop", "reset-failed"}, command)
			if command == "stop" || command == "restart" {
				lost.stop = timed(o.nodes["shop"].Stop)
			}
			if slices.Contains([]string{"enable", "start", "restart"}, command) {
				o.startNode("--name shop")
			}
			if o.load == nil {
				o.startOrders()
			}
		}
	}
	follow(documentedCommands(t, "deploy.md", "Run holon's own service")[0])
	follow(documentedCommands(t, "backups.md", "Restore under systemd")[0])
	o.loss = lost

	o.awaitTraffic()
	o.nodes["shop"].Kill()
	o.runCommand(exit.OK, "holon restore --from /var/lib/holon-backups/first --only order --dry-run")
	o.runCommand(exit.OK, "holon backup --stopped --to /var/lib/holon-backups/stopped")
	o.runCommand(exit.OK, "holon backup --move --to /var/lib/holon-backups/moved")
	for _, folder := range []string{o.dir, o.dir + "-backups"} {
		require.NoError(t, filepath.Walk(folder, func(path string, info fs.FileInfo, err error) error {
			require.NoError(t, err)
			require.EqualValues(t, serviceUser, info.Sys().(*syscall.Stat_t).Uid, "the owner of %s", path)
			return nil
		}))
	}
	o.runCommand(exit.OK, "holon restore --from /var/lib/holon-backups/moved")
	o.startNode("--name shop")
	o.stopAndVerify()
}
