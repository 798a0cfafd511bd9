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
			_, _ = read() // a change needs a second read
			<-time.After(secretReloadInterval)
			text, err := read()
			require.NoError(t, err)
			require.Equal(t, want, text)
		}
	})
}

// A file that is written in place is empty at first, and may then have only some of its secrets.
func TestUnfinishedSecretFileIsIgnored(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "file")
	synctest.Test(t, func(t *testing.T) {
		read := newSecretReloader(file, "old\nnext")
		readAfterWriting := func(content string) (string, error) {
			require.NoError(t, os.WriteFile(file, []byte(content), 0o600))
			<-time.After(secretReloadInterval)
			return read()
		}
		for _, step := range [][2]string{{"", "old\nnext"}, {"ne", "old\nnext"}, {"next\n", "old\nnext"}, {"next\n", "next"}, {"", "next"}} {
			text, err := readAfterWriting(step[0])
			require.NoError(t, err)
			require.Equal(t, step[1], text)
		}
		_, err := readAfterWriting("")
		require.ErrorContains(t, err, "is empty", "a file that stays empty must be reported")
	})
}
