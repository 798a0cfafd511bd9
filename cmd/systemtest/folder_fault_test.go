//go:build linux

package systemtest

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/modulestest/testenv"
)

// TestFolderOfSomebodyElse starts a node as the user of the image, on a folder that root has made.
func TestFolderOfSomebodyElse(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("only root can run a program as another user")
	}
	dir, err := os.MkdirTemp("", "holon-denied") // which others may enter, unlike the test's own
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	require.NoError(t, os.Chmod(dir, 0o755))
	program, err := os.ReadFile(binary)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(dir+"/holon", program, 0o755))
	folder := func(name string, mode os.FileMode, owner int) string {
		path := filepath.Join(dir, name)
		require.NoError(t, os.Mkdir(path, 0o755))
		require.NoError(t, os.Chmod(path, mode))
		require.NoError(t, os.Chown(path, owner, owner))
		return path
	}
	made, half, locked, hidden := folder("made", 0o755, 0), folder("half", 0o755, 65532), folder("locked", 0o555, 65532), folder("hidden", 0o700, 0)
	_ = folder("half/nodes", 0o755, 0)
	once := folder("once", 0o755, 0) // by root, and then given away but for one file
	root := start(t, once, "-m", "user")
	root.Stop()
	require.NoError(t, filepath.WalkDir(once, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Chown(path, 65532, 65532))
	}))
	require.NoError(t, os.Chown(once+"/user.db", 0, 0))
	for _, row := range []struct{ data, inTheWay, next string }{
		{made, made + " belongs to user 0 with mode -rwxr-xr-x", "chown -R 65532:65532 " + made + " "},
		{made + "/new", made + " belongs to user 0", "mkdir -p " + made + "/new && chown 65532:65532 " + made + "/new "},
		{half, half + "/nodes belongs to user 0", "chown -R 65532:65532 " + half + " "},
		{locked, locked + " belongs to user 65532 with mode -r-xr-xr-x", "chmod -R u+rwX " + locked + " "},
		{once, once + "/user.db belongs to user 0 with mode -rw-------", "chown -R 65532:65532 " + once + " "},
		{hidden + "/new", hidden + " belongs to user 0", "use another --data-dir, in a folder that this user may enter"},
	} {
		c := exec.CommandContext(t.Context(), dir+"/holon", "run", "--config", "none", "--data-dir", row.data)
		c.Env, c.Dir = nodetest.CleanEnv(), dir
		c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65532, Gid: 65532}}
		out, _ := c.CombinedOutput()
		require.Equal(t, exit.Config, c.ProcessState.ExitCode(), "%s", out)
		require.Contains(t, string(out), "This program runs as user 65532, and "+row.inTheWay)
		require.Contains(t, string(out), "→ "+row.next)
	}
}
