package target_test

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/backup/continuous/target"
	"holon/cmd/internal/backup/continuous/target/targettest"
	"holon/configs/runtime/loader"
)

// modes returns the permissions of all files and folders below dir.
func modes(t *testing.T, dir string) map[string]fs.FileMode {
	t.Helper()
	found := map[string]fs.FileMode{}
	require.NoError(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && path != dir {
			found[path[len(dir)+1:]] = info.Mode().Perm()
		}
		return err
	}))
	return found
}

func TestFolderIsPrivateAndRemovesLeftovers(t *testing.T) {
	t.Parallel()
	to := targettest.NewFolderTarget(t)
	for name, age := range map[string]time.Duration{".holon-draft-crashed": time.Hour, ".holon-draft-busy": time.Second, "theirs": time.Hour} {
		path := filepath.Join(to.String(), name)
		require.NoError(t, os.WriteFile(path, nil, 0o600))
		require.NoError(t, os.Chtimes(path, time.Time{}, time.Now().Add(-age)))
	}
	require.NoError(t, create(t, to, "a/b/c", "x"))
	require.ErrorIs(t, create(t, to, "a/b/c", "y"), target.ErrExists)
	require.Equal(t, map[string]fs.FileMode{".holon-backup": 0o600, ".holon-draft-busy": 0o600, "theirs": 0o600, "a": 0o700, "a/b": 0o700, "a/b/c": 0o600},
		modes(t, to.String()))
}

func TestVanishedMountIsNotFilledIn(t *testing.T) {
	t.Parallel()
	root := filepath.Join(t.TempDir(), "backup")
	to, err := target.Open(root, loader.Backup{}, nil, nil)
	require.NoError(t, err)
	defer to.Close()
	allFail := func(want string) {
		t.Helper()
		_, listing := to.List(t.Context(), "a")
		_, reading := to.ReadAll(t.Context(), "a/b")
		for _, err := range []error{create(t, to, "a/c", "x"), listing, reading, to.Delete(t.Context(), "a/b"), to.Sub("a").DeleteAll(t.Context())} {
			require.ErrorContains(t, err, want)
			require.NotErrorIs(t, err, fs.ErrNotExist)
		}
	}
	allFail("does not exist: mount its disk")
	require.NoError(t, os.Mkdir(root, 0o700))
	require.NoError(t, create(t, to, "a/b", "x"))

	require.NoError(t, os.Rename(root, root+"-unmounted"))
	require.NoError(t, os.Mkdir(root, 0o700)) // the bare mount point
	allFail("may no longer be mounted")
	require.Empty(t, modes(t, root))

	require.NoError(t, os.Remove(root))
	require.NoError(t, os.Rename(root+"-unmounted", root))
	require.NoError(t, create(t, to, "a/c", "x"))
}

func TestHangingShare(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		to, back := targettest.NewFolderTarget(t), make(chan struct{})
		var hanging atomic.Int32
		to.SetLink(func(a, b string) error {
			hanging.Add(1)
			<-back
			return os.Link(a, b)
		})
		require.ErrorContains(t, create(t, to, "a", "x"), "has not responded for 30s")
		for range 40 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			began := time.Now()
			require.ErrorContains(t, to.Create(ctx, "a", strings.NewReader("x")), "has not responded")
			require.LessOrEqual(t, time.Since(began), time.Second)
			cancel()
		}
		require.EqualValues(t, 32, hanging.Load(), "each holds a thread")
		to.Close()

		time.AfterFunc(time.Millisecond, func() { close(back) }) // the next write begins while 32 calls are still blocked
		require.NoError(t, create(t, to, "a", "x"), "the write that was given up has arrived, and is not another's")
		require.Len(t, modes(t, to.String()), 2)
	})
}

func TestFolderErrorsSayWhatToDo(t *testing.T) {
	t.Parallel()
	to := targettest.NewFolderTarget(t)
	for errno, want := range map[syscall.Errno]string{syscall.EDQUOT: "the disk is full", syscall.EACCES: "give user", syscall.EROFS: "mount it for writing"} {
		to.SetLink(func(a, b string) error { return &os.LinkError{Op: "link", Old: a, New: b, Err: errno} })
		err := create(t, to, "a", "x")
		require.ErrorContains(t, err, "write "+to.String()+"/a: ")
		require.ErrorContains(t, err, want)
	}
}
