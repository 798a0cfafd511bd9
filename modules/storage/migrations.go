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
	"sync"
	"sync/atomic"
	"time"

	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/database"

	"holon/modules/storage/internal/portable"
)

// migrationSet holds all migrations that this binary has for one database: the module's own, and those of attached components such as
// the event log. Both engines use it to compare a database with this binary.
type migrationSet struct {
	module, release string
	// moduleFiles are the migrations of the module itself.
	moduleFiles fs.FS
	parts       []schemaComponent
	onPostgres  bool
	log         *slog.Logger
	// location returns the path or address of the database, for error messages.
	location func() string
	progress *openProgress
	// isPortable reports whether the module has asked for portable columns, with the line portable.Directive in a migration. SQLite
	// and PostgreSQL then return the same Go values for a column.
	isPortable func() bool
	// ownTables returns the tables that the module's own migrations create.
	ownTables func() []string
	// reservedTableNames caches the result of findReservedTableNames.
	reservedTableNames func() []string
	// handedOver is the argument of Unopened.SetHandedOver. digest and handovers are the arguments of Unopened.SetRelease.
	handedOver []string
	digest     string
	handovers  []Handover
	// problems holds the portability problems that Open has found in the SQLite schema, for DB.Problems.
	problems atomic.Pointer[[]Problem]
}

// schemaComponent is a named set of migrations in a module's database. It belongs either to the module itself, or to a component that
// DB.Attach has added, such as the event log.
type schemaComponent struct {
	// name is the name of the component or module. table is the table in which goose records its applied migrations.
	name, table string
	migrations  fs.FS
}

// partPrefix keeps a module and a component with the same name apart. It is put before the name of the component, such as the event
// log.
const partPrefix = "part "

// versionSuffix ends the name of each table in which goose records migrations.
const versionSuffix = "_version"

// setModuleFiles gives the set the module's own migrations. It must be called before any other method.
func (s *migrationSet) setModuleFiles(files fs.FS) {
	s.moduleFiles = portable.ConvertToUTF8(files)
	s.isPortable = sync.OnceValue(func() bool { return portable.HasPortableMigration(s.moduleFiles) })
	s.ownTables = sync.OnceValue(func() []string { return portable.TablesAfterMigrations(s.moduleFiles, ".", postgresFolder) })
	s.reservedTableNames = sync.OnceValue(s.findReservedTableNames)
}

// attach adds the migrations of a component, as storage.DB.Attach describes.
func (s *migrationSet) attach(name string, migrations fs.FS) {
	p := schemaComponent{name, name + versionSuffix, portable.ConvertToUTF8(migrations)}
	if name == s.module {
		p.name = partPrefix + name
	}
	s.parts = append(s.parts, p)
}

// componentsAndModule returns the attached components, such as the event log, and then the module itself. They are migrated in this order.
func (s *migrationSet) componentsAndModule() []schemaComponent {
	return append(slices.Clone(s.parts), schemaComponent{s.module, goose.DefaultTablename, s.moduleFiles})
}

// latestMigrationVersions returns the highest migration number that this binary has for the module and for each attached component. The keys
// are their names. The number is 0 if there is no migration.
func (s *migrationSet) latestMigrationVersions() map[string]int64 {
	versions := make(map[string]int64)
	for _, p := range s.componentsAndModule() {
		files := p.migrations
		if s.onPostgres {
			files = postgresMigrations(files)
		}
		versions[p.name] = 0
		for _, name := range sortedMigrations(files) {
			versions[p.name] = migrationVersion(name)
		}
	}
	return versions
}

// needsMigration reports whether this binary has migrations that have not run on db. It returns a *LaterSchemaError if db has run
// migrations that this binary lacks.
func (s *migrationSet) needsMigration(ctx context.Context, db querier) (pending bool, err error) {
	latest := s.latestMigrationVersions()
	for _, p := range s.componentsAndModule() {
		binaryVersion := latest[p.name]
		if binaryVersion == 0 {
			continue // a module that only subscribes to events has no tables of its own
		}
		var dbVersion int64
		if err := db.QueryRowContext(ctx, `SELECT coalesce(max(version_id), 0) FROM `+quoteName(p.table)).Scan(&dbVersion); err != nil {
			return false, fmt.Errorf("read schema version of %s: %w", p.name, err)
		}
		if dbVersion > binaryVersion {
			return false, &LaterSchemaError{Module: s.module, Part: p.name, Path: s.location(), Has: dbVersion, Knows: binaryVersion}
		}
		pending = pending || dbVersion < binaryVersion
	}
	return pending, nil
}

