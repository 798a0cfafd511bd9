package migrate_test

import (
	"maps"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/deploy/migrate"
)

// withFiles gives p the first migration of library, and further files as they are.
func withFiles(p moduledb.Params, files map[string]string) moduledb.Params {
	p = library(p, "")
	for name, text := range files {
		p.Migrations.(fstest.MapFS)[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return p
}

const deleteBook = "-- +goose Up\nDELETE FROM books WHERE id = 1;\n"

func TestDirectivesWithOtherBlanks(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		requireBooks(t, withFiles(p, map[string]string{"00002_a.sql": "--+holon breaks older releases\r\n" + deleteBook}), "2:1 3:2")
		_, err := queryOnWriter(t, withFiles(p, nil), selectBooks)
		require.ErrorAs(t, err, new(*migrate.NewerStoreError))
	})
}

func TestErrorsOfMigrationsNameFileAndRemedy(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		body := "CREATE TRIGGER t AFTER INSERT ON books BEGIN\nSELECT 1;\nEND;"
		if p.Server != nil {
			body = "CREATE FUNCTION f() RETURNS int LANGUAGE plpgsql AS $$ BEGIN\nRETURN 1;\nEND $$;"
		}
		for want, files := range map[string]map[string]string{
			`00002_a.sql: .*"-- \+goose StatementBegin"`: {"00002_a.sql": "-- +goose Up\n" + body},
			`00002_a.sql: .*"-- \+goose NO TRANSACTION"`: {"00002_a.sql": "-- +goose Up\nVACUUM;"},
			`00002_a.sql: .*nowhere`:                     {"00002_a.sql": "-- +goose Up\nDELETE FROM nowhere;"},
		} {
			_, err := queryOnWriter(t, withFiles(p, files), selectBooks)
			require.Error(t, err, want)
			require.Regexp(t, "(?s)"+want, err.Error())
		}
	})
}

func TestTriggersNeedNoSemicolonBeforeStatementEnd(t *testing.T) {
	t.Parallel()
	trigger := func(name string) string {
		return "-- +goose StatementBegin\nCREATE TRIGGER " + name + " AFTER INSERT ON books BEGIN\nSELECT 1;\nEND\n-- +goose StatementEnd\n"
	}
	requireBooks(t, library(storagetest.Params(t.TempDir()), "", trigger("a")+trigger("b")), allBooks)
}

func TestMigrationOfAMergedBranch(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		files := map[string]string{"00009_ours.sql": "-- +goose Up"}
		requireBooks(t, withFiles(p, files), allBooks)
		files["00005_theirs.sql"] = deleteBook
		_, err := queryOnWriter(t, withFiles(p, files), selectBooks)
		require.ErrorContains(t, err, "00005_theirs.sql has not run, but migration 9 has")
		require.ErrorContains(t, err, "a number above 9")

		// With a folder for the server, the same file runs. Package release refuses it, unless the operator accepts it.
		p = withFiles(p, files)
		both := p.Migrations.(fstest.MapFS)
		for name, file := range maps.Clone(both) {
			both["postgres/"+name] = file
		}
		requireBooks(t, p, "2:1 3:2")
		if p.Server == nil {
			both["00006_rebuild.sql"] = storagetest.Migration(rebuildAuthors)
			both["postgres/00006_rebuild.sql"] = storagetest.Migration("")
			_, err = queryOnWriter(t, p, selectBooks)
			require.ErrorContains(t, err, "00006_rebuild.sql has not run", "it would drop the columns of later migrations")
		}
	})
}
