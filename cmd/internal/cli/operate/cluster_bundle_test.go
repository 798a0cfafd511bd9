package operate

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/trust"
)

// A hard link stands in for a container's mount: both keep the file, whatever happens to its name.
func TestRenewedBundleReachesAMountedFile(t *testing.T) {
	t.Parallel()
	authority, err := trust.NewAuthority("shop")
	require.NoError(t, err)
	path, mounted := filepath.Join(t.TempDir(), "order.pem"), filepath.Join(t.TempDir(), "mounted")
	issue := func(modules ...string) ([]byte, os.FileMode) {
		b, err := authority.Issue(trust.Subject{Node: "order", Modules: modules}, time.Now(), time.Hour)
		require.NoError(t, err)
		text, err := b.Encode()
		require.NoError(t, err)
		require.NoError(t, writeBundle(path, text))
		info, err := os.Stat(path)
		require.NoError(t, err)
		return text, info.Mode()
	}
	require.NoError(t, os.WriteFile(path, nil, 0o644))
	_, mode := issue("order", "user", "gateway")
	require.EqualValues(t, 0o600, mode, "the file was no bundle")

	require.NoError(t, os.Chmod(path, 0o640))
	require.NoError(t, os.Link(path, mounted))
	renewed, mode := issue("order")
	require.EqualValues(t, 0o640, mode)
	seen, err := os.ReadFile(mounted)
	require.NoError(t, err)
	require.Equal(t, string(renewed), string(seen))
}
