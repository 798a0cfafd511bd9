package storage_test

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
	"holon/modules/storage"
)

func (s store) clear(t *testing.T) {
	t.Helper()
	require.NoError(t, s.Write(t.Context(), func(ctx context.Context, q *notes) error {
		_, err := q.db.ExecContext(ctx, `DELETE FROM notes WHERE id <> 'kept'`)
		return err
	}))
}

// TestFreeSpaceReturnsToTheDisk fills a store and empties it. The free space must be reusable at once, and most of it must return to the
// disk without further writes.
func TestFreeSpaceReturnsToTheDisk(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := openStore(t, params(t.TempDir()))
	require.NoError(t, s.insert(t.Context(), "kept", "1"))
	s.fill(t, "", 60)
	require.Greater(t, s.Stats().File+s.Stats().Journal, int64(60<<20))
	s.clear(t)
	require.Eventually(t, func() bool { return s.Reusable() > 40<<20 }, time.Minute, time.Millisecond)
	require.Eventually(t, func() bool { return s.Stats().File < 20<<20 }, time.Minute, 10*time.Millisecond)
	require.Less(t, s.Reusable(), int64(20<<20))
	require.Equal(t, map[string]string{"kept": "1"}, s.all(t, t.Context()))
}

// TestCompact shrinks the file of an early release, which never returns space by itself.
func TestCompact(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := params(t.TempDir())
	s := newStore(t, p)
	require.NoError(t, s.Open(t.Context()))
	require.NoError(t, s.Close(t.Context()))
	early, err := sql.Open("sqlite", filepath.Join(p.Dir, "order.db"))
	require.NoError(t, err)
	early.SetMaxOpenConns(1)
	_, err = early.ExecContext(t.Context(), "PRAGMA auto_vacuum = NONE; VACUUM")
	require.NoError(t, errors.Join(err, early.Close()))

	s = newStore(t, p)
	require.NoError(t, s.Open(t.Context()))
	require.False(t, storage.Shrinks(s.DB))
	require.NoError(t, s.insert(t.Context(), "kept", "1"))
	s.fill(t, "", 60)
	s.clear(t)
	_, err = storage.Compact(t.Context(), p.Dir, "order")
	var locked *storage.LockedError
	require.ErrorAs(t, err, &locked)
	require.NoError(t, s.Close(t.Context()))
	id := s.StoreID()

	s = newStore(t, p)
	require.NoError(t, s.Open(t.Context()))
	require.Greater(t, s.Reusable(), int64(50<<20), "known before the first write")
	require.NoError(t, s.Close(t.Context()))

	done, err := storage.Compact(t.Context(), p.Dir, "order")
	require.NoError(t, err)
	require.Greater(t, done.Before, int64(60<<20))
	require.Less(t, done.After, int64(1<<20))
	s = openStore(t, p)
	require.Equal(t, id, s.StoreID())
	require.Equal(t, map[string]string{"kept": "1"}, s.all(t, t.Context()))
	require.True(t, storage.Shrinks(s.DB))
}

func TestCompactRefuses(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, err := storage.Compact(t.Context(), dir, "order")
	require.ErrorIs(t, err, os.ErrNotExist)
	p, path := filledStore(t)
	whole := mustRead(t, path)
	require.NoError(t, os.Rename(path, filepath.Join(p.Dir, "user.db")))
	_, err = storage.Compact(t.Context(), p.Dir, "user")
	var foreign *storage.ForeignError
	require.ErrorAs(t, err, &foreign)
	require.Equal(t, "order", foreign.Owner)
	require.Equal(t, whole, mustRead(t, filepath.Join(p.Dir, "user.db")))

	require.NoError(t, os.WriteFile(path, whole[:len(whole)-4096], 0o600))
	_, err = storage.Compact(t.Context(), p.Dir, "order")
	require.ErrorIs(t, err, storage.ErrCorrupt)
}
