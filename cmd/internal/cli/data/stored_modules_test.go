package data

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
)

func TestACopyBesideAStoreIsNotAModule(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	db, err := moduledb.New(moduledb.Params{Module: "gift-card", Dir: dir, Migrations: fstest.MapFS{}, Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	require.NoError(t, db.Open(t.Context()))
	require.NoError(t, db.Close(t.Context()))
	require.NoError(t, os.Link(filepath.Join(dir, "gift-card.db"), filepath.Join(dir, "gift-card-old.db")))

	stored, err := modulesWithSQLiteFiles(t.Context(), dir, nil, "holon compact")
	require.NoError(t, err)
	require.Equal(t, []string{"gift-card"}, stored)
}
