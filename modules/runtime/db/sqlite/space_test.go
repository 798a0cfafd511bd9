package sqlite_test

import (
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/db/store"
	"holon/transport/runtime/testkit/testenv"
)

// TestFreeSpaceReturnsToTheDisk fills a store and empties it. The free space must be reusable at once, and most of it must return to the
// disk without further writes.
func TestFreeSpaceReturnsToTheDisk(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.Params(t.TempDir()))
	require.NoError(t, s.Insert(t.Context(), "kept", "1"))
	s.Fill(t, "", 60)
	require.Greater(t, s.Stats().File+s.Stats().Journal, int64(60<<20))
	s.Clear(t)
	require.Eventually(t, func() bool { return s.Reusable() > 40<<20 }, time.Minute, time.Millisecond)
	require.Eventually(t, func() bool { return s.Stats().File < 20<<20 }, time.Minute, 10*time.Millisecond)
	require.Less(t, s.Reusable(), int64(20<<20))
	require.Equal(t, map[string]string{"kept": "1"}, s.All(t, t.Context()))
}

// TestCompact shrinks the file of an early release, which never returns space by itself.
func TestCompact(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	s := storagetest.NewStore(t, p)
	require.NoError(t, s.Open(t.Context()))
	require.NoError(t, s.Close(t.Context()))
	early, err := sql.Open("sqlite", filepath.Join(p.Dir, "order.db"))
	require.NoError(t, err)
	early.SetMaxOpenConns(1)
	_, err = early.ExecContext(t.Context(), "PRAGMA auto_vacuum = NONE; VACUUM")
	require.NoError(t, errors.Join(err, early.Close()))

	s = storagetest.NewStore(t, p)
	require.NoError(t, s.Open(t.Context()))
	require.False(t, sqlite.Shrinks(s.DB))
	require.NoError(t, s.Insert(t.Context(), "kept", "1"))
	s.Fill(t, "", 60)
	s.Clear(t)
	_, err = sqlite.Compact(t.Context(), p.Dir, "order")
	var locked *disk.LockedError
	require.ErrorAs(t, err, &locked)
	require.NoError(t, s.Close(t.Context()))
	id := s.StoreID()

	s = storagetest.NewStore(t, p)
	require.NoError(t, s.Open(t.Context()))
	require.Greater(t, s.Reusable(), int64(50<<20), "known before the first write")
	require.NoError(t, s.Close(t.Context()))

	done, err := sqlite.Compact(t.Context(), p.Dir, "order")
	require.NoError(t, err)
	require.Greater(t, done.Before, int64(60<<20))
	require.Less(t, done.After, int64(1<<20))
	s = storagetest.OpenStore(t, p)
	require.Equal(t, id, s.StoreID())
	require.Equal(t, map[string]string{"kept": "1"}, s.All(t, t.Context()))
	require.True(t, sqlite.Shrinks(s.DB))
}

func TestCompactRefuses(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, err := sqlite.Compact(t.Context(), dir, "order")
	require.ErrorIs(t, err, os.ErrNotExist)
	p, path := filledStore(t)
	whole := storagetest.MustRead(t, path)
	require.NoError(t, os.Rename(path, filepath.Join(p.Dir, "user.db")))
	_, err = sqlite.Compact(t.Context(), p.Dir, "user")
	var foreign *store.ForeignError
	require.ErrorAs(t, err, &foreign)
	require.Equal(t, "order", foreign.Owner)
	require.Equal(t, whole, storagetest.MustRead(t, filepath.Join(p.Dir, "user.db")))

	require.NoError(t, os.WriteFile(path, whole[:len(whole)-4096], 0o600))
	_, err = sqlite.Compact(t.Context(), p.Dir, "order")
	require.ErrorIs(t, err, store.ErrCorrupt)
}
