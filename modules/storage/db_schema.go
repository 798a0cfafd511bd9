package storage

import (
	"context"
	"fmt"
	"io/fs"
	"regexp"
	"slices"

	"holon/modules/storage/internal/portable"
)

// Attach gives a part, such as an event log, tables of its own in the module's file. migrations are goose SQL
// migrations as in Params; what was applied of them is noted in the table <name>_version, so that the part and the
// module number theirs apart. Like Bind it must be called before Open, and not by two goroutines at once. A name that
// is not lower-case snake_case, or is given twice, fails Open.
//
// Parts are migrated in the order they were attached, and before the module: a module knows its parts and may build
// on their tables, a part knows no module.
func (d *DB) Attach(name string, migrations fs.FS) {
	p := part{name, name + versionSuffix, portable.InUTF8(migrations)}
	if name == d.module {
		p.name = partPrefix + name
	}
	d.migrations.parts = append(d.migrations.parts, p)
}

// Versions returns the last migration that this binary has of the module and of each part, by name. It may be called before Open.
func (d *DB) Versions() (map[string]int64, error) {
	versions := make(map[string]int64)
	for _, p := range d.migrations.partsAndModule() {
		versions[p.name] = d.migrations.latestVersion(p.name)
	}
	return versions, nil
}

// LaterSchemaError says that a later release has migrated a database further than this one knows.
type LaterSchemaError struct {
	// Part is the module, or one of its parts such as the event log.
	Module, Part, Path string
	Has, Knows         int64
}

// Error names both versions.
func (e *LaterSchemaError) Error() string {
	return fmt.Sprintf("a later release has changed the schema of %s in %s (it is at %d, and this release knows %d)",
		e.Part, e.Path, e.Has, e.Knows)
}

// CheckSchema returns a *LaterSchemaError when a later release has migrated the open database. This one can work with it, but does not
// know all that it holds.
func (d *DB) CheckSchema(ctx context.Context) error {
	return d.whileOpen(func() error {
		_, err := d.migrations.needsMigration(ctx, d.engine.internalQuerier())
		return err
	})
}

// NeedsMigration reports whether Open would migrate the store that db reads, or returns the error of CheckSchema. The DB need not be open.
func (d *DB) NeedsMigration(ctx context.Context, db DBTX) (bool, error) {
	return d.migrations.needsMigration(ctx, db)
}

// Problems returns what Open has found in the schema of a file, and has logged as warnings. It returns nil on a server.
func (d *DB) Problems() []Problem {
	if found := d.migrations.problems.Load(); found != nil {
		return slices.Clone(*found)
	}
	return nil
}

// Rehearse runs all migrations that a server gets in a transaction on an empty schema, so that the caller can see which tables they make.
// The caller must roll the transaction back. The database need not be open.
func (d *DB) Rehearse(ctx context.Context, tx DBTX) error {
	// This breaks a constraint that is checked at the commit, so a COMMIT in a migration keeps nothing.
	_, err := tx.ExecContext(ctx, `CREATE TABLE holon_rehearsal (n int CONSTRAINT "a check must not commit" UNIQUE DEFERRABLE INITIALLY DEFERRED);
		INSERT INTO holon_rehearsal VALUES (1), (1)`)
	var path string
	if err == nil {
		err = tx.QueryRowContext(ctx, `SELECT quote_literal(current_setting('search_path'))`).Scan(&path)
	}
	if err != nil {
		return err
	}
	for _, p := range d.migrations.partsAndModule() {
		files := postgresMigrations(p.migrations)
		for _, name := range sortedMigrations(files) {
			text, err := fs.ReadFile(files, name)
			if err != nil {
				return err
			}
			up := portable.Up(string(text))
			if _, err := tx.ExecContext(ctx, concurrentIndexPattern.ReplaceAllString(up, "$1")+"\n;SELECT set_config('search_path', "+path+", true)"); err != nil {
				return fmt.Errorf("migration %s of %s: %w", name, p.name, err)
			}
		}
	}
	return nil
}

// concurrentIndexPattern matches a word that a transaction does not allow.
var concurrentIndexPattern = regexp.MustCompile(`(?i)\b(INDEX)\s+CONCURRENTLY\b`)
