package sqlite_test

import (
	"context"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/backup"
	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
	"holon/transport/status"
)

// share is a folder that behaves like a network share: it has no locks, and can report an exceeded quota.
type share struct {
	fs.LoopbackNode
	full *atomic.Bool
}

func (s *share) WrapChild(_ context.Context, ops fs.InodeEmbedder) fs.InodeEmbedder {
	return &share{LoopbackNode: fs.LoopbackNode{RootData: ops.(*fs.LoopbackNode).RootData}, full: s.full}
}

// shared is a file for which the kernel sends every operation to the FUSE server, instead of passing it through.
type shared struct{ *fs.LoopbackFile }

func (shared) PassthroughFd() (int, bool) { return 0, false }

func (s *share) Open(ctx context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	f, opened, errno := s.LoopbackNode.Open(ctx, flags)
	if errno != 0 {
		return nil, 0, errno
	}
	return shared{f.(*fs.LoopbackFile)}, opened, 0
}

func (s *share) Create(ctx context.Context, name string, flags, mode uint32, out *fuse.EntryOut) (*fs.Inode, fs.FileHandle, uint32, syscall.Errno) {
	node, f, opened, errno := s.LoopbackNode.Create(ctx, name, flags, mode, out)
	if errno != 0 {
		return nil, nil, 0, errno
	}
	return node, shared{f.(*fs.LoopbackFile)}, opened, 0
}

func (s *share) Setlk(context.Context, fs.FileHandle, uint64, *fuse.FileLock, uint32) syscall.Errno {
	return syscall.ENOLCK
}

func (s *share) Setlkw(context.Context, fs.FileHandle, uint64, *fuse.FileLock, uint32) syscall.Errno {
	return syscall.ENOLCK
}

func (s *share) Write(ctx context.Context, f fs.FileHandle, data []byte, off int64) (uint32, syscall.Errno) {
	if s.full.Load() {
		return 0, syscall.EDQUOT
	}
	return f.(fs.FileWriter).Write(ctx, data, off)
}

// mountShare mounts a share. It has either local locks, or the server's locks, which are always refused.
func mountShare(t *testing.T, locks bool) (dir string, full *atomic.Bool) {
	t.Helper()
	dir, full = t.TempDir(), &atomic.Bool{}
	root := &fs.LoopbackRoot{Path: t.TempDir()}
	top := &share{LoopbackNode: fs.LoopbackNode{RootData: root}, full: full}
	root.RootNode = top
	server, err := fs.Mount(dir, top, &fs.Options{MountOptions: fuse.MountOptions{DirectMountStrict: true, EnableLocks: locks}})
	if err != nil {
		if os.Getenv("CI") == "true" {
			t.Fatalf("a share cannot be mounted: %v", err)
		}
		t.Skipf("a share cannot be mounted: %v", err)
	}
	t.Cleanup(func() {
		require.Eventually(t, func() bool { return server.Unmount() == nil }, time.Minute, 10*time.Millisecond)
		server.Wait()
	})
	return dir, full
}

// TestBackupToAShareWithoutLocks takes a backup to where every lock is refused, and restores it from there.
func TestBackupToAShareWithoutLocks(t *testing.T) {
	t.Parallel()
	dir, _ := mountShare(t, true)
	_, err := disk.Acquire(filepath.Join(dir, "lock"), disk.ThisProcess(""))
	require.ErrorIs(t, err, syscall.ENOLCK)
	require.Equal(t, "FUSE", disk.NetworkOf(filepath.Join(dir, "not", "there")))
	require.Empty(t, disk.NetworkOf("/proc"))

	s := storagetest.OpenStore(t, storagetest.Params(t.TempDir()))
	require.NoError(t, s.Insert(t.Context(), "a", "1"))
	to := filepath.Join(dir, "backup")
	for range 2 {
		_, err = backup.Take(t.Context(), backup.Params{Stores: []*moduledb.DB{s.DB}, To: to})
		require.NoError(t, err)
		_, err = backup.Verify(t.Context(), to)
		require.NoError(t, err)
		to += "-again"
	}
	elsewhere := t.TempDir()
	_, err = backup.Restore(t.Context(), backup.RestoreParams{From: to[:len(to)-len("-again")], DataDir: elsewhere})
	require.NoError(t, err)
	require.Equal(t, map[string]string{"a": "1"}, storagetest.OpenStore(t, storagetest.Params(elsewhere)).All(t, t.Context()))
}

// TestQuota lets a store exceed its user's quota. The disk has free space, and SQLite reports only an I/O error.
func TestQuota(t *testing.T) {
	t.Parallel()
	dir, full := mountShare(t, false)
	// Another process, because this one could not serve the pages that it maps itself.
	c := startChild(t, "quota", filepath.Join(dir, "data"))
	await := func(code string) {
		t.Helper()
		for c.lines.Scan() {
			if c.lines.Text() == code {
				return
			}
		}
		t.Fatalf("the store ended before a write came to %s", code)
	}
	await("ok")
	full.Store(true)
	await(status.StorageFull.String())
	full.Store(false)
	await("ok")
}
