package migrate_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/deploy/migrate"
)

const createShelves = "-- +goose Up\nCREATE TABLE shelves (id text PRIMARY KEY, label text);\n"

// folderWith returns a first migration, and further files as they are.
func folderWith(files map[string]string) fstest.MapFS {
	folder := fstest.MapFS{"00001_shelves.sql": {Data: []byte(createShelves)}}
	for name, text := range files {
		folder[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return folder
}

func TestFilesThatWouldBeSkippedAreRefused(t *testing.T) {
	t.Parallel()
	for want, names := range map[string][]string{
		"it never runs with this name": {
			"00002-add.sql", "00002.sql", "V2__add.sql", "0000_add.sql", "2026-03-01_add.sql", "00002_add.SQL", "add.sql", "00002_add.sql.txt",
			"00002_add.pgsql", "00002_add", "00002_add.slq", "1.1_add.sql", "postgres/add.sql",
		},
		"it never runs in this folder":   {"more/00002_add.sql", "Postgres/00001_shelves.sql", "postgres/old/00002_add.sql", "2_add/up.sql"},
		"holon never undoes a migration": {"00002_add.down.sql", "00001_shelves.down.sql"},
		"holon runs no migrations in Go": {"00002_add.go"},
		"it has the number of":           {"1_add.sql"},
		"it is never read":               {"Bytewise.txt", "bytewise.txt.txt", "postgres/bytewise.txt"},
	} {
		for _, name := range names {
			require.ErrorContains(t, migrate.CheckFiles(folderWith(map[string]string{name: deleteBook})), name+": "+want)
		}
	}
}

func TestTextsThatWouldBeMisreadAreRefused(t *testing.T) {
	t.Parallel()
	check := func(text string) error { return migrate.CheckFiles(folderWith(map[string]string{"2_a.sql": text})) }
	for want, lines := range map[string][]string{
		"would be ignored": {
			"-- +holon Portable", "--+holon portabel", "-- + holon portable", "-- +holon breaks old releases", "-- holon portable",
			"-- holon:portable", "/* +holon portable */", "--- +holon portable", "-- +hollon portable", "-- +portable", "-- +holon",
			"SELECT 1; -- +holon breaks older releases",
		},
		"is no annotation of goose": {
			"-- +goose Dwon", "  -- +goose Down", "-- goose Down", "-- +Goose Down", "-- + goose Down", "/* +goose Down */", "-- +gose Down",
			"-- -- +goose Down", "SELECT 1; -- +goose Down", "-- goose NO TRANSACTION", "-- +migrate Down", "-- migrate:down", "-- Down",
			"-- Down Migration", "---- create above / drop below ----",
		},
	} {
		for _, line := range lines {
			err := check(deleteBook + line + "\r\nDROP TABLE shelves;\n")
			require.ErrorContains(t, err, `2_a.sql: line 3: "`+strings.TrimSpace(line)+`" `+want)
		}
	}
	for text, want := range map[string]string{
		"":                                      `put the line "-- +goose Up"`,
		"SELECT 1;":                             `put the line "-- +goose Up"`,
		"SELECT 1;\n" + deleteBook:              `put the line "-- +goose Up"`,
		deleteBook + deleteBook:                 "duplicate '-- +goose Up'",
		deleteBook + "SELECT 1":                 `end the statement with ";"`,
		deleteBook + "-- +goose StatementBegin": "missing '-- +goose StatementEnd'",
		deleteBook + "-- next\rSELECT 1;":       "line 3 ends with CR alone",
		deleteBook + "SELECT 'Caf\xe9';":        "line 3",
	} {
		err := check(text)
		require.ErrorContains(t, err, "2_a.sql: ", text)
		require.ErrorContains(t, err, want)
	}
}

func TestClearFilesPass(t *testing.T) {
	t.Parallel()
	require.NoError(t, migrate.CheckFiles(fstest.MapFS{}))
	require.NoError(t, migrate.CheckFiles(folderWith(map[string]string{
		"README.md": createShelves, "00002_notes.md": createShelves, "00002_rows.csv": "Caf\xe9", "logo.png": "\xff", "embed.go": "package a",
		"00001_shelves.sql~": createShelves, "._00001_shelves.sql": "\xff", "bytewise.txt": "shelves.label # notes\r\nshelves\n",
		"queries/shelves.sql": "-- name: Shelves :many\nSELECT * FROM shelves;", "shelves.sql.go": "package a",
		"2_a.up.sql": "\ufeff--+holon portable\r\n-- +HOLON  Breaks older releases\r\n--+goose up\r\nSELECT 1;\r\n-- +goose DOWN \r\nSELECT 2;",
		"3_none.sql": "-- +goose Up",
		"4_prose.sql": "-- The line +holon portable is not needed, and holon portable is no line.\n-- +goose Up\n-- Scale down\n" +
			"INSERT INTO shelves VALUES ('-- +goose Down', '\n-- Down\n'); -- down\nSELECT 1; -- +1 down\n",
		"5_variable.sql": "-- +goose Up\n-- +goose ENVSUB ON\nSELECT '${HOLON_TEST_UNSET?is needed}';",
	})))
}

func TestFoldersWithoutMigrationsAreRefused(t *testing.T) {
	t.Parallel()
	require.ErrorContains(t, migrate.CheckFiles(os.DirFS(filepath.Join(t.TempDir(), "misspelt"))), "cannot be read")
	require.ErrorContains(t, migrate.CheckFiles(fstest.MapFS{"pages/index.html": {}}), "no file is a migration")
	require.ErrorContains(t, migrate.CheckFiles(fstest.MapFS{"db/migrations/1_a.sql": {Data: []byte(createShelves)}}), "with fs.Sub")
}

func TestAllFaultsAreNamedBeforeAnythingChanges(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(filepath.Join(t.TempDir(), "data"))
	p.Migrations = folderWith(map[string]string{
		"postgres/00001_shelves.sql": "-- +holon portabel\n" + createShelves, "00002_add.sql": deleteBook, "shop.sql": deleteBook,
		"bytewise.txt": "shelves.lable\nShelves.id\n",
	})
	_, err := moduledb.New(p)
	for _, want := range []string{
		"postgres/00001_shelves.sql: line 1", "00002_add.sql: it never runs on PostgreSQL", "shop.sql: it never runs",
		`bytewise.txt: no migration has "shelves.lable"`, `bytewise.txt: no migration has "Shelves.id"`,
	} {
		require.ErrorContains(t, err, want)
	}
	require.NoDirExists(t, p.Dir)
}

// A renamed column keeps its collation, but would not get one in a fresh database.
func TestBytewiseListFollowsRenames(t *testing.T) {
	t.Parallel()
	const renameColumn = "ALTER TABLE shelves RENAME COLUMN label TO title;"
	for later, isStale := range map[string]bool{
		renameColumn: true,
		"ALTER TABLE IF EXISTS shelves RENAME TO racks;":                                   true,
		renameColumn + "CREATE TABLE boxes (label text);":                                  true,
		renameColumn + "ALTER TABLE shelves ADD label text;":                               false,
		"ALTER TABLE shelves RENAME TO old; ALTER TABLE new RENAME TO shelves;":            false,
		"ALTER TABLE shelves RENAME id TO number; ALTER TABLE boxes RENAME label TO name;": false,
	} {
		err := migrate.CheckFiles(folderWith(map[string]string{"00002_a.sql": "-- +goose Up\n" + later, "bytewise.txt": "shelves.label"}))
		if isStale {
			require.ErrorContains(t, err, `bytewise.txt: 00002_a.sql renames "shelves.label"`, later)
		} else {
			require.NoError(t, err, later)
		}
	}
}
