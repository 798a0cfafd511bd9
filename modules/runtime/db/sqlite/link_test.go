package sqlite_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/db/store"
)

// linkedStore makes a data dir whose file is a link to another place, and returns the parameters of its store.
func linkedStore(t *testing.T, to string) moduledb.Params {
	t.Helper()
	p := storagetest.Params(t.TempDir())
	require.NoError(t, os.Symlink(to, filepath.Join(p.Dir, "order.db")))
	return p
}

func TestLinkedFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "order.db")
	p := linkedStore(t, path)
	s := storagetest.OpenStore(t, p)
	require.NoError(t, s.Insert(t.Context(), "a", "1"))
	require.FileExists(t, path+"-wal")
	require.Positive(t, s.Stats().Journal)
	require.NoError(t, s.Check(t.Context()))
}

func TestLinkedFileAfterAnUncleanStop(t *testing.T) {
	t.Parallel()
	_, path := crashedStore(t)
	whole := storagetest.MustRead(t, path)
	bad := append([]byte{}, whole...)
	clear(bad[len(bad)/2:])
	require.NoError(t, os.WriteFile(path, bad, 0o600))
	p := linkedStore(t, path)
	require.ErrorIs(t, storagetest.NewStore(t, p).Open(t.Context()), store.ErrCorrupt, "it was looked at")
	require.Equal(t, bad, storagetest.MustRead(t, path))
	require.NoError(t, os.WriteFile(path, whole, 0o600))
	require.Contains(t, storagetest.OpenStore(t, p).All(t, t.Context()), "journalled")
}

func TestLinkedJournalWithoutItsFile(t *testing.T) {
	t.Parallel()
	_, path := crashedStore(t)
	journal := storagetest.MustRead(t, path+"-wal")
	require.NoError(t, os.Remove(path))
	relative := storagetest.Params(t.TempDir())
	to, err := filepath.Rel(relative.Dir, path)
	require.NoError(t, err)
	require.NoError(t, os.Symlink(to, filepath.Join(relative.Dir, "order.db")))
	for _, p := range []moduledb.Params{linkedStore(t, path), relative} {
		require.ErrorIs(t, storagetest.NewStore(t, p).Open(t.Context()), store.ErrCorrupt)
		require.Equal(t, journal, storagetest.MustRead(t, path+"-wal"))
	}
}
