package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"slices"
	"strings"

	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/database"

	"holon/modules/storage/internal/portable"
)

// part is something with tables of its own in a module's database.
type part struct {
	// name differs from the module's. table notes which migrations were applied.
	name, table string
	migrations  fs.FS
}

// namesake begins the name of a part that is called like its module.
const namesake = "part "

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
		p.name = namesake + name
	}
	d.parts = append(d.parts, p)
}

// partsAndModule returns all that has migrations, in the order in which they run.
func (d *DB) partsAndModule() []part {
	return append(slices.Clone(d.parts), part{d.module, goose.DefaultTablename, d.migrations})
}

// history is the migrations of the module or of a part, and what the file has of them.
type history struct {
	name       string
	migrations fs.FS
	provider   *goose.Provider
}

// migrate brings the schema up to what this binary knows. A file that a newer binary has migrated further is
// accepted: releases first add and only later remove, so the one before can still work on it. Where it cannot, the file says so
// (see needs.go) and was refused before.
func (f *file) migrate(ctx context.Context) error {
	histories, err := f.histories()
	if err != nil {
		return err
	}
	for _, h := range histories {
		if err := f.apply(ctx, h); err != nil {
			return fmt.Errorf("migrate %s: %w", h.name, err)
		}
	}
	if err := f.checkReferences(ctx); err != nil {
		return err
	}
	for _, h := range histories {
		has, knows, err := h.provider.GetVersions(ctx)
		if err != nil {
			return fmt.Errorf("read schema version of %s: %w", h.name, err)
		}
		if has > knows {
			f.db.log.Warn("database is newer than this binary", "database_version", has, "binary_version", knows, "of", h.name)
		}
		if _, err := f.write.ExecContext(ctx, `CREATE TABLE IF NOT EXISTS holon_migrations (`+migrationsColumns+`)`); err != nil {
			return fmt.Errorf("make the table of migrations: %w", err)
		}
		if err := f.db.warnEdited(ctx, f.write, h.name, h.migrations, h.provider); err != nil {
			return err
		}
	}
	return nil
}

// moduleHistory is what the name of the table begins with that notes the migrations of the module, as "<part>" does for
// those of a part.
const moduleHistory = "goose_db"

// histories returns those of the parts and then the module's.
func (f *file) histories() ([]history, error) {
	var all []history
	tables := map[string]bool{goose.DefaultTablename: true}
	for _, p := range f.db.parts {
		if !snakeCase.MatchString(strings.TrimSuffix(p.table, versionSuffix)) || tables[p.table] {
			return nil, fmt.Errorf("part %q is attached twice or has no lower-case snake_case name", p.name)
		}
		tables[p.table] = true
		h, err := f.history(p.name, p.migrations, p.table)
		if err != nil {
			return nil, err
		}
		all = append(all, h)
	}
	own, err := f.history(f.db.module, f.db.migrations, goose.DefaultTablename)
	if errors.Is(err, goose.ErrNoMigrations) {
		return all, nil // a module that only listens keeps no tables but those of its parts
	}
	return append(all, own), err
}

func (f *file) history(name string, migrations fs.FS, table string) (history, error) {
	versions, err := database.NewStore(goose.DialectSQLite3, table)
	if err != nil {
		return history{}, fmt.Errorf("note the migrations of %s: %w", name, err)
	}
	h := history{name: name, migrations: migrations}
	told := telling{versions, func(version int64) { f.db.migrating(h, version) }}
	h.provider, err = goose.NewProvider(goose.DialectCustom, f.write, portable.ForFile(migrations),
		goose.WithStore(told), goose.WithDisableGlobalRegistry(true))
	if err != nil {
		return history{}, fmt.Errorf("read migrations of %s: %w", name, err)
	}
	return h, nil
}

func (f *file) apply(ctx context.Context, h history) error {
	pending, err := h.provider.HasPending(ctx)
	if err != nil {
		return err
	}
	if pending {
		if err := f.setUnchecked(ctx, true); err != nil {
			return err
		}
		has, _, err := h.provider.GetVersions(ctx)
		if err != nil {
			return err
		}
		f.db.migrating(h, has)
	}
	// Before, so that no older binary finds a store that is migrated and does not say so.
	if err := f.db.demandFor(ctx, f.write, f.db.module, h, pending); err != nil {
		return err
	}
	applied, err := h.provider.Up(ctx)
	if err != nil { // also when ctx has ended: nothing breaking was done
		err = errors.Join(err, f.db.demandFor(context.WithoutCancel(ctx), f.write, f.db.module, h, false))
	}
	for _, m := range applied {
		f.db.log.Debug("migration applied", "version", m.Source.Version, "of", h.name, "took", m.Duration.String())
	}
	return err
}

// demandFor notes what a binary must know of the schema as it is, or as it will be with all migrations.
func (d *DB) demandFor(ctx context.Context, db *sql.DB, owner string, h history, all bool) error {
	has, knows, err := h.provider.GetVersions(ctx)
	if err != nil {
		return err
	}
	if all {
		has = knows
	}
	if has > knows {
		return nil // a later binary has said it, and this one may write
	}
	version, err := breakingUpTo(h.migrations, h.provider.ListSources(), has)
	if err != nil {
		return err
	}
	return d.demand(ctx, db, owner, h.name, version)
}

// checkReferences looks for what migrations may have left behind, as they run with foreign keys off. It looks again at
// every start until all is well, and then not before the next migration, because it reads every row that refers.
func (f *file) checkReferences(ctx context.Context) error {
	f.db.doing("checking references", 0)
	var unchecked bool
	if err := f.write.QueryRowContext(ctx, `SELECT unchecked FROM holon_store`).Scan(&unchecked); err != nil {
		return fmt.Errorf("check references: %w", err)
	}
	if !unchecked {
		return nil
	}
	var table, parent string
	err := f.write.QueryRowContext(ctx, `SELECT "table", "parent" FROM pragma_foreign_key_check LIMIT 1`).Scan(&table, &parent)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return f.setUnchecked(ctx, false)
	case err != nil:
		return fmt.Errorf("check references: %w", err)
	default:
		return fmt.Errorf("migrations left rows in %s that refer to nothing in %s", table, parent)
	}
}

func (f *file) setUnchecked(ctx context.Context, unchecked bool) error {
	if _, err := f.write.ExecContext(ctx, `UPDATE holon_store SET unchecked = $1`, unchecked); err != nil {
		return fmt.Errorf("note the state of references: %w", err)
	}
	return nil
}

// takeIn moves into the file what the journal holds, beside the writer and on a connection of its own. While a snapshot
// was open none of it could move, and left alone the next commit would move all of it, for seconds, with every write
// behind it. What is written meanwhile stays for that commit. The caller is inside the gate, so this is never the last
// connection, which would remove the journal when it closes.
//
// A failure changes nothing but the time of that commit.
func (f *file) takeIn(ctx context.Context) {
	if f.corrupt.Load() != nil {
		return
	}
	pool, err := openPool(dsn(f.path, url.Values{
		"mode": {"rw"}, "_synchronous": {"FULL"}, "_pragma": {"wal_autocheckpoint(0)"},
	}), 1)
	if err == nil {
		_, err = pool.ExecContext(ctx, "PRAGMA wal_checkpoint(PASSIVE)")
		err = errors.Join(err, pool.Close())
	}
	if err != nil {
		f.db.log.Debug("journal not moved into the database file after a snapshot", "err", err)
	}
}
