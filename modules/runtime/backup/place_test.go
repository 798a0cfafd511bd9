package backup_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/backup"
	"holon/modules/runtime/db/store"
	"holon/transport/runtime/testkit/testenv"
)

// nobody is the user who owns the data dir when root runs the restore.
const nobody = 65534

func requireOwnedByNobody(t *testing.T, dir string) {
	t.Helper()
	require.NoError(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		require.NoError(t, err)
		info, err := os.Lstat(path)
		require.NoError(t, err)
		s := info.Sys().(*syscall.Stat_t)
		require.Equal(t, [2]uint32{nobody, nobody}, [2]uint32{s.Uid, s.Gid}, path)
		return nil
	}))
}

func TestRestoreByRoot(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can restore for a node of another user")
	}
	_, _, p := storesWithBackup(t)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "alpha.db"), []byte("old"), 0o600))
	require.NoError(t, os.Chown(dir, nobody, nobody))
	require.NoError(t, os.Chown(filepath.Join(dir, "alpha.db"), nobody, nobody))
	request := backup.RestoreParams{From: p.To, DataDir: dir, Prepare: rearm}
	_, err := backup.Restore(t.Context(), request)
	var exists *backup.ExistsError
	require.ErrorAs(t, err, &exists)
	require.Contains(t, dirEntries(t, dir), "alpha.lock")
	requireOwnedByNobody(t, dir)

	request.Replace = true
	request.BeforeStep(func(step string) error {
		requireOwnedByNobody(t, dir)
		if step == "place alpha" {
			return errors.New("crash")
		}
		return nil
	})
	_, err = backup.Restore(t.Context(), request)
	require.ErrorContains(t, err, "crash")
	require.FileExists(t, store.SwapFile(dir))
	request.BeforeStep(nil)
	r, err := backup.Restore(t.Context(), request)
	require.NoError(t, err)
	require.DirExists(t, r.Replaced)
	requireOwnedByNobody(t, dir)
}

// A restore clears its staging folder, so it would delete a backup in that folder before using it.
func TestRestoreFromTheStagingDir(t *testing.T) {
	t.Parallel()
	_, _, p := storesWithBackup(t)
	dir := t.TempDir()
	place := store.RestoreDir(dir)
	link := filepath.Join(t.TempDir(), "link")
	require.NoError(t, os.Symlink(place, link))
	for name, test := range map[string]struct{ place, from string }{
		"itself": {place, place}, "below": {filepath.Join(place, "a"), filepath.Join(place, "a")},
		"through a link": {filepath.Join(place, "b"), filepath.Join(link, "b")},
	} {
		t.Run(name, func(t *testing.T) {
			require.NoError(t, os.MkdirAll(filepath.Dir(test.place), 0o700))
			require.NoError(t, os.CopyFS(test.place, os.DirFS(p.To)))
			_, err := backup.Restore(t.Context(), backup.RestoreParams{From: test.from, DataDir: dir})
			require.ErrorContains(t, err, "the staging folder of a restore")
			_, err = backup.Verify(t.Context(), test.place)
			require.NoError(t, err)
		})
	}
	_, err := backup.Restore(t.Context(), backup.RestoreParams{From: p.To, DataDir: dir})
	require.ErrorContains(t, err, "which no restore has put there")
	_, err = backup.Verify(t.Context(), filepath.Join(place, "a"))
	require.NoError(t, err)
}

func TestRestoreOfALinkedFile(t *testing.T) {
	t.Parallel()
	_, _, p := storesWithBackup(t)
	dir := t.TempDir()
	require.NoError(t, os.Symlink(filepath.Join(t.TempDir(), "alpha.db"), filepath.Join(dir, "alpha.db")))
	_, err := backup.Restore(t.Context(), backup.RestoreParams{From: p.To, DataDir: dir, Replace: true})
	require.ErrorContains(t, err, "is not a regular file")
	require.ErrorContains(t, err, "move it away yourself")
	require.NoDirExists(t, store.RestoreDir(dir))
}

// The pages that Prepare changes need space twice until the commit.
func TestRestoreNeedsSpaceForPrepare(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a := openStore(t, "alpha", t.TempDir())
	a.fill(t, 2500)
	p := params(t, a)
	m, err := backup.Take(t.Context(), p)
	require.NoError(t, err)
	root := smallDisk(t, int(m.Bytes()+m.Bytes()/2+2<<20))
	request := backup.RestoreParams{From: p.To, DataDir: filepath.Join(root, "data"), Prepare: rearm}
	_, err = backup.Restore(t.Context(), request)
	var room *backup.NoSpaceError
	require.ErrorAs(t, err, &room)
	request.Prepare = nil
	_, err = backup.Restore(t.Context(), request)
	require.NoError(t, err)
}
