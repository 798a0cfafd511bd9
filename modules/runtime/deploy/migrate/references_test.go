package migrate_test

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/storagetest"
)

const (
	noTransaction  = "-- +goose NO TRANSACTION\n"
	rebuildAuthors = `CREATE TABLE new_a (id bigint PRIMARY KEY, name text NOT NULL);
		INSERT INTO new_a SELECT id, name FROM authors;
		DROP TABLE authors;
		ALTER TABLE new_a RENAME TO authors;
		`
	deleteAuthor   = "DELETE FROM authors WHERE id = 1;\n"
	replaceAuthors = "DELETE FROM authors;\nINSERT INTO authors VALUES (1, 'x'), (2, 'y');\n"
	// allBooks are the books that library makes, each with its author.
	allBooks = "1:1 2:1 3:2"
)

// library gives p two authors and three books, whose foreign key has some actions, and then further migrations from 00002_m.sql on.
func library(p moduledb.Params, actions string, further ...string) moduledb.Params {
	first := `CREATE TABLE authors (id bigint PRIMARY KEY, name text);
		CREATE TABLE books (id bigint PRIMARY KEY, author bigint REFERENCES authors ` + actions + `);
		INSERT INTO authors VALUES (1, 'a'), (2, 'b');
		INSERT INTO books VALUES (1, 1), (2, 1), (3, 2);`
	files := fstest.MapFS{}
	for i, text := range append([]string{first}, further...) {
		files[fmt.Sprintf("%05d_m.sql", i+1)] = &fstest.MapFile{Data: []byte("-- +goose Up\n" + text + "\n")}
	}
	p.Migrations = files
	return p
}

// queryOnWriter opens a store and runs a query on its writer. It returns the rows separated by spaces, or the error of Open.
func queryOnWriter(t *testing.T, p moduledb.Params, query string) (string, error) {
	t.Helper()
	db, err := moduledb.New(p)
	if err != nil {
		return "", err
	}
	queries := moduledb.Bind(db, func(_ context.Context, db sqlconn.DBTX) (sqlconn.DBTX, error) { return db, nil })
	defer func() { require.NoError(t, db.Close(t.Context())) }()
	if err := db.Open(t.Context()); err != nil {
		return "", err
	}
	var all []string
	require.NoError(t, queries.Write(t.Context(), func(ctx context.Context, db sqlconn.DBTX) error {
		rows, err := db.QueryContext(ctx, query)
		if err != nil {
			return err
		}
		defer rows.Close()
		for all = nil; rows.Next(); {
			all = append(all, "")
			if err := rows.Scan(&all[len(all)-1]); err != nil {
				return err
			}
		}
		return rows.Err()
	}))
	return strings.Join(all, " "), nil
}

const selectBooks = `SELECT id || ':' || coalesce(author, 0) FROM books ORDER BY id`

func requireBooks(t *testing.T, p moduledb.Params, want string) {
	t.Helper()
	books, err := queryOnWriter(t, p, selectBooks)
	require.NoError(t, err)
	require.Equal(t, want, books)
}

// referenceCase is a migration for the schema of library. want lists the books that remain. If want is empty, the migration must fail and
// change nothing.
type referenceCase struct{ actions, migration, want string }

func (c referenceCase) run(t *testing.T, p moduledb.Params) {
	if c.want != "" {
		requireBooks(t, library(p, c.actions, c.migration), c.want)
		return
	}
	_, err := queryOnWriter(t, library(p, c.actions, c.migration), selectBooks)
	require.Error(t, err)
	requireBooks(t, library(p, c.actions), allBooks) // the release before starts
	authors, _ := queryOnWriter(t, library(p, c.actions), `SELECT id || name FROM authors ORDER BY id`)
	require.Equal(t, "1a 2b", authors)
	require.Regexp(t, `00002_m\.sql: .*books`, err.Error())
}

func TestMigrationOfParentRowsOnBothEngines(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]referenceCase{
		"cascade":         {"ON DELETE CASCADE", deleteAuthor, "3:2"},
		"no transaction":  {"ON DELETE SET NULL", noTransaction + deleteAuthor, "1:0 2:0 3:2"},
		"new keys":        {"ON UPDATE CASCADE", "UPDATE authors SET id = id + 10;", "1:11 2:11 3:12"},
		"same keys again": {"ON DELETE SET NULL", replaceAuthors, "1:0 2:0 3:0"},
		"no action":       {"", replaceAuthors, ""},
		"orphan":          {"", noTransaction + "INSERT INTO books VALUES (0, 99);", ""},
		"deferred":        {"DEFERRABLE INITIALLY DEFERRED", deleteAuthor, ""},
	} {
		t.Run(name, func(t *testing.T) { storagetest.OnBothEngines(t, c.run) })
	}
}

