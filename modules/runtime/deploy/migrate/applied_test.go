package migrate_test

import (
	"database/sql"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/db/store"
)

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
