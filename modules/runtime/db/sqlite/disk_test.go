package sqlite_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// smallDisk mounts a file system of the given size and returns its root. Without the right to mount, the test is skipped,
// or fails in CI.
//
// The test must not be parallel. A process that another test starts holds all our open files between fork and exec, so
// a deleted file would free its space at an unknown time.
func smallDisk(t *testing.T, bytes int, options ...string) string {
	t.Helper()
	t.Setenv("TMPDIR", os.TempDir()) // changes nothing, but panics in a parallel test
	dir := t.TempDir()
	if err := mount(dir, strings.Join(append(options, "size="+strconv.Itoa(bytes)), ",")); err != nil {
		if os.Getenv("CI") == "true" {
			t.Fatalf("a small disk cannot be mounted: %v", err)
		}
		t.Skipf("a small disk cannot be mounted: %v", err)
	}
	t.Cleanup(func() { require.NoError(t, unmount(dir)) })
	return dir
}

// fillDisk takes all free space, and returns a function that frees it again.
func fillDisk(t *testing.T, dir string) (free func()) {
	t.Helper()
	path := filepath.Join(dir, "filler")
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	require.NoError(t, err)
	for size := 1 << 20; size > 0; {
		n, err := f.Write(make([]byte, size))
		if err != nil && n == 0 {
			size /= 2
		}
	}
	require.NoError(t, f.Close())
	return func() { require.NoError(t, os.Remove(path)) }
}
