package migrate

import (
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/pressly/goose/v3"

	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/rowsecurity"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/store"
	"holon/transport/runtime/tenancy"
)

// Set holds all migrations that this binary has for one database: the module's own, and those of attached components such as
// the event log. Both engines use it to compare a database with this binary.
type Set struct {
	// Tenant and SharedTables are those of moduledb.Params.
	Tenant          tenancy.Name
	SharedTables    []string
	Module, Release string
	// ModuleFiles are the migrations of the module itself.
	ModuleFiles fs.FS
	Parts       []Component
	OnPostgres  bool
	Log         *slog.Logger
	// Location returns the path or address of the database, for error messages.
	Location func() string
	Progress *store.Progress
	// IsPortable reports whether the module has the line portable.Directive in a migration. SQLite then follows PostgreSQL's rules,
	// and both return the same Go values for a column.
	IsPortable func() bool
	// ownTables returns the tables that the module's own migrations create.
	ownTables func() []string
	// ReservedTables is moduledb.Params.ReservedTables.
	ReservedTables []string
	// TakenTableNames caches the result of findTakenTableNames.
	TakenTableNames func() []string
	// HandedOver is the argument of Unopened.SetHandedOver. Digest and Handovers are the arguments of Unopened.SetRelease.
	HandedOver []string
	Digest     string
	Handovers  []Handover
	// Guarded has the names of the migrations that [Upgrade.Guard] has selected.
	Guarded []string
	// problems holds the portability problems that Open has found in the SQLite schema, for moduledb.DB.Problems.
	problems atomic.Pointer[[]Problem]
}

// Component is a named set of migrations in a module's database. It belongs either to the module itself, or to a component that
// moduledb.DB.Attach has added, such as the event log.
type Component struct {
	// Name is the name of the component or module. Table is the table in which goose records its applied migrations.
	Name, Table string
	Migrations  fs.FS
}

// partPrefix keeps a module and a component with the same name apart. It is put before the name of the component, such as the event
// log.
const partPrefix = "part "

// SetModuleFiles gives the set the module's own migrations. It must be called before any other method.
func (s *Set) SetModuleFiles(files fs.FS) {
	s.ModuleFiles = portable.ConvertToUTF8(files)
	s.IsPortable = sync.OnceValue(func() bool { return portable.HasPortableMigration(s.ModuleFiles) })
	s.ownTables = sync.OnceValue(func() []string { return portable.TablesAfterMigrations(s.ModuleFiles, ".", postgresFolder) })
	s.TakenTableNames = sync.OnceValue(s.findTakenTableNames)
}

// Attach adds the migrations of a component, as moduledb.DB.Attach describes.
func (s *Set) Attach(name string, migrations fs.FS) {
	p := Component{name, name + owntables.VersionSuffix, portable.ConvertToUTF8(migrations)}
	if name == s.Module {
		p.Name = partPrefix + name
	}
	s.Parts = append(s.Parts, p)
}

// ComponentsAndModule returns the attached components, such as the event log, and then the module itself. They are migrated in this order.
func (s *Set) ComponentsAndModule() []Component {
	return append(slices.Clone(s.Parts), Component{s.Module, goose.DefaultTablename, s.ModuleFiles})
}

// ownFiles returns the folder of the module's migrations for its engine.
func (s *Set) ownFiles() fs.FS {
	if s.OnPostgres {
		return PostgresMigrations(s.ModuleFiles)
	}
	return s.ModuleFiles
}

// OwnMigrations returns the module's migrations for its engine, in order.
func (s *Set) OwnMigrations() (all []Migration) {
	files := s.ownFiles()
	for _, name := range SortedMigrations(files) {
		text, _ := fs.ReadFile(files, name) // an unreadable migration fails later, when it runs
		all = append(all, newMigration(name, string(text)))
	}
	return all
}

// Unopened returns a handle on the data of a module, which uses the migrations of s. validator may be nil.
func (s *Set) Unopened(module string, data Data, validator Validator) Unopened {
	return Unopened{Module: module, migrations: s, engine: data, validator: validator}
}

// LatestMigrationVersions returns the highest migration number that this binary has for the module and for each attached component. The keys
// are their names. The number is 0 if there is no migration.
func (s *Set) LatestMigrationVersions() map[string]int64 {
	versions := make(map[string]int64)
	for _, p := range s.ComponentsAndModule() {
		files := p.Migrations
		if s.OnPostgres {
			files = PostgresMigrations(files)
		}
		versions[p.Name] = 0
		for _, name := range SortedMigrations(files) {
			versions[p.Name] = migrationVersion(name)
		}
	}
	return versions
}

// NeedsMigration reports whether this binary has migrations that have not run on db. It returns a *LaterSchemaError if db has run
// migrations that this binary lacks.
func (s *Set) NeedsMigration(ctx context.Context, db sqlrows.Querier) (pending bool, err error) {
	latest := s.LatestMigrationVersions()
	for _, p := range s.ComponentsAndModule() {
		binaryVersion := latest[p.Name]
		if binaryVersion == 0 {
			continue // a module that only subscribes to events has no tables of its own
		}
		var dbVersion int64
		if err := db.QueryRowContext(ctx, `SELECT coalesce(max(version_id), 0) FROM `+sqlconn.QuoteName(p.Table)).Scan(&dbVersion); err != nil {
			return false, fmt.Errorf("read schema version of %s: %w", p.Name, err)
		}
		if dbVersion > binaryVersion {
			return false, &LaterSchemaError{Module: s.Module, Part: p.Name, Path: s.Location(), Has: dbVersion, Knows: binaryVersion}
		}
		pending = pending || dbVersion < binaryVersion
	}
	return pending, nil
}

// LaterSchemaError reports that a later release has run migrations that this release does not have.
type LaterSchemaError struct {
	// Module is the module's name, and Path is the location of its database. Part names the owner of the migrations: the module, or a
	// component in its database such as the event log. Has is the number of the last migration in the database. Knows is the number of
	// the last migration in this binary.
	Module, Part, Path string
	Has, Knows         int64
}

// Error states the last migration in the database and the last migration in this binary.
func (e *LaterSchemaError) Error() string {
	return fmt.Sprintf("a later release has changed the schema of %s in %s (it is at %d, and this release knows %d)",
		e.Part, e.Path, e.Has, e.Knows)
}

// SQLiteFiles returns the migrations of a component as SQLite runs them.
func (s *Set) SQLiteFiles(files fs.FS) fs.FS {
	if s.Tenant == "" {
		return portable.RewriteForSQLite(files)
	}
	return portable.RewriteForSQLite(rowsecurity.ForSQLite(files))
}