func TestMigrationOfParentRowsInAFile(t *testing.T) {
	t.Parallel()
	const cascade = "ON DELETE CASCADE ON UPDATE CASCADE"
	recipe := func(sql string) string {
		return noTransaction + "PRAGMA foreign_keys = OFF;\nBEGIN;\n" + sql + "COMMIT;\nPRAGMA foreign_keys = ON;\n"
	}
	for name, c := range map[string]referenceCase{
		"two rebuilds":            {cascade, recipe(rebuildAuthors) + recipe(rebuildAuthors), allBooks},
		"replace":                 {cascade, "INSERT OR REPLACE INTO authors VALUES (1, 'x');", allBooks},
		"child before parent":     {"", "INSERT INTO books VALUES (4, 3);\nINSERT INTO authors VALUES (3, 'c');", allBooks + " 4:3"},
		"new keys by hand":        {"", "UPDATE authors SET id = id + 10;\nUPDATE books SET author = author + 10;", "1:11 2:11 3:12"},
		"new keys, books not":     {"", "UPDATE authors SET id = id + 10;", ""},
		"same keys on purpose":    {cascade, "PRAGMA foreign_keys = OFF;\n" + replaceAuthors, allBooks},
		"merge and rebuild":       {cascade, "UPDATE books SET author = 2;\n" + deleteAuthor + rebuildAuthors, "1:2 2:2 3:2"},
		"vacuum":                  {cascade, noTransaction + deleteAuthor + "VACUUM;", "3:2"},
		"rebuild and vacuum":      {cascade, recipe(rebuildAuthors) + "VACUUM;", allBooks},
		"delete and rebuild":      {cascade, deleteAuthor + rebuildAuthors, ""},
		"rebuild, same keys":      {cascade, rebuildAuthors + replaceAuthors, ""},
		"rebuild, swapped keys":   {cascade, `UPDATE "authors" SET name = 'x', id = -id;UPDATE [authors] SET id = 3 + id;` + rebuildAuthors, ""},
		"rebuild that omits":      {cascade, recipe(strings.Replace(rebuildAuthors, "FROM authors", "FROM authors WHERE id = 2", 1)), ""},
		"delete, rebuild, vacuum": {cascade, recipe(deleteAuthor+rebuildAuthors) + "VACUUM;", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.run(t, storagetest.Params(t.TempDir()))
		})
	}
}

// TestLaterMigrationRepairsReferences uses migrations that work on release 0.3, which checks foreign keys only after the last migration.
func TestLaterMigrationRepairsReferences(t *testing.T) {
	t.Parallel()
	const addBook = "INSERT INTO books SELECT max(id) + 1, 2 FROM books;" // shows a migration that runs twice
	drop, rename, _ := strings.Cut(rebuildAuthors, "ALTER")
	for name, c := range map[string]struct {
		migrations []string
		want       string
	}{
		"delete, then clean up": {[]string{deleteAuthor, addBook, "DELETE FROM books WHERE author = 1;\n-- +goose Down\nDROP TABLE books;", addBook}, "3:2 4:2 5:2"},
		"rebuild in two files":  {[]string{drop, "ALTER" + rename}, allBooks},
		"unique index later": {[]string{"CREATE TABLE quotes (name text REFERENCES authors (name));", rebuildAuthors,
			"CREATE UNIQUE INDEX names ON authors (name);"}, allBooks},
		"temporary table ends": {[]string{deleteAuthor, "DELETE FROM books WHERE author = 1;\nCREATE TEMP TABLE books (id, author);"}, "3:2"},
		"no repair":            {[]string{deleteAuthor, addBook}, ""},
		"same keys again":      {[]string{"DELETE FROM authors;", "INSERT INTO authors VALUES (1, 'x'), (2, 'y');"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := storagetest.Params(t.TempDir())
			if c.want != "" {
				requireBooks(t, library(p, "", c.migrations...), c.want)
				return
			}
			_, err := queryOnWriter(t, library(p, "", c.migrations...), selectBooks)
			require.ErrorContains(t, err, "00002_m.sql: rolled back")
			requireBooks(t, library(p, ""), allBooks)
		})
	}
}

// TestErrorOfALockedOutStoreHasTheRemedy uses the file that release 0.3 left after a migration had deleted an author.
func TestErrorOfALockedOutStoreHasTheRemedy(t *testing.T) {
	t.Parallel()
	for actions, want := range map[string]string{"ON DELETE CASCADE": "3:2 4:0", "ON DELETE SET NULL": "1:0 2:0 3:2 4:0"} {
		p := library(storagetest.Params(t.TempDir()), actions)
		requireBooks(t, p, allBooks)
		db, err := sql.Open("sqlite", filepath.Join(p.Dir, "order.db"))
		require.NoError(t, err)
		_, err = db.ExecContext(t.Context(), deleteAuthor+`INSERT INTO books VALUES (4, NULL); UPDATE holon_store SET unchecked = 1`)
		require.NoError(t, err)
		require.NoError(t, db.Close())

		_, err = queryOnWriter(t, p, selectBooks)
		require.ErrorContains(t, err, "rows in books that refer to nothing in authors")
		_, repair, found := strings.Cut(err.Error(), "run: ")
		require.True(t, found, err)
		requireBooks(t, library(p, actions, rebuildAuthors, repair), want) // the rebuild is not blamed for the rows
		requireBooks(t, p, want)
	}
}
