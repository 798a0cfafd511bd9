package storage

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/database"

	"holon/modules/storage/internal/foreignkeys"
	"holon/modules/storage/internal/portable"
	"holon/modules/storage/internal/sqlitefile"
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
	d.migrations.parts = append(d.migrations.parts, p)
}

// partsAndModule returns all that has migrations, in the order in which they run.
func (s *migrationSet) partsAndModule() []part {
	return append(slices.Clone(s.parts), part{s.module, goose.DefaultTablename, s.own})
}

// history is the migrations of the module or of a part, and what the database has of them.
type history struct {
	name       string
	migrations fs.FS
	provider   *goose.Provider
	// versions is the table of the migrations that have run.
	versions database.Store
	// outOfOrder reports whether a migration may run after one with a higher number. A part with a folder for the server needs that,
	// to add what warnNotOnServer asks for.
	outOfOrder func(*goose.Source) bool
}

// newProvider returns goose's runner of migrations. Their order is left to history.pending, whose error names the file.
func newProvider(db *sql.DB, migrations fs.FS, versions database.Store) (*goose.Provider, error) {
	p, err := goose.NewProvider(goose.DialectCustom, db, migrations, goose.WithStore(versions), goose.WithDisableGlobalRegistry(true))
	return p, withRemedy(err)
}

// pending returns the migrations that have not run, in order, and the highest number that has run.
func (h history) pending(ctx context.Context, db *sql.DB) (pending []*goose.Source, has int64, err error) {
	if _, err := h.provider.GetDBVersion(ctx); err != nil { // this makes the table
		return nil, 0, err
	}
	applied, err := h.versions.ListMigrations(ctx, db)
	if err != nil {
		return nil, 0, err
	}
	pending = h.provider.ListSources()
	for _, m := range applied {
		pending, has = slices.DeleteFunc(pending, func(s *goose.Source) bool { return s.Version == m.Version }), max(has, m.Version)
	}
	for _, m := range pending {
		if m.Version < has && !h.outOfOrder(m) {
			return nil, 0, fmt.Errorf("%s has not run, but migration %d has, as after a merge of two branches: give the file a number above %[2]d; "+
				"a database that has run it under its old number will run it again", m.Path, has)
		}
	}
	return pending, has, nil
}

