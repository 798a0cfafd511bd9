package migrate_test

import (
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/deploy/migrate"
)

func TestOlderReleaseMustNotWrite(t *testing.T) {
	t.Parallel()
	first := storagetest.ReleaseParams(storagetest.Params(t.TempDir()), "0.1.0")
	storagetest.OpenAndClose(t, first)
	added := storagetest.ReleaseParams(first, "0.2.0", "ALTER TABLE notes ADD COLUMN colour TEXT")
	storagetest.OpenAndClose(t, added)
	storagetest.OpenAndClose(t, first) // what was only added stops no release

	last := storagetest.ReleaseParams(first, "0.3.0", "ALTER TABLE notes ADD COLUMN colour TEXT", "-- +holon breaks older releases\nALTER TABLE notes ADD COLUMN size INTEGER")
	storagetest.OpenAndClose(t, last)
	file, err := sql.Open("sqlite", filepath.Join(first.Dir, store.FileOf(first.Module)))
	require.NoError(t, err)
	_, err = file.ExecContext(t.Context(), `UPDATE holon_store SET module = module || ' of release 0.3.0 or later'`) // as holon 0.6 does
	require.NoError(t, errors.Join(err, file.Close()))
	err = storagetest.NewStore(t, added).Open(t.Context())
	newer, ok := errors.AsType[*migrate.NewerStoreError](err)
	require.True(t, ok, err)
	require.Equal(t, [...]int64{3, 2}, [...]int64{newer.Needs, newer.Knows})
	require.ErrorContains(t, err, "release 0.3.0 changed")
	require.ErrorContains(t, err, "so that release 0.2.0 cannot write to it")
	require.NotErrorIs(t, err, store.ErrCorrupt)

	final := last
	final.Release = "0.4.0"
	final.Migrations.(fstest.MapFS)["00004_c.sql"] = storagetest.Migration("-- +holon breaks older releases\nALTER TABLE notes ADD COLUMN weight INTEGER")
	storagetest.OpenAndClose(t, final)
	require.ErrorContains(t, storagetest.NewStore(t, added).Open(t.Context()), "release 0.4.0 changed", "the last that broke something")
	last = final

	added.NewStore = true
	require.ErrorContains(t, storagetest.NewStore(t, added).Open(t.Context()), "release 0.4.0 changed", "asking for a new store changes nothing")
	storagetest.OpenAndClose(t, last)
	has, err := sqlite.Examine(t.Context(), filepath.Join(first.Dir, store.FileOf(first.Module)), first.Module)
	require.NoError(t, err)
	require.EqualValues(t, 4, has.Schema[first.Module])
}

// TestBreakingMigrationThatFails checks that earlier releases can still open the store afterwards.
func TestBreakingMigrationThatFails(t *testing.T) {
	t.Parallel()
	first := storagetest.ReleaseParams(storagetest.Params(t.TempDir()), "0.1.0")
	storagetest.OpenAndClose(t, first)
	next := storagetest.ReleaseParams(first, "0.2.0", "-- +holon breaks older releases\nDROP TABLE nothing_like_this")
	require.ErrorContains(t, storagetest.NewStore(t, next).Open(t.Context()), "nothing_like_this")
	storagetest.OpenAndClose(t, first)
}

// TestRecordsOfALaterFormat checks that files of a later format beside a store are rejected and left unchanged.
func TestRecordsOfALaterFormat(t *testing.T) {
	t.Parallel()
	for name, file := range map[string]func(moduledb.Params) string{
		"store": func(p moduledb.Params) string { return filepath.Join(p.Dir, store.RecordFileOf(p.Module)) },
		"swap":  func(p moduledb.Params) string { return store.SwapFile(p.Dir) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := storagetest.Params(t.TempDir())
			storagetest.OpenAndClose(t, p)
			require.NoError(t, os.MkdirAll(filepath.Dir(file(p)), 0o700))
			text := []byte(`{"format":2,"release":"0.9.0","module":{"of":"later"}}`)
			require.NoError(t, os.WriteFile(file(p), text, 0o600))
			err := storagetest.NewStore(t, p).Open(t.Context())
			require.ErrorContains(t, err, file(p)+" has format 2, written by release 0.9.0, and this release reads formats up to 1")
			now, err := os.ReadFile(file(p))
			require.NoError(t, err)
			require.Equal(t, text, now)
		})
	}
}
