package migrate

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/pressly/goose/v3"
)

// postgresFolder is the subfolder with the PostgreSQL versions of the migrations, for modules whose SQL differs between the engines.
const postgresFolder = "postgres"

// BytewiseFile is an optional file beside the migrations. It lists the text columns that must sort by their bytes, as they do on
// SQLite. Each line has TABLE.COLUMN, or TABLE for all columns of a table. # begins a comment.
const BytewiseFile = "bytewise.txt"

// BytewiseEntries returns the tables and columns in the text of a [BytewiseFile].
func BytewiseEntries(list string) (entries []string) {
	for line := range strings.Lines(list) {
		line, _, _ = strings.Cut(line, "#")
		entries = append(entries, strings.Fields(line)...)
	}
	return entries
}

func HasPostgresFolder(migrations fs.FS) bool {
	_, err := fs.Stat(migrations, postgresFolder)
	return !errors.Is(err, fs.ErrNotExist)
}

// PostgresMigrations returns the migrations to run on PostgreSQL. They are in the subfolder "postgres" if it exists. Otherwise both
// engines use the same files.
func PostgresMigrations(migrations fs.FS) fs.FS {
	if HasPostgresFolder(migrations) {
		migrations, _ = fs.Sub(migrations, postgresFolder) // Sub fails only for an invalid name
	}
	return migrations
}

// migrationVersion returns the number in the name of a migration. It is 0 for a name that goose skips.
func migrationVersion(name string) int64 {
	version, _ := goose.NumericComponent(name)
	return version
}

// SortedMigrations returns the names of the migrations in a folder, sorted by their numbers.
func SortedMigrations(migrations fs.FS) []string {
	names, _ := fs.Glob(migrations, "*.sql") // the pattern is valid
	versions := make(map[string]int64, len(names))
	for _, name := range names {
		versions[name] = migrationVersion(name)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return versions[name] == 0 })
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(versions[a], versions[b]) })
	return names
}

// PendingOnPostgres returns the names of a component's migrations for PostgreSQL whose numbers are not among applied, in order.
func PendingOnPostgres(p Component, applied []int64) []string {
	hasRun := func(name string) bool { return slices.Contains(applied, migrationVersion(name)) }
	return slices.DeleteFunc(SortedMigrations(PostgresMigrations(p.Migrations)), hasRun)
}
