package storage

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"regexp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/database"

	"holon/modules/storage/internal/pgdriver"
)

// migrationSet is all migrations that this binary has for one store: those of the module and those of its parts. Both engines use it
// to compare a database with this binary.
type migrationSet struct {
	module, release string
	// moduleFiles are the migrations of the module itself.
	moduleFiles fs.FS
	parts       []part
	onPostgres  bool
	log         *slog.Logger
	// location returns where the store is, for error messages.
	location func() string
	// isPortable reports whether a migration has portable.Directive. Then both engines return the same Go values.
	isPortable func() bool
	// problems is the result of DB.Problems.
	problems atomic.Pointer[[]Problem]
}

// part is something with tables of its own in a module's database.
type part struct {
	// name differs from the module's. table notes which migrations were applied.
	name, table string
	migrations  fs.FS
}

// partPrefix begins the name of a part that is called like its module.
const partPrefix = "part "

const versionSuffix = "_version"

// partsAndModule returns all that has migrations, in the order in which they run.
func (s *migrationSet) partsAndModule() []part {
	return append(slices.Clone(s.parts), part{s.module, goose.DefaultTablename, s.moduleFiles})
}

// forEngine returns the migrations of a part that the store's engine runs.
func (s *migrationSet) forEngine(all fs.FS) fs.FS {
	if s.onPostgres {
		return postgresMigrations(all)
	}
	return all
}

// latestVersion returns the number of the last migration that this binary has of the module or a part, 0 for a part that it lacks.
func (s *migrationSet) latestVersion(part string) (last int64) {
	for _, p := range s.partsAndModule() {
		if p.name == part {
			for _, name := range sortedMigrations(s.forEngine(p.migrations)) {
				last = migrationVersion(name)
			}
		}
	}
	return last
}

func (s *migrationSet) needsMigration(ctx context.Context, db querier) (behind bool, err error) {
	for _, h := range s.partsAndModule() {
		binaryVersion := s.latestVersion(h.name)
		if binaryVersion == 0 {
			continue // a module that only listens has no tables of its own
		}
		var dbVersion int64
		if err := db.QueryRowContext(ctx, `SELECT coalesce(max(version_id), 0) FROM `+quoteName(h.table)).Scan(&dbVersion); err != nil {
			return false, fmt.Errorf("read schema version of %s: %w", h.name, err)
		}
		if dbVersion > binaryVersion {
			return false, &LaterSchemaError{Module: s.module, Part: h.name, Path: s.location(), Has: dbVersion, Knows: binaryVersion}
		}
		behind = behind || dbVersion < binaryVersion
	}
	return behind, nil
}

// migrationHistory is the migrations of the module or of a part, and what the database has of them.
type migrationHistory struct {
	name       string
	migrations fs.FS
	provider   *goose.Provider
	// versions is the table of the migrations that have run.
	versions database.Store
	// allowsOutOfOrder reports whether a migration may run after one with a higher number. A part with a folder for the server needs that,
	// to add what warnMissingForPostgres asks for.
	allowsOutOfOrder func(*goose.Source) bool
}

// newProvider returns goose's runner of migrations. Their order is left to history.pending, whose error names the file.
func newProvider(db *sql.DB, migrations fs.FS, versions database.Store) (*goose.Provider, error) {
	p, err := goose.NewProvider(goose.DialectCustom, db, migrations, goose.WithStore(versions), goose.WithDisableGlobalRegistry(true))
	return p, withRemedy(err)
}

// pending returns the migrations that have not run, in order, and the highest number that has run.
func (h migrationHistory) pending(ctx context.Context, db *sql.DB) (pending []*goose.Source, dbVersion int64, err error) {
	if _, err := h.provider.GetDBVersion(ctx); err != nil { // this makes the table
		return nil, 0, err
	}
	applied, err := h.versions.ListMigrations(ctx, db)
	if err != nil {
		return nil, 0, err
	}
	pending = h.provider.ListSources()
	for _, m := range applied {
		pending, dbVersion = slices.DeleteFunc(pending, func(s *goose.Source) bool { return s.Version == m.Version }), max(dbVersion, m.Version)
	}
	for _, m := range pending {
		if m.Version < dbVersion && !h.allowsOutOfOrder(m) {
			return nil, 0, fmt.Errorf("%s has not run, but migration %d has, as after a merge of two branches: give the file a number above %[2]d; "+
				"a database that has run it under its old number will run it again", m.Path, dbVersion)
		}
	}
	return pending, dbVersion, nil
}