// runPending calls run with each migration that has not run, and with its text. An error names the file.
func (h history) runPending(ctx context.Context, db *sql.DB, log *slog.Logger, run func(m *goose.Source, text string) error) error {
	pending, has, err := h.pending(ctx, db)
	for _, m := range pending {
		if m.Version < has {
			log.Warn("a migration runs after one with a higher number", "version", m.Version, "after", has, "of", h.name,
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

// migrate brings the schema up to what this binary knows. A file that a newer binary has migrated further is
// accepted: releases first add and only later remove, so the one before can still work on it. Where it cannot, the file says so
// (see needs.go) and was refused before.
func (f *sqliteMigrator) migrate(ctx context.Context) error {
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
			f.file.log.Warn("database is newer than this binary", "database_version", has, "binary_version", knows, "of", h.name)
		}
		if _, err := f.pool.ExecContext(ctx, `CREATE TABLE IF NOT EXISTS holon_migrations (`+migrationsColumns+`)`); err != nil {
			return fmt.Errorf("make the table of migrations: %w", err)
		}
		if err := f.migrations.warnEdited(ctx, f.pool, h.name, h.migrations, h.provider); err != nil {
			return err
		}
	}
	return nil
}

// moduleHistory is what the name of the table begins with that notes the migrations of the module, as "<part>" does for
// those of a part.
const moduleHistory = "goose_db"

// histories returns those of the parts and then the module's.
func (f *sqliteMigrator) histories() ([]history, error) {
	var all []history
	tables := map[string]bool{goose.DefaultTablename: true}
	for _, p := range f.migrations.parts {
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
	own, err := f.history(f.migrations.module, f.migrations.own, goose.DefaultTablename)
	if errors.Is(err, goose.ErrNoMigrations) {
		return all, nil // a module that only listens keeps no tables but those of its parts
	}
	return append(all, own), err
}

func (f *sqliteMigrator) history(name string, migrations fs.FS, table string) (history, error) {
	versions, err := database.NewStore(goose.DialectSQLite3, table)
	if err != nil {
		return history{}, fmt.Errorf("note the migrations of %s: %w", name, err)
	}
	h := history{name: name, migrations: migrations, versions: versions, outOfOrder: func(m *goose.Source) bool {
		// A rebuild that comes late would drop the columns that the migrations after it have added.
		text, err := fs.ReadFile(migrations, m.Path)
		return err == nil && hasServerFolder(migrations) && !foreignkeys.NeedsOff(portable.Up(string(text)))
	}}
	h.provider, err = newProvider(f.pool, portable.ForFile(migrations), versions)
	if err != nil {
		return history{}, fmt.Errorf("read migrations of %s: %w", name, err)
	}
	return h, nil
}

func (f *sqliteMigrator) apply(ctx context.Context, h history) error {
	pending, _, err := h.pending(ctx, f.pool)
	if err == nil && len(pending) > 0 {
		err = f.setUnchecked(ctx, true)
	}
	if err == nil { // before the migrations, so that no older binary finds a store that is migrated and does not say so
		err = f.migrations.demandFor(ctx, f.pool, f.migrations.module, h, len(pending) > 0)
	}
	if err != nil || len(pending) == 0 {
		return err
	}
	all := inOrder(h.migrations)
	err = h.runPending(ctx, f.pool, f.file.log, func(m *goose.Source, _ string) error {
		f.file.progress.doing(fmt.Sprintf("migration %d of %d of %s", slices.Index(all, m.Path)+1, len(all), h.name), 0)
		if _, err := h.versions.GetMigration(ctx, f.pool, m.Version); !errors.Is(err, database.ErrVersionNotFound) {
			return err // nil if runUntilWhole has run it
		}
		return f.runMigration(ctx, h, m, pending, true)
	})
	if err != nil { // also when ctx has ended: nothing breaking was done
		err = errors.Join(err, f.migrations.demandFor(context.WithoutCancel(ctx), f.pool, f.migrations.module, h, false))
	}
	return err
}

var (
	// changesConnection matches each migration that may leave something on its connection, and some that do not.
	changesConnection = regexp.MustCompile(`(?i)\b(PRAGMA|TEMP|TEMPORARY|ATTACH)\b`)
	// ofForeignKeys matches the errors that SQLite gives only with foreign keys on.
	ofForeignKeys = regexp.MustCompile(`(?i)foreign key|REFERENCES column|no such table: main\.`)
)

// runMigration runs a migration, with foreign keys on if enforce is set and the migration allows it; see package foreignkeys.
// A migration that violates a foreign key is tried again with foreign keys off, because only the state at its end has to be consistent.
func (f *sqliteMigrator) runMigration(ctx context.Context, h history, m *goose.Source, pending []*goose.Source, enforce bool) error {
	files := portable.ForFile(h.migrations)
	text, err := fs.ReadFile(files, m.Path)
	if err != nil {
		return err
	}
	up, atomic, versions := portable.Up(string(text)), !portable.NoTransaction.Match(text), h.versions
	if enforce = enforce && !foreignkeys.NeedsOff(up); !enforce {
		guard, err := foreignkeys.NewGuard(ctx, f.pool, up, atomic)
		if err != nil {
			return err
		}
		if atomic {
			versions = guardedVersions{versions, guard, files, pending, &up}
		}
	}
	provider, err := newProvider(f.pool, files, versions)
	if err == nil {
		_, err = f.pool.ExecContext(ctx, "PRAGMA foreign_keys = "+strconv.FormatBool(enforce))
	}
	if err == nil {
		_, err = provider.ApplyVersion(ctx, m.Version, true)
	}
	if err != nil || changesConnection.MatchString(up) { // a commit that has failed leaves its transaction open
		err = cmp.Or(err, f.reconnect(ctx))
	}
	if err != nil && enforce && atomic && ofForeignKeys.MatchString(err.Error()) {
		return f.runMigration(ctx, h, m, pending, false)
	}
	return err
}

// reconnect closes the writer's connection, so that the next statement gets a new one with the settings of sqlitefile.WriterDSN.
func (f *sqliteMigrator) reconnect(ctx context.Context) error {
	_, err := f.pool.ExecContext(context.WithoutCancel(ctx), "PRAGMA synchronous = FULL") // closing moves the journal into the file
	f.pool.SetMaxIdleConns(0)
	f.pool.SetMaxIdleConns(1)
	return err
}

// guardedVersions checks the references when it records a migration, which is the last step in the migration's transaction.
type guardedVersions struct {
	database.Store
	guard   foreignkeys.Guard
	files   fs.FS
	pending []*goose.Source
	// ran is the SQL that has run in the transaction.
	ran *string
}

func (v guardedVersions) Insert(ctx context.Context, db database.DBTxConn, r database.InsertRequest) error {
	if err := v.Store.Insert(ctx, db, r); err != nil {
		return err
	}
	if err := v.guard.Check(ctx, db); err != nil && !v.runUntilWhole(ctx, db, r.Version) {
		return fmt.Errorf("rolled back, because it leaves %w; %s", err, foreignkeys.Remedy)
	}
	return nil
}

// runUntilWhole runs the migrations after one that has broken references, in the same transaction, and reports whether one of them has
// repaired the references. Release 0.3 checked only after the last migration, so existing folders may rely on that.
func (v guardedVersions) runUntilWhole(ctx context.Context, db database.DBTxConn, after int64) bool {
	for _, m := range v.pending[slices.IndexFunc(v.pending, func(m *goose.Source) bool { return m.Version == after })+1:] {
		text, err := fs.ReadFile(v.files, m.Path)
		if err != nil || portable.NoTransaction.Match(text) || strings.Contains(strings.ToUpper(string(text)), "ENVSUB") { // only goose can run these
			return false
		}
		up := portable.Up(string(text))
		*v.ran += "\n;" + up
		if _, err = foreignkeys.NewGuard(ctx, db, *v.ran, true); err == nil {
			_, err = db.ExecContext(ctx, up)
		}
		if err != nil || v.Store.Insert(ctx, db, database.InsertRequest{Version: m.Version}) != nil {
			return false
		}
		if v.guard.Check(ctx, db) == nil {
			return true
		}
	}
	return false
}

// demandFor notes what a binary must know of the schema as it is, or as it will be with all migrations.
func (s *migrationSet) demandFor(ctx context.Context, db *sql.DB, owner string, h history, all bool) error {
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
	return s.demand(ctx, db, owner, h.name, version)
}

// checkReferences looks for what migrations may have left behind, if they could not be rolled back or an earlier release ran them.
// It looks again at every start until all is well, and then not before the next migration, because it reads every row that refers.
func (f *sqliteMigrator) checkReferences(ctx context.Context) error {
	f.file.progress.doing("checking references", 0)
	var unchecked bool
	if err := f.pool.QueryRowContext(ctx, `SELECT unchecked FROM holon_store`).Scan(&unchecked); err != nil {
		return fmt.Errorf("check references: %w", err)
	}
	if !unchecked {
		return nil
	}
	err := foreignkeys.Guard{}.Check(ctx, f.pool)
	if orphans, ok := errors.AsType[*foreignkeys.OrphansError](err); ok {
		all := append([]string{"none"}, inOrder(f.migrations.own)...)
		return fmt.Errorf("migrations left %w (the last migration is %s), and no release starts until they are repaired. "+
			"Add a migration with the next number, or run its SQL with sqlite3 on %s while the node is stopped. "+
			"To keep the rows, insert what they refer to or update their keys. If what they refer to was meant to be deleted, run: %s",
			err, all[len(all)-1], f.file.path, orphans.Repair)
	}
	if err != nil {
		return fmt.Errorf("migrations left %w; add a migration that repairs the foreign key, or the unique index that it needs", err)
	}
	return f.setUnchecked(ctx, false)
}

func (f *sqliteMigrator) setUnchecked(ctx context.Context, unchecked bool) error {
	if _, err := f.pool.ExecContext(ctx, `UPDATE holon_store SET unchecked = $1`, unchecked); err != nil {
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
func (f *sqliteFile) takeIn(ctx context.Context) {
	if f.corrupt.Load() != nil {
		return
	}
	pool, err := sqlitefile.OpenPool(sqlitefile.DSN(f.path, url.Values{
		"mode": {"rw"}, "_synchronous": {"FULL"}, "_pragma": {"wal_autocheckpoint(0)"},
	}), 1)
	if err == nil {
		_, err = pool.ExecContext(ctx, "PRAGMA wal_checkpoint(PASSIVE)")
		err = errors.Join(err, pool.Close())
	}
	if err != nil {
		f.log.Debug("journal not moved into the database file after a snapshot", "err", err)
	}
}

// migrationSet is all migrations that this binary has for one store: those of the module and those of its parts. Both engines use it
// to compare a database with this binary.
type migrationSet struct {
	module, release string
	// own are the migrations of the module itself.
	own        fs.FS
	parts      []part
	onPostgres bool
	log        *slog.Logger
	// location returns where the store is, for error messages.
	location func() string
	// portable reports whether a migration has portable.Directive. Then both engines return the same Go values.
	portable func() bool
	// problems is the result of DB.Problems.
	problems atomic.Pointer[[]Problem]
}

// forEngine returns the migrations of a part that the store's engine runs.
func (s *migrationSet) forEngine(all fs.FS) fs.FS {
	if s.onPostgres {
		return forServer(all)
	}
	return all
}

// sqliteMigrator runs the pending migrations on an SQLite file, and checks the foreign keys afterwards.
type sqliteMigrator struct {
	file       *sqliteFile
	migrations *migrationSet
	// pool has the one connection that writes.
	pool *sql.DB
}
