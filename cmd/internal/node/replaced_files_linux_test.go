package node

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/configs/runtime/loader"
	"holon/transport/runtime/formats"
	"holon/transport/runtime/peers/trust"
)

// A path below /proc/self/fd stands in for a mount: it leads to the same file, whatever happens to that file's name.
func TestOnlyAReplacedMountedFileIsReported(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name string) string {
		path := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, formats.Replace(path, []byte(trust.NewSecret())))
		return path
	}
	mount := func(name string) string {
		f, err := os.Open(write(name))
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, f.Close()) })
		return fmt.Sprint("/proc/self/fd/", f.Fd())
	}
	updateAsKubernetes := func(version, previous string) {
		write(version + "/value")
		require.NoError(t, os.Symlink(version, filepath.Join(dir, "..next")))
		require.NoError(t, os.Rename(filepath.Join(dir, "..next"), filepath.Join(dir, "..data")))
		require.NoError(t, os.RemoveAll(filepath.Join(dir, previous)))
	}
	updateAsKubernetes("1", "0")
	s, _ := settings.LoadFrom(program.Program{}, loader.Sources{File: "none", Env: []string{ // only the paths must be valid
		"HOLON_CLUSTER_SECRET_FILE=" + mount("secret"), "HOLON_BUNDLE=" + mount("bundle"), "HOLON_CA_FILE=" + mount("ca"),
		"HOLON_GOSSIP_KEY_FILE=" + filepath.Join(dir, "..data", "value"), "HOLON_SMTP_PASSWORD_FILE=" + write("password"),
	}})
	require.NotNil(t, s)
	var log bytes.Buffer
	w := newReplacedFileWatcher(s, slog.New(slog.NewTextHandler(&log, nil)))
	require.Len(t, w.files, 5)
	checkOften := func() {
		for range 4 {
			w.check()
		}
	}

	updateAsKubernetes("2", "1")
	write("password")
	require.NoError(t, os.WriteFile(filepath.Join(dir, "secret"), []byte(trust.NewSecret()), 0o600))
	checkOften()
	require.Empty(t, log.String())

	for name, setting := range map[string]string{"secret": "cluster_secret", "bundle": "bundle", "ca": "ca_file"} {
		write(name)
		checkOften()
		require.Equal(t, 1, strings.Count(log.String(), `still sees the old content" setting=`+setting+" "), log.String())
	}
}
