//go:build linux

package systemtest

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
)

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