// runPending calls run with each migration that has not run, and with its text. An error names the file.
func (h migrationHistory) runPending(ctx context.Context, db *sql.DB, log *slog.Logger, run func(m *goose.Source, text string) error) error {
	pending, dbVersion, err := h.pending(ctx, db)
	for _, m := range pending {
		if m.Version < dbVersion {
			log.Warn("a migration runs after one with a higher number", "version", m.Version, "after", dbVersion, "of", h.name,
				"hint", "check that their order does not matter")
		}
		began := time.Now()
		text, err := fs.ReadFile(h.migrations, m.Path)
		if err == nil {
			err = run(m, string(text))
		}
		if partial, ok := errors.AsType[*goose.PartialError](err); ok {
			err = partial.Err // it only adds the number
		}
		if err != nil {
			return fmt.Errorf("%s: %w", m.Path, withRemedy(err))
		}
		log.Debug("migration applied", "version", m.Version, "of", h.name, "took", time.Since(began).String())
	}
	return err
}

// runAndReset runs a migration on the one connection of pool, and then removes what the migration has left on the session.
func (h migrationHistory) runAndReset(ctx context.Context, pool *sql.DB, m *goose.Source) error {
	provider, err := newProvider(pool, h.migrations, h.versions)
	if err == nil {
		_, err = provider.ApplyVersion(ctx, m.Version, true)
	}
	if err != nil {
		return err
	}
	return withSession(ctx, pool, func(session *pgdriver.Session) error { return session.Reset(ctx) })
}

// postgresFolder is where migrations have those for a server, when their SQL is not the same.
const postgresFolder = "postgres"

func hasPostgresFolder(migrations fs.FS) bool {
	_, err := fs.Stat(migrations, postgresFolder)
	return !errors.Is(err, fs.ErrNotExist)
}

// postgresMigrations returns the migrations that a server gets.
func postgresMigrations(migrations fs.FS) fs.FS {
	if hasPostgresFolder(migrations) {
		migrations, _ = fs.Sub(migrations, postgresFolder) // it fails only for an invalid name
	}
	return migrations
}

// migrationVersion returns the number in the name of a migration. It is 0 for a name that goose skips.
func migrationVersion(name string) int64 {
	version, _ := goose.NumericComponent(name)
	return version
}

// sortedMigrations returns the names of the migrations in a folder, sorted by their numbers.
func sortedMigrations(migrations fs.FS) []string {
	names, _ := fs.Glob(migrations, "*.sql") // the pattern is valid
	names = slices.DeleteFunc(names, func(name string) bool { return migrationVersion(name) == 0 })
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(migrationVersion(a), migrationVersion(b)) })
	return names
}

// remedies say what to do about the errors of goose and of the databases that do not say it. The first that matches is given.
var remedies = [...][2]string{
	{`(?s)duplicate migration version.*\.down\.sql`, `holon reads goose's format: remove the .down.sql files, and begin each other file with the line "-- +goose Up"`},
	{`duplicate migration version`, "give the file that has not run a higher number than all others"},
	{`unexpected state 0|must start with '-- \+goose Up'`, `put the line "-- +goose Up" before the first statement`},
	{`unterminated|incomplete input|unrecognized token: "'|at end of input|missing semicolon`, `a statement ends at the first line that ends with ";": ` +
		`put a function, trigger or text with such lines between the lines "-- +goose StatementBegin" and "-- +goose StatementEnd"`},
	{`inside a transaction|within a transaction`, `put the statement into a file of its own, with the line "-- +goose NO TRANSACTION"`},
}

// withRemedy adds what to do to an error of reading or running migrations.
func withRemedy(err error) error {
	for _, r := range remedies {
		if err != nil && regexp.MustCompile(r[0]).MatchString(err.Error()) {
			return fmt.Errorf("%w; %s", err, r[1])
		}
	}
	return err
}
