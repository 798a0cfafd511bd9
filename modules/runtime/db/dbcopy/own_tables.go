package dbcopy

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/owntables/catalog"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/deploy/migrate"
)

// markOwnTables gives each of holon's tables in one database its declaration. A module that does not use a component may have a table with
// the name of one of that component's. attached names components that the database has although it lacks their version tables.
func markOwnTables(tables []*table, engine owntables.Engines, attached []string) {
	for _, component := range catalog.Components() {
		isUsed := hasComponent(tables, component) || slices.Contains(attached, component.Migrations)
		for _, declared := range component.Tables {
			t := findTable(tables, declared.Name)
			if t == nil || !declared.Engines.Has(engine) {
				continue
			}
			if isUsed || owntables.HasPrefix(t.name) {
				t.declared = declared
			}
		}
	}
}

// hasComponent reports whether the database with the given tables has run the migrations of a component.
func hasComponent(tables []*table, component owntables.Component) bool {
	if component.Migrations == "" {
		return true
	}
	versions := findTable(tables, component.VersionTable())
	return versions != nil && versions.listsMigrations()
}

func findTable(tables []*table, name string) *table {
	i := slices.IndexFunc(tables, func(t *table) bool { return t.name == name })
	if i < 0 {
		return nil
	}
	return tables[i]
}

// listsMigrations reports whether the table lists applied migrations. A program may attach components of its own, so the columns decide.
func (t *table) listsMigrations() bool {
	return strings.HasSuffix(t.name, owntables.VersionSuffix) && t.hasColumn("version_id") && t.hasColumn("is_applied")
}

// staysBehind reports whether the rows of the table are known not to belong in a copy.
func (t *table) staysBehind() bool {
	return t.listsMigrations() || t.declared.Copy == owntables.LeaveRows || t.declared.Copy == owntables.MustBeEmpty
}

// isUnknown reports whether the table has the name of one of holon's, although no component declares it.
func (t *table) isUnknown() bool { return owntables.HasPrefix(t.name) && t.declared.Name == "" }

// unmatchedError returns why a table prevents the copy if it is unknown, or else if the other database lacks it. place names the database
// that has the table. The result is nil if the table can be left out.
func (t *table) unmatchedError(place string) error {
	switch {
	case t.isUnknown():
		return t.incompatibleError("its name begins with " + owntables.Prefix + ", but this release of holon does not know whether to copy its rows; " +
			"if it is yours, rename it in a migration, and otherwise copy with the release that has created it")
	case t.declared.Copy == owntables.CopyRowsIfUsed:
		return nil
	default:
		return t.incompatibleError("only the " + place + " has it")
	}
}

// checkNothingWaits fails if the server has waiting work that SQLite cannot hold. It keeps others from adding such work until tx ends.
func checkNothingWaits(ctx context.Context, tx sqlconn.DBTX, module string) error {
	tables, err := allPostgresTables(ctx, tx, module, nil)
	if err != nil {
		return err
	}
	for _, t := range tables {
		if t.declared.Copy != owntables.MustBeEmpty {
			continue
		}
		if _, err := tx.ExecContext(ctx, "LOCK TABLE "+quoteName(t.name)+" IN SHARE MODE"); err != nil {
			return fmt.Errorf("lock the table of %s: %w", t.declared.Holds, err)
		}
		var count int
		if err := tx.QueryRowContext(ctx, "SELECT count(*) FROM "+quoteName(t.name)).Scan(&count); err != nil {
			return err
		}
		if count > 0 {
			return fmt.Errorf("module %s has %s (%d), which SQLite cannot hold: run the module until its table %s is empty",
				module, t.declared.Holds, count, t.name)
		}
	}
	return nil
}

// copyErasureLock keeps out of the target the releases that an erasure has locked out of the source.
func copyErasureLock(ctx context.Context, source, target sqlconn.DBTX) error {
	const selectLock = `SELECT version, release FROM holon_needs WHERE part = $1`
	const insertLock = `INSERT INTO holon_needs (part, version, release) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`
	lock := migrate.Requirement{Part: migrate.ErasuresPart}
	err := source.QueryRowContext(ctx, selectLock, lock.Part).Scan(&lock.Version, &lock.Release)
	if errors.Is(err, sql.ErrNoRows) {
		return nil
	}
	if err == nil {
		_, err = target.ExecContext(ctx, insertLock, lock.Part, lock.Version, lock.Release)
	}
	if err != nil {
		return fmt.Errorf("copy the row %q of holon_needs: %w", lock.Part, err)
	}
	return nil
}
