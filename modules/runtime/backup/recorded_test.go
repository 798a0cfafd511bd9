package backup_test

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/backup"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/store"
	"holon/transport/runtime/testkit/testenv"
)

// recordedStoreID returns the store ID that the data dir has recorded for a module.
func recordedStoreID(t *testing.T, dir, module string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, module+".store"))
	require.NoError(t, err)
	var n struct {
		Module  string `json:"module"`
		StoreID string `json:"store_id"`
	}
	require.NoError(t, json.Unmarshal(text, &n))
	require.Equal(t, module, n.Module)
	return n.StoreID
}

// requireNewStoreIDs checks that the restored stores have new IDs, and that the data dir has recorded them.
func requireNewStoreIDs(t *testing.T, r backup.RestoreResult, was ...testStore) {
	t.Helper()
	for at, s := range was {
		require.Equal(t, r.Stores[at].StoreID, recordedStoreID(t, s.Dir(), s.Module()))
		require.NotEqual(t, s.StoreID(), r.Stores[at].StoreID)
	}
}

// The record of a lost store does not count as existing data, with or without Replace.
func TestRestoreOfALostStore(t *testing.T) {
	t.Parallel()
	for name, replace := range map[string]bool{"as it is": false, "told to replace": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b, p := storesWithBackup(t)
			want := a.bodies(t)
			a.close(t)
			b.close(t)
			for _, module := range []string{"alpha", "beta"} {
				require.NoError(t, os.Remove(filepath.Join(a.Dir(), module+".db")))
				var lost *store.LostStoreError
				require.ErrorAs(t, newStore(t, module, a.Dir()).Open(t.Context()), &lost)
			}
			// The recorded store need not be the one in the backup.
			require.NoError(t, moduledb.RecordStore(a.Dir(), "beta", "01900000-0000-7000-8000-000000000000"))
			r, err := backup.Restore(t.Context(), backup.RestoreParams{From: p.To, DataDir: a.Dir(), Replace: replace})
			require.NoError(t, err)
			require.Empty(t, r.Replaced)
			requireNewStoreIDs(t, r, a, b)
			require.Equal(t, want, openStore(t, "alpha", a.Dir()).bodies(t))
			openStore(t, "beta", a.Dir())
		})
	}
}

// An empty file counts as existing data, so the restore needs Replace.
func TestRestoreOfAnEmptiedStore(t *testing.T) {
	t.Parallel()
	a, b, p := storesWithBackup(t)
	a.close(t)
	b.close(t)
	require.NoError(t, os.Truncate(filepath.Join(a.Dir(), "alpha.db"), 0))
	request := backup.RestoreParams{From: p.To, DataDir: a.Dir(), Only: []string{"alpha"}}
	_, err := backup.Restore(t.Context(), request)
	var exists *backup.ExistsError
	require.ErrorAs(t, err, &exists)
	require.Equal(t, []string{"alpha.db (0 bytes)"}, exists.Files)
	request.Replace = true
	r, err := backup.Restore(t.Context(), request)
	require.NoError(t, err)
	require.Equal(t, []string{"alpha.db", "alpha.store"}, dirEntries(t, r.Replaced))
	openStore(t, "alpha", a.Dir())
}

// A restore can replace a different store, whose files and record still match when they are moved back.
func TestRestoreOverAnotherStore(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, _, p := storesWithBackup(t)
	dir := t.TempDir()
	other := newStore(t, "alpha", dir)
	require.NoError(t, other.Open(t.Context()))
	require.NoError(t, other.insert(t.Context(), 1, "other"))
	other.close(t)
	request := backup.RestoreParams{From: p.To, DataDir: dir, Only: []string{"alpha"}, Replace: true}
	r, err := backup.Restore(t.Context(), request)
	require.NoError(t, err)
	require.Equal(t, r.Stores[0].StoreID, recordedStoreID(t, dir, "alpha"))
	newlyThere := openStore(t, "alpha", dir)
	require.Equal(t, a.bodies(t), newlyThere.bodies(t))
	newlyThere.close(t)

	require.Equal(t, other.StoreID(), recordedStoreID(t, r.Replaced, "alpha"))
	for _, name := range dirEntries(t, r.Replaced) {
		require.NoError(t, os.Rename(filepath.Join(r.Replaced, name), filepath.Join(dir, name)))
	}
	require.Equal(t, map[int]string{1: "other"}, openStore(t, "alpha", dir).bodies(t))
}

// An interrupted restore of a lost store can be finished from any step, although the old record still exists.
func TestRestoreOfALostStoreIsFinished(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	for _, last := range []string{"begin", "place alpha", "remember alpha", "place beta", "remember beta", "done"} {
		t.Run(last, func(t *testing.T) {
			t.Parallel()
			_, _, p := storesWithBackup(t)
			dir := t.TempDir()
			for _, module := range []string{"alpha", "beta"} {
				require.NoError(t, moduledb.RecordStore(dir, module, "01900000-0000-7000-8000-000000000000"))
			}
			require.NoError(t, os.WriteFile(filepath.Join(dir, "alpha.store.new"), []byte("{"), 0o600))
			request := backup.RestoreParams{From: p.To, DataDir: dir}
			request.BeforeStep(func(step string) error {
				if step == last {
					return errors.New("crash")
				}
				return nil
			})
			_, err := backup.Restore(t.Context(), request)
			require.ErrorContains(t, err, "crash")
			request.BeforeStep(nil)
			r, err := backup.Restore(t.Context(), request)
			require.NoError(t, err)
			require.Equal(t, last != "begin", r.Finished)
			require.Equal(t, []string{".restore.lock", "alpha.db", "alpha.lock", "alpha.store", "beta.db", "beta.lock", "beta.store"}, dirEntries(t, dir))
			for at, module := range []string{"alpha", "beta"} {
				require.Equal(t, r.Stores[at].StoreID, recordedStoreID(t, dir, module))
				openStore(t, module, dir)
			}
		})
	}
}
