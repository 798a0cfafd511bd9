package credentials

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// TestPipeIsReadOnce covers tools that pass a secret in a named pipe, to keep it off the disk. Opening the pipe again would block
// forever.
func TestPipeIsReadOnce(t *testing.T) {
	t.Parallel()
	pipe, file := filepath.Join(t.TempDir(), "pipe"), filepath.Join(t.TempDir(), "file")
	require.NoError(t, syscall.Mkfifo(pipe, 0o600))
	require.NoError(t, os.WriteFile(file, []byte("next\n"), 0o600))
	synctest.Test(t, func(t *testing.T) {
		for path, want := range map[string]string{pipe: "first", file: "next"} {
			read := newSecretReloader(path, "first")
			<-time.After(secretReloadInterval)
			text, err := read()
			require.NoError(t, err)
			require.Equal(t, want, text)
		}
	})
}
