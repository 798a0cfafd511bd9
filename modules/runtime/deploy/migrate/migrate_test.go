package migrate_test

import (
	"context"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
)

func TestNewerSchemaIsAccepted(t *testing.T) {
	t.Parallel()
	newer := storagetest.Params(t.TempDir())
	newer.Migrations = fstest.MapFS{
		"00001_notes.sql": storagetest.Schema["00001_notes.sql"],
		"00002_more.sql":  storagetest.Migration("ALTER TABLE notes ADD COLUMN colour TEXT NOT NULL DEFAULT 'white'"),
	}
	s := storagetest.NewStore(t, newer)
	require.NoError(t, s.Open(t.Context()))
	require.NoError(t, s.Insert(t.Context(), "a", "1"))
	require.NoError(t, s.Close(t.Context()))

	older := newer
	older.Migrations = storagetest.Schema
	log, text := storagetest.BufferLogger()
	older.Log = log
	s = storagetest.NewStore(t, older)
	require.NoError(t, s.Open(t.Context()))
	require.NoError(t, s.Insert(t.Context(), "b", "2"))
	require.Len(t, s.All(t, t.Context()), 2)
	require.NoError(t, s.Close(t.Context()))
	require.Contains(t, text.String(), "level=WARN")
	require.Contains(t, text.String(), "database_version=2 binary_version=1")

	log, text = storagetest.BufferLogger()
	newer.Log = log
	storagetest.OpenStore(t, newer)
	require.NotContains(t, text.String(), "WARN", "back on the newer binary")
}

func TestMigrationsAreLoggedAtDebug(t *testing.T) {
	t.Parallel()
	log, text := storagetest.BufferLogger()
	p := storagetest.Params(t.TempDir())
	p.Log = log
	storagetest.OpenStore(t, p)
	require.Contains(t, text.String(), `level=DEBUG msg="migration applied" version=1`)
	require.NotContains(t, text.String(), "level=INFO")
}

const rebuild = `
	CREATE TABLE new_notes (id TEXT PRIMARY KEY, body TEXT NOT NULL, length INTEGER NOT NULL) STRICT;
	INSERT INTO new_notes SELECT id, body, length(body) FROM notes;
	DROP TABLE notes;
	ALTER TABLE new_notes RENAME TO notes;`

func TestRebuiltTableKeepsItsReferences(t *testing.T) {
	t.Parallel()
	p := taggedStore(t)
	storagetest.AddMigration(p, "00002_rebuild.sql", rebuild)
	s := storagetest.NewStore(t, p)
	require.NoError(t, s.Open(t.Context()))
	defer s.Close(t.Context())
	require.NoError(t, s.Read(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
		var tags int
		err := q.DB.QueryRowContext(ctx, "SELECT count(*) FROM tags").Scan(&tags)
		require.Equal(t, 1, tags)
		return err
	}))
}

// TestMigrationThatBreaksReferences uses a migration that cannot be rolled back, because VACUUM must run outside a transaction.
func TestMigrationThatBreaksReferences(t *testing.T) {
	t.Parallel()
	p := library(storagetest.Params(t.TempDir()), "", noTransaction+"DROP TABLE authors;\nCREATE TABLE authors (id bigint PRIMARY KEY);\nVACUUM;")
	for range 2 {
		_, err := queryOnWriter(t, p, selectBooks)
		require.ErrorContains(t, err, "rows in books that refer to nothing in authors (the last migration is 00002_m.sql)", "a second start finds it too")
	}
}

// taggedStore returns the parameters of a closed store that holds a note and a tag that refers to it.
func taggedStore(t *testing.T) moduledb.Params {
	t.Helper()
	p := storagetest.Params(t.TempDir())
	s := storagetest.NewStore(t, p)
	require.NoError(t, s.Open(t.Context()))
	require.NoError(t, s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
		if err := q.Insert(ctx, "a", "1"); err != nil {
			return err
		}
		_, err := q.InsertTag.ExecContext(ctx, "a", "tag")
		return err
	}))
	require.NoError(t, s.Close(t.Context()))
	return p
}
