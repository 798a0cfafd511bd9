package sqlite_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/db/store"
	"holon/transport/status"
)

func requireFull(t *testing.T, err error) {
	t.Helper()
	require.Error(t, err)
	require.Equal(t, status.StorageFull, status.From(err).Code, "%v", err)
}

func TestFullDisk(t *testing.T) {
	root := smallDisk(t, 8<<20)
	p := storagetest.Params(filepath.Join(root, "data"))
	s := storagetest.NewStore(t, p)
	require.NoError(t, s.Open(t.Context()))
	want := map[string]string{}
	// write adds rows until one is refused, and reports whether one was.
	write := func(round string) bool {
		for i := range 3000 {
			id, body := fmt.Sprint(round, i), strings.Repeat("x", 3000)
			if err := s.Insert(t.Context(), id, body); err != nil {
				requireFull(t, err)
				return true
			}
			want[id] = body
		}
		return false
	}
	require.NoError(t, s.Insert(t.Context(), "first", "1"))
	want["first"] = "1"
	free := fillDisk(t, root)
	require.True(t, write("full"))
	requireFull(t, s.Check(t.Context()))
	require.Equal(t, want, s.All(t, t.Context()), "reads go on")
	require.Less(t, s.Stats().Free, int64(4096))
	free()
	require.NoError(t, s.Insert(t.Context(), "again", "2"), "by itself")
	want["again"] = "2"
	require.True(t, write("until it is full"))
	require.NoError(t, s.Close(t.Context()))

	free = fillDisk(t, root)
	s = storagetest.NewStore(t, p)
	if err := s.Open(t.Context()); err != nil { // unless Close had no space to checkpoint the journal
		requireFull(t, err)
	} else {
		require.Equal(t, want, s.All(t, t.Context()))
		require.NoError(t, s.Close(t.Context()))
		s = storagetest.NewStore(t, p)
	}
	free()
	require.NoError(t, s.Open(t.Context()))
	require.Equal(t, want, s.All(t, t.Context()), "all confirmed data is safe")
	require.NoError(t, s.Close(t.Context()))
}

// TestFullDiskAfterACrash covers the journal's index: after a crash SQLite must rebuild that file before it can read anything.
func TestFullDiskAfterACrash(t *testing.T) {
	root := smallDisk(t, 8<<20)
	p := storagetest.Params(filepath.Join(root, "data"))
	c := startChild(t, "write", p.Dir)
	require.True(t, c.lines.Scan())
	id := c.lines.Text()
	c.kill(t)
	require.NoError(t, os.Remove(filepath.Join(p.Dir, "order.db-shm")))
	free := fillDisk(t, root)
	journal := storagetest.MustRead(t, filepath.Join(p.Dir, "order.db-wal"))
	s := storagetest.NewStore(t, p)
	requireFull(t, s.Open(t.Context()))
	require.Equal(t, journal, storagetest.MustRead(t, filepath.Join(p.Dir, "order.db-wal")))
	free()
	require.NoError(t, s.Open(t.Context()))
	require.Contains(t, s.All(t, t.Context()), id)
	require.NoError(t, s.Close(t.Context()))
}

// TestDiskWithoutFiles uses a file system that runs out of inodes instead of space, which SQLite does not report as a full disk.
func TestDiskWithoutFiles(t *testing.T) {
	root := smallDisk(t, 8<<20, "nr_inodes=16")
	p := storagetest.Params(filepath.Join(root, "data"))
	s := storagetest.NewStore(t, p)
	require.NoError(t, s.Open(t.Context()))
	require.NoError(t, s.Insert(t.Context(), "a", "1"))
	require.NoError(t, s.Close(t.Context()))
	var taken []string
	for i := range 20 {
		path := filepath.Join(root, fmt.Sprint(i))
		if os.WriteFile(path, nil, 0o600) != nil {
			break
		}
		taken = append(taken, path)
	}
	requireFull(t, storagetest.NewStore(t, p).Open(t.Context()))
	for _, path := range taken {
		require.NoError(t, os.Remove(path))
	}
	require.Equal(t, map[string]string{"a": "1"}, storagetest.OpenStore(t, p).All(t, t.Context()))
}

func TestStats(t *testing.T) {
	t.Parallel()
	p, path := filledStore(t)
	s := storagetest.NewStore(t, p)
	before := s.Stats()
	require.Positive(t, before.Free)
	require.EqualValues(t, len(storagetest.MustRead(t, path)), before.File)
	require.Zero(t, before.Journal)
	require.NoError(t, s.Open(t.Context()))
	release := s.BlockWriter(t)
	done := make(chan error)
	go func() { done <- s.Insert(context.WithoutCancel(t.Context()), "a", "1") }()
	s.AwaitQueued(t, 1)
	require.Equal(t, 1, s.Stats().Queued)
	release()
	require.NoError(t, <-done)
	require.Positive(t, s.Stats().Journal)
	require.Empty(t, s.Stats().Corrupt)
	require.NoError(t, s.Close(t.Context()))

	require.NoError(t, os.Truncate(path, 5000))
	s = storagetest.NewStore(t, p)
	require.ErrorIs(t, s.Open(t.Context()), store.ErrCorrupt)
	require.Contains(t, s.Stats().Corrupt, path)
}
