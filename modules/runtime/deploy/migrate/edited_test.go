package migrate_test

import (
	"database/sql"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/db/store"
)

// TestEditedMigration checks that every start warns until the edit is undone. Changes to comments and white space cause no warning.
func TestEditedMigration(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	first := string(storagetest.Schema["00001_notes.sql"].Data)
	start := func(migration string) string {
		log, text := storagetest.BufferLogger()
		p.Log = log
		p.Migrations = fstest.MapFS{"00001_notes.sql": {Data: []byte(migration)}}
		storagetest.OpenAndClose(t, p)
		return text.String()
	}
	require.NotContains(t, start(first), "WARN")
	edited := strings.Replace(first, "CREATE TABLE notes (", "CREATE TABLE notes (colour TEXT,", 1)
	require.NotEqual(t, first, edited)
	for range 2 {
		text := start(edited)
		require.Contains(t, text, "a migration was changed after it had run here")
		require.Contains(t, text, "file=00001_notes.sql")
	}
	require.NotContains(t, start("-- What people write down.\n"+strings.ReplaceAll(first, "\n", "\r\n\n")), "WARN")
}

// TestStoreWithoutDigests opens a store of an earlier release, which has no digests of migrations, and checks that they are recorded from
// then on.
func TestStoreWithoutDigests(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	storagetest.OpenAndClose(t, p)
	db, err := sql.Open("sqlite", filepath.Join(p.Dir, store.FileOf(p.Module)))
	require.NoError(t, err)
	defer db.Close()
	_, err = db.ExecContext(t.Context(), `DROP TABLE holon_migrations`)
	require.NoError(t, err)
	log, text := storagetest.BufferLogger()
	p.Log = log
	storagetest.OpenAndClose(t, p)
	require.NotContains(t, text.String(), "WARN")
	var remembered int
	require.NoError(t, db.QueryRowContext(t.Context(), `SELECT count(*) FROM holon_migrations`).Scan(&remembered))
	require.Equal(t, 1, remembered)
}
