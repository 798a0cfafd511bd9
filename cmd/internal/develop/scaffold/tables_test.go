package scaffold

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/storage"
	"holon/modules/storage/eventlog"
	"holon/modules/storage/schedule"
)

// TestTablesOfNewModules runs the migrations of modules whose plural is one of holon's tables, or a keyword.
func TestTablesOfNewModules(t *testing.T) {
	t.Parallel()
	log := slog.New(slog.DiscardHandler)
	dir := programIn(t, "main.go", "package main\n\nimport \"holon/cmd\"\n\nfunc main() { cmd.Main(a.Module()) }\n")
	for name, table := range map[string]string{"event": "event", "desk-change": "desk_change", "value": "value", "gift-card": "gift_cards"} {
		_, err := Module(dir, name, Plain)
		require.NoError(t, err)
		folder := filepath.Join(dir, "modules", name)
		code, err := os.ReadFile(filepath.Join(folder, packageOf(name)+".go"))
		require.NoError(t, err)
		require.Contains(t, string(code), "INSERT INTO "+table+" (")
		db, err := storage.New(storage.Params{Module: name, Dir: t.TempDir(), Migrations: os.DirFS(filepath.Join(folder, "migrations")), Log: log})
		require.NoError(t, err)
		eventlog.New(db)
		_, err = schedule.New(db, nil, log, time.Now)
		require.NoError(t, err)
		require.NoError(t, db.Open(t.Context()))
		require.NoError(t, db.Close(t.Context()))
		require.Empty(t, db.Problems())
	}
	_, err := Module(dir, "holon-claim", Plain)
	require.ErrorContains(t, err, "are reserved")
}
