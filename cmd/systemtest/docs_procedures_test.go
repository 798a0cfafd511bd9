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

// TestMovePageOnOneMachine follows docs/move.md there and back while customers order.
func TestMovePageOnOneMachine(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	o := newOperator(t)
	o.run("--name a")
	o.open()
	out := o.follow(procedure(t, "move.md", "On one machine")[0])
	require.Regexp(t, `gateway → order +calls +[\d.]+/s +crosses the network`, out)
	require.Regexp(t, `(?s)order runs on node b.*back: holon move order --to a.*order runs on node a`, out)

	require.Contains(t, o.enter(exit.OK, "holon move order --to a"), "order runs on node a already")
	require.Contains(t, o.enter(exit.Usage, "holon move ordre --to b"), "did you mean order?")
	require.Contains(t, o.enter(exit.Failed, "holon move order --to c"), "holon run --name c -m none --join 127.0.0.1:")
	require.Regexp(t, `^b\n:4\n`, o.enter(exit.OK, "holon __complete move order --to ''"))
	o.check()
}

// TestMovePageToAnotherMachine gives the target a data dir of its own, loses that, and goes back to the copy that the source has kept.
func TestMovePageToAnotherMachine(t *testing.T) {
	manual(t)
	o := newOperator(t)
	o.run("--name a")
	o.open()
	commands := procedure(t, "move.md", "To another machine")[0]
	token := regexp.MustCompile(`hln1\.\S+`).FindString(o.follow(commands[:1]))
	o.means("--listen auto --join 10.0.0.5 --token TOKEN", "--data-dir "+filepath.Join(o.home, "b")+joined+" --token "+token)
	var out string
	o.loss.backup = during(func() { out = o.follow(commands[1:]) })
	require.Regexp(t, `order runs on node b: .* moved in .*, and calls waited .* at most\n  node a keeps the old copy in .*moved/order`, out)
	require.Contains(t, o.enter(exit.OK, "holon describe"), "order was moved to node b")

	force := procedure(t, "move.md", "A machine is gone for good")[0]
	o.enter(exit.Failed, force[0])
	o.serve() // these orders must be lost
	o.loss.stop = during(func() { o.nodes["b"].Stop() })
	require.Contains(t, o.enter(exit.OK, force[0]), "order runs on node a now")
	o.check()
}

// TestSplitPage follows docs/split.md from the meter over chaos, with the page's two scripts, to the move.
func TestSplitPage(t *testing.T) {
	testenv.Proof(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	needs(t, "curl", "jq")
	o := newOperator(t)
	if !testenv.Proving() {
		o.means("--for 2m", "--for 2s --faults restart")
	}
	// The customers come later, so that they do not order all through the run of chaos.
	blocks := procedure(t, "split.md", "2. Make it fail")
	for i, name := range []string{"load.sh", "check.sh"} {
		require.NoError(t, os.WriteFile(filepath.Join(o.home, name), []byte(strings.Join(blocks[i+1], "\n")+"\n"), 0o700))
	}
	require.Regexp(t, `(?s)[1-9]\d* orders confirmed.*restart:order.*no findings`, o.enter(exit.OK, blocks[0][0]))

	o.run("--name a")
	o.open()
	require.Regexp(t, `(?m)^POST /orders .* order\b`, o.follow(procedure(t, "split.md", "1. Measure the calls")[0]))
	require.Contains(t, o.follow(procedure(t, "split.md", "3. Move the module")[0]), "order runs on node b")
	o.check()
}

// serviceUser runs what must not run as root.
const serviceUser = 65534

// sharedFolder is a temporary folder that other users may enter, unlike the test's own.
func sharedFolder(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "holon-manual")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	require.NoError(t, os.Chmod(dir, 0o755))
	return dir
}

// TestSystemdAsWritten has root type the commands, for a node that runs as the user of the service. The test stands in for systemctl.
func TestSystemdAsWritten(t *testing.T) {
	manual(t)
	if os.Getuid() != 0 {
		t.Skip("only root can run a program as another user")
	}
	o := newOperatorIn(t, sharedFolder(t))
	o.means("/var/lib/holon-backups", o.dir+"-backups", "/var/lib/holon", o.dir)
	o.enter(exit.OK, "install "+binary+" /usr/local/bin/holon")
	o.enter(exit.OK, "install -d -m 700 -o 65534 -g 65534 /var/lib/holon /var/lib/holon-backups")
	o.prepare = func(c *exec.Cmd) {
		c.Dir, c.SysProcAttr = "/", &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: serviceUser, Gid: serviceUser}}
	}
	var lost loss
	follow := func(commands []string) {
		for _, line := range commands {
			o.serve()
			verb, systemctl := strings.CutPrefix(line, "sudo systemctl ")
			verb, _, _ = strings.Cut(verb, " ")
			if !systemctl {
				if when := during(func() { o.enter(exit.OK, line) }); strings.Contains(line, "holon backup") {
					lost.backup = when
				}
				continue
			}
			require.Contains(t, []string{"enable", "start", "restart", "stop", "reset-failed"}, verb)
			if verb == "stop" || verb == "restart" {
				lost.stop = during(o.nodes["shop"].Stop)
			}
			if slices.Contains([]string{"enable", "start", "restart"}, verb) {
				o.run("--name shop")
			}
			if o.load == nil {
				o.open()
			}
		}
	}
	follow(procedure(t, "operations.md", "systemd")[0])
	follow(procedure(t, "backups.md", "Restore under systemd")[0])
	o.loss = lost

	o.serve()
	o.nodes["shop"].Kill()
	o.enter(exit.OK, "holon restore --from /var/lib/holon-backups/first --only order --dry-run")
	o.enter(exit.OK, "holon backup --stopped --to /var/lib/holon-backups/stopped")
	o.enter(exit.OK, "holon backup --move --to /var/lib/holon-backups/moved")
	for _, folder := range []string{o.dir, o.dir + "-backups"} {
		require.NoError(t, filepath.Walk(folder, func(path string, info fs.FileInfo, err error) error {
			require.NoError(t, err)
			require.EqualValues(t, serviceUser, info.Sys().(*syscall.Stat_t).Uid, "the owner of %s", path)
			return nil
		}))
	}
	o.enter(exit.OK, "holon restore --from /var/lib/holon-backups/moved")
	o.run("--name shop")
	o.check()
}