// migrationHistory pairs a set of migration files with the database table that lists which of them have run. The module and each
// attached component have their own history.
type migrationHistory struct {
	name       string
	migrations fs.FS
	provider   *goose.Provider
	// versions is the table of the migrations that have run.
	versions database.Store
	// allowsOutOfOrder reports whether a migration may run after a migration with a higher number. This lets an author add a file
	// later that was forgotten in the separate migrations folder for PostgreSQL.
	allowsOutOfOrder func(*goose.Source) bool
}

// newGooseProvider returns a migration runner of the library goose. goose's check of the migration order is turned off.
// migrationHistory.pendingMigrations checks the order instead, so that the error can name the file.
func newGooseProvider(db *sql.DB, migrations fs.FS, versions database.Store, options ...goose.ProviderOption) (*goose.Provider, error) {
	p, err := goose.NewProvider(goose.DialectCustom, db, migrations, append(options, goose.WithStore(versions), goose.WithDisableGlobalRegistry(true))...)
	return p, withMigrationAdvice(err)
}

// pendingMigrations returns the migrations that have not run yet, in order. dbVersion is the highest migration number that has run. A pending
// migration with a lower number is an error, unless allowsOutOfOrder permits it.
func (h migrationHistory) pendingMigrations(ctx context.Context, db *sql.DB) (pending []*goose.Source, dbVersion int64, err error) {
	if _, err := h.provider.GetDBVersion(ctx); err != nil { // creates the version table if it is missing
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

// runPendingMigrations calls run for each pending migration, with the migration's text. It adds the file name to an error.
func (h migrationHistory) runPendingMigrations(ctx context.Context, db *sql.DB, log *slog.Logger, run func(m *goose.Source, text string) error) error {
	pending, dbVersion, err := h.pendingMigrations(ctx, db)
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
		if err != nil {
			return fmt.Errorf("%s: %w", m.Path, withMigrationAdvice(err))
		}
		log.Debug("migration applied", "version", m.Version, "of", h.name, "took", time.Since(began).String())
	}
	return err
}

// postgresFolder is the subfolder with the PostgreSQL versions of the migrations, for modules whose SQL differs between the engines.
const postgresFolder = "postgres"

func hasPostgresFolder(migrations fs.FS) bool {
	_, err := fs.Stat(migrations, postgresFolder)
	return !errors.Is(err, fs.ErrNotExist)
}

// postgresMigrations returns the migrations to run on PostgreSQL. They are in the subfolder "postgres" if it exists. Otherwise both
// engines use the same files.
func postgresMigrations(migrations fs.FS) fs.FS {
	if hasPostgresFolder(migrations) {
		migrations, _ = fs.Sub(migrations, postgresFolder) // Sub fails only for an invalid name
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

// remedies adds advice to unhelpful migration errors. Each entry has a pattern for the error's text, and the advice for the
// migration's author. The first match wins.
var remedies = [...][2]string{
	{`(?s)duplicate migration version.*\.down\.sql`, `holon reads goose's format: remove the .down.sql files, and begin each other file with the line "-- +goose Up"`},
	{`duplicate migration version`, "give the file that has not run a higher number than all others"},
	{`unexpected state 0|must start with '-- \+goose Up'`, `put the line "-- +goose Up" before the first statement`},
	{`unterminated|incomplete input|unrecognized token: "'|at end of input|missing semicolon`, `a statement ends at the first line that ends with ";": ` +
		`put a function, trigger or text with such lines between the lines "-- +goose StatementBegin" and "-- +goose StatementEnd"`},
	{`inside a transaction|within a transaction`, `put the statement into a file of its own, with the line "-- +goose NO TRANSACTION"`},
}

// withMigrationAdvice adds advice on how to fix a migration error, if the error's text is a known one.
func withMigrationAdvice(err error) error {
	for _, r := range remedies {
		if err != nil && regexp.MustCompile(r[0]).MatchString(err.Error()) {
			return fmt.Errorf("%w; %s", err, r[1])
		}
	}
	return err
}
