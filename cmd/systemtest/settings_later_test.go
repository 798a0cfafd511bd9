package systemtest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/modulestest/testenv"
)

// TestGoingBackWithLaterSettings starts on data where a later release ran, with its configuration, more than once. A slip of the
// finger is still an error.
func TestGoingBackWithLaterSettings(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "holon.yaml")
	later := filepath.Join(dir, admin.NodesDir, "n1", settings.KnownSettingsFile)
	require.NoError(t, os.MkdirAll(filepath.Dir(later), 0o700))
	require.NoError(t, os.WriteFile(later, []byte(`{"format":1,"release":"0.9.0","settings":{"http.zone":"0.9.0","http.addr":"0.9.0"}}`), 0o600))
	require.NoError(t, os.WriteFile(file, []byte("http:\n  zone: eu\n"), 0o600))
	for range 2 {
		node := start(t, dir, "--config", file)
		node.AwaitOutput("http.zone (file " + file + ":2:3) is a setting of release 0.9.0")
		node.Stop()
	}
	require.NoError(t, os.WriteFile(file, []byte("http:\n  zoen: eu\n"), 0o600))
	node := launch(t, dir, "--config", file)
	require.Equal(t, exit.Config, node.Wait())
	node.AwaitOutput(`unknown key "zoen" in http`)
}
