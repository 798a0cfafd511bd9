package datadir

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
)

// TestUnusableDataDirGetsAHint covers a read-only volume, and a data dir that is a regular file.
func TestUnusableDataDirGetsAHint(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "data")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	_, err := LockNamedNodeDir(file, "n1")
	for want, err := range map[string]error{
		"give a folder as --data-dir": err,
		"mount a writable volume, or": AddAdviceForUnwritableDir(&fs.PathError{Op: "mkdir", Path: "/data/nodes", Err: syscall.EROFS}, "/data"),
	} {
		text, code := exit.MessageAndCode(err)
		require.Equal(t, exit.Config, code)
		require.Contains(t, text, want)
	}
}
