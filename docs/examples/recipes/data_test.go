package main

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"path"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/docs/examples/recipes/internal/note"
	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// This file has samples of docs/data.md.

func readNote(ctx context.Context, db *sql.DB, id int64) (n note.Note, err error) {
	err = db.QueryRowContext(ctx, `SELECT id, title FROM notes WHERE id = $1`, id).Scan(&n.ID, &n.Title)
	if errors.Is(err, sql.ErrNoRows) {
		return n, status.New(status.NotFound, "note_not_found", "there is no note %d", id)
	}
	return n, err
}

func searchNotes(ctx context.Context, db *sql.DB, word string) ([]note.Note, error) {
	fields := func(n *note.Note) []any { return []any{&n.ID, &n.Title} }
	return storage.Select(ctx, db, fields,
		`SELECT id, title FROM notes WHERE lower(title) LIKE lower($1) ESCAPE '\' ORDER BY id LIMIT 100`, storage.Containing(word))
}

func removeDrafts(ctx context.Context, db *sql.DB) error {
	return storage.TransactAt(ctx, db, sql.LevelReadCommitted, func(ctx context.Context) error {
		_, err := db.ExecContext(ctx, `DELETE FROM notes WHERE draft`)
		return err
	})
}

// startPinnedNotes starts a module with both migrations of the page, and returns its database.
func startPinnedNotes(t *testing.T, mode modulestest.Mode) (db *sql.DB) {
	t.Helper()
	migrations := fstest.MapFS{}
	for _, file := range []string{"internal/note/notefx/migrations/00001_notes.sql", "testdata/pinned_notes/00002_pinned.sql"} {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		migrations[path.Base(file)] = &fstest.MapFile{Data: text}
	}
	m := modules.New(contract.Contract{Module: "note", Major: 1}, fx.Populate(&db),
		modules.Database(migrations), modules.SharedCommits(),
	)
	modulestest.Start(t, mode, []modules.Module{m})
	return db
}

func TestDataSamples(t *testing.T) {
	t.Parallel()
	for _, mode := range []modulestest.Mode{modulestest.Strict, modulestest.Strict.OnPostgres()} {
		t.Run(mode.Name, func(t *testing.T) {
			if mode != modulestest.Strict {
				testenv.Slow(t)
			}
			ctx := t.Context()
			db := startPinnedNotes(t, mode)
			_, err := db.ExecContext(ctx, `INSERT INTO notes (owner, author, title, body, draft, pinned)
				VALUES ('', '', 'Özlem: 100% Plan', '', true, true), ('', '', 'Milk', '', false, false)`)
			require.NoError(t, err)

			found, err := searchNotes(ctx, db, "öZLEM: 100%")
			require.NoError(t, err)
			require.Equal(t, []note.Note{{ID: 1, Title: "Özlem: 100% Plan"}}, found)
			found, err = searchNotes(ctx, db, "M_lk")
			require.NoError(t, err)
			require.Empty(t, found)

			require.NoError(t, removeDrafts(ctx, db))
			_, err = readNote(ctx, db, 1)
			modulestest.Refused(t, err, status.NotFound, "note_not_found")
			milk, err := readNote(ctx, db, 2)
			require.NoError(t, err)
			require.Equal(t, "Milk", milk.Title)
		})
	}
}
