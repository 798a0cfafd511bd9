package sqlite_test

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/storagetest"
)

func TestLockNamesItsHolder(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "node.lock")
	owner := disk.Owner{PID: 4711, Host: "box", Node: "box-order", Started: time.Date(2026, 5, 4, 3, 2, 1, 0, time.UTC)}
	held, err := disk.Acquire(path, owner)
	require.NoError(t, err)

	_, err = disk.Acquire(path, disk.ThisProcess("second"))
	var locked *disk.LockedError
	require.ErrorAs(t, err, &locked)
	require.Equal(t, &disk.LockedError{Path: path, Owner: owner}, locked)
	require.EqualError(t, err, path+" is locked by process 4711 on host box (node box-order) since 2026-05-04T03:02:01Z")

	info, err := os.Stat(path)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode().Perm())

	require.NoError(t, held.Release())
	require.NoError(t, held.Release())
	again, err := disk.Acquire(path, owner)
	require.NoError(t, err)
	require.NoError(t, again.Release())
}

func TestLockWithUnreadableText(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"empty": "", "torn": `{"pid": 47`, "binary": "\x00\xff\x00", "wrong types": `{"pid":"many"}`, "list": `[1]`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), "node.lock")
			require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
			held, err := disk.Acquire(path, disk.ThisProcess(""))
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(path, []byte(text), 0o600))

			_, err = disk.Acquire(path, disk.ThisProcess(""))
			var locked *disk.LockedError
			require.ErrorAs(t, err, &locked)
			require.Zero(t, locked.Owner)
			require.ErrorContains(t, err, "another process")
			require.NoError(t, held.Release())
		})
	}
}

func TestLockInAMissingDir(t *testing.T) {
	t.Parallel()
	_, err := disk.Acquire(filepath.Join(t.TempDir(), "no", "such.lock"), disk.Owner{})
	require.ErrorIs(t, err, os.ErrNotExist)
}

func TestSecondProcessIsRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := startChild(t, "hold", dir)

	s := storagetest.NewStore(t, storagetest.Params(dir))
	err := s.Open(t.Context())
	var locked *disk.LockedError
	require.ErrorAs(t, err, &locked)
	require.Equal(t, c.Process.Pid, locked.Owner.PID)
	require.ErrorContains(t, err, strconv.Itoa(c.Process.Pid))
	require.ErrorContains(t, err, "child-node")

	c.kill(t)
	require.NoError(t, s.Open(t.Context()), "the kernel freed the lock")
	require.NoError(t, s.Close(t.Context()))
}

// TestLockFollowsItsPath lets a holder remove the lock file. A process that has opened the old file must not count as the holder of the new
// one.
func TestLockFollowsItsPath(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "node.lock")
	target := path + ".target"
	require.NoError(t, os.Symlink(target, path))
	_, err := disk.Acquire(path, disk.Owner{})
	require.ErrorIs(t, err, syscall.ELOOP, "not through a link")
	require.NoFileExists(t, target)
	require.NoError(t, os.Remove(path))

	var held, sum atomic.Int64
	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() {
			for range 200 {
				l, err := disk.Acquire(path, disk.Owner{})
				if err != nil {
					continue
				}
				sum.Add(1)
				if held.Add(1) > 1 {
					t.Error("two hold the lock")
				}
				held.Add(-1)
				if err := errors.Join(os.Remove(path), l.Release()); err != nil {
					t.Error(err)
				}
			}
		})
	}
	callers.Wait()
	require.Positive(t, sum.Load())
}
