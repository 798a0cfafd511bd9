package storage

import (
	"context"
	"fmt"
	"io/fs"
	"regexp"
	"slices"

	"holon/modules/storage/internal/portable"
)

// Attach adds a component with its own tables and migrations, such as the event log, to the module's database. migrations has the same
// form as Params.Migrations. The table <name>_version records which of them have run, so the component and the module number their
// migrations independently.
//
// Like Bind, Attach must be called before Open, and not by two goroutines at once. name must be lower-case snake_case, and must not be
// attached twice. On SQLite, Open checks that.
//
// Components are migrated in the order in which they were attached, and before the module. So a module may use the tables of its
// components, but a component cannot depend on the module.
func (d *DB) Attach(name string, migrations fs.FS) {
	p := schemaComponent{name, name + versionSuffix, portable.ConvertToUTF8(migrations)}
	if name == d.module {
		p.name = partPrefix + name
	}
	d.migrations.parts = append(d.migrations.parts, p)
}

// Versions returns the highest migration number that this binary has for the module, and for each component from [DB.Attach]. The keys
// are the names of the module and the components. Versions may be called before Open.
func (d *DB) Versions() (map[string]int64, error) { return d.migrations.latestMigrationVersions(), nil }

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

// CheckSchema returns a *LaterSchemaError if a later release has migrated the open database. This release can still use such a
// database, but may be unaware of some of its tables and columns.
func (d *DB) CheckSchema(ctx context.Context) error {
	return d.whileOpen(func() error {
		_, err := d.migrations.needsMigration(ctx, d.engine.internalQuerier())
		return err
	})
}

// NeedsMigration reports whether the database behind the connection db lacks any of this binary's migrations. It returns a
// *LaterSchemaError if a later release has migrated that database. d need not be open.
func (d *DB) NeedsMigration(ctx context.Context, db DBTX) (bool, error) {
	return d.migrations.needsMigration(ctx, db)
}

// Problems lists the module's tables and columns that will misbehave on SQLite, on PostgreSQL or in `holon db copy`. Open finds them
// in the SQLite schema, and logs them as warnings. Problems returns nil on PostgreSQL.
func (d *DB) Problems() []Problem {
	if found := d.migrations.problems.Load(); found != nil {
		return slices.Clone(*found)
	}
	return nil
}

// Rehearse runs all PostgreSQL migrations in tx, on an empty schema, so that the caller can inspect the tables that they create. The
// caller must roll tx back. The DB need not be open.
func (d *DB) Rehearse(ctx context.Context, tx DBTX) error {
	// Make it impossible to commit this trial run: the inserted rows violate a deferred constraint. So a COMMIT inside a migration
	// fails and keeps nothing.
	_, err := tx.ExecContext(ctx, `CREATE TABLE holon_rehearsal (n int CONSTRAINT "a check must not commit" UNIQUE DEFERRABLE INITIALLY DEFERRED);
		INSERT INTO holon_rehearsal VALUES (1), (1)`)
	var path string
	if err == nil {
		err = tx.QueryRowContext(ctx, `SELECT quote_literal(current_setting('search_path'))`).Scan(&path)
	}
	if err != nil {
		return err
	}
	for _, p := range d.migrations.componentsAndModule() {
		files := postgresMigrations(p.migrations)
		for _, name := range sortedMigrations(files) {
			text, err := fs.ReadFile(files, name)
			if err != nil {
				return err
			}
			up := portable.UpSection(string(text))
			if _, err := tx.ExecContext(ctx, concurrentIndexPattern.ReplaceAllString(up, "$1")+"\n;SELECT set_config('search_path', "+path+", true)"); err != nil {
				return fmt.Errorf("migration %s of %s: %w", name, p.name, err)
			}
		}
	}
	return nil
}

// concurrentIndexPattern matches INDEX CONCURRENTLY, which PostgreSQL does not allow in a transaction.
var concurrentIndexPattern = regexp.MustCompile(`(?i)\b(INDEX)\s+CONCURRENTLY\b`)

// Unopened returns a handle on the data of a module in the same data dir or PostgreSQL database as d. The module may be d's own. The
// handle uses the migrations of d.
func (d *DB) Unopened(module string) Unopened {
	if e, ok := d.engine.(*postgresEngine); ok {
		schema := *e.schema
		schema.module, schema.name = module, d.store.server.Prefix+module
		return Unopened{module, d, postgresUnopened{e, &schema}}
	}
	_, offline := newOfflineDB(d.store.dir, module)
	return Unopened{module, d, sqliteUnopened{d.engine.(*sqliteEngine), offline.file}}
}
