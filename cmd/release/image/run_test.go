package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

// TestImageRuns imitates a container engine. It unpacks the image, and runs the image's command in a chroot as the image's user.
func TestImageRuns(t *testing.T) {
	if runtime.GOOS != "linux" || os.Geteuid() != 0 {
		t.Skip("chroot needs Linux and the root user")
	}
	config, layer := configAndLayer(t, holonBinary(t))
	root, err := os.MkdirTemp("", "root") // not in t.TempDir, which only its owner may enter
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(root) })
	require.NoError(t, os.Chmod(root, 0o755))
	for h, content := range tarEntries(t, bytes.NewReader(layer)) {
		path := filepath.Join(root, h.Name)
		if h.FileInfo().IsDir() {
			require.NoError(t, os.Mkdir(path, h.FileInfo().Mode().Perm()))
		} else {
			require.NoError(t, os.WriteFile(path, content, h.FileInfo().Mode().Perm()))
		}
		require.NoError(t, os.Chown(path, h.Uid, h.Gid))
	}
	chrootCommand := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		// The process shares this machine's network, where the default ports may be in use.
		cmd.Env = slices.Concat(config.Config.Env, []string{"HOLON_HTTP_ADDR=127.0.0.1:0", "HOLON_ADMIN_ADDR=127.0.0.1:0"})
		cmd.Dir = "/"
		cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: root, Credential: &syscall.Credential{Uid: unprivilegedID, Gid: unprivilegedID}}
		return cmd
	}

	node := nodetest.StartProcess(t, chrootCommand(slices.Concat(config.Config.Entrypoint, config.Config.Cmd)...))
	probe := config.Config.Healthcheck.Test[1:]
	require.Eventually(t, func() bool { return chrootCommand(probe...).Run() == nil }, time.Minute, 100*time.Millisecond)
	node.Stop()
}
