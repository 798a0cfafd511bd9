package backup_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/backup"
	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/store"
	"holon/transport/runtime/testkit/testenv"
)

// killedNode returns a data dir as a killed node leaves it: the rows of alpha and beta are in their journals.
func killedNode(t *testing.T) backup.StoppedModules {
	t.Helper()
	dir, left := t.TempDir(), t.TempDir()
	openStore(t, "alpha", dir).fill(t, 50)
	openStore(t, "beta", dir).fill(t, 20)
	require.NoError(t, os.CopyFS(left, os.DirFS(dir)))
	journal, err := os.Stat(filepath.Join(left, "alpha.db-wal"))
	require.NoError(t, err)
	require.Greater(t, journal.Size(), int64(50_000))
	return backup.StoppedModules{DataDir: left, Modules: []string{"beta", "alpha", "beta"}}
}

func TestTakeStopped(t *testing.T) {
	t.Parallel()
	s, p := killedNode(t), params(t)
	p.OnPublish(func(bool) {
		require.ErrorAs(t, newStore(t, "beta", s.DataDir).Open(t.Context()), new(*disk.LockedError))
	})
	m, replacedDir, err := backup.TakeStopped(t.Context(), p, s)
	require.NoError(t, err)
	require.Empty(t, replacedDir)
	verified, err := backup.Verify(t.Context(), p.To)
	require.NoError(t, err)
	require.Equal(t, m, verified)
	require.True(t, m.Stopped)
	require.Equal(t, []string{"alpha", "beta"}, m.Modules())
	require.EqualValues(t, 50, m.Stores[0].Rows["rows"])
	require.Len(t, openStore(t, "alpha", s.DataDir).bodies(t), 50)
}

func TestTakeStoppedToMove(t *testing.T) {
	t.Parallel()
	s := killedNode(t)
	s.Modules, s.Move = []string{"alpha"}, true
	require.NoError(t, os.Remove(filepath.Join(s.DataDir, store.RecordFileOf("alpha"))))
	m, replacedDir, err := backup.TakeStopped(t.Context(), params(t), s)
	require.NoError(t, err)
	require.ErrorAs(t, newStore(t, "alpha", s.DataDir).Open(t.Context()), new(*store.LostStoreError))
	_, differences := backup.FindMovedStore(s.DataDir, m.Stores[0].StoreID)
	require.Equal(t, replacedDir, differences)
	beta := openStore(t, "beta", s.DataDir)
	_, differences = backup.FindMovedStore(s.DataDir, beta.StoreID())
	require.Empty(t, differences)
	require.Len(t, openStore(t, "alpha", replacedDir).bodies(t), 50)

	require.NoError(t, os.Rename(filepath.Join(replacedDir, "alpha.db"), filepath.Join(s.DataDir, "alpha.db")))
	_, differences = backup.FindMovedStore(s.DataDir, m.Stores[0].StoreID)
	require.Empty(t, differences, "the move was undone: if the file is missing later, it is lost")
}

// A rejected TakeStopped leaves no backup and moves no file.
func TestTakeStoppedRefuses(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	for name, c := range map[string]struct {
		harm func(t *testing.T, dir string)
		want any
	}{
		"in use": {func(t *testing.T, dir string) { openStore(t, "beta", dir) }, new(*disk.LockedError)},
		"damaged": {func(t *testing.T, dir string) {
			openStore(t, "beta", dir).close(t)
			file, err := os.ReadFile(filepath.Join(dir, "beta.db"))
			require.NoError(t, err)
			clear(file[len(file)-4096:])
			require.NoError(t, os.WriteFile(filepath.Join(dir, "beta.db"), file, 0o600))
		}, new(*store.CorruptError)},
		"another store": {func(t *testing.T, dir string) {
			require.NoError(t, moduledb.RecordStore(dir, "beta", "another"))
		}, new(*store.OtherStoreError)},
		"half restored": {func(t *testing.T, dir string) {
			require.NoError(t, os.Mkdir(store.RestoreDir(dir), 0o700))
			require.NoError(t, os.WriteFile(store.SwapFile(dir), []byte(`{"modules": ["beta"]}`), 0o600))
		}, new(*store.UnfinishedRestoreError)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, p := killedNode(t), params(t)
			s.Move = true
			c.harm(t, s.DataDir)
			_, _, err := backup.TakeStopped(t.Context(), p, s)
			require.ErrorAs(t, err, c.want)
			require.Empty(t, dirEntries(t, filepath.Dir(p.To)))
			require.FileExists(t, filepath.Join(s.DataDir, "beta.db"))
			require.Len(t, openStore(t, "alpha", s.DataDir).bodies(t), 50)
		})
	}
}
