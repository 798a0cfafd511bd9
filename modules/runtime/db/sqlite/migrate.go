package sqlite

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/database"

	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/sqlite/foreignkeys"
	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/deploy/migrate"
)

// migrator runs the pending migrations on an SQLite file, and checks the foreign keys afterwards.
type migrator struct {
	file       *databaseFile
	migrations *migrate.Set
	// pool has the one connection that writes.
	pool *sql.DB
	// observer is nil unless the file is a copy for a trial.
	observer *migrate.Observer
	counters idCounters
}

// migrate runs all pending migrations of the attached components and of the module.
//
// It accepts a file that a later release has migrated further, because migrations normally keep the previous release working. If a
// later migration breaks this release, fileSetup has already rejected the file.
func (m *migrator) migrate(ctx context.Context) error {
	m.counters = make(idCounters)
	histories, err := m.migrationHistories()
	if err != nil {
		return err
	}
	if err := m.applyAllPending(ctx, histories); err != nil {
		return err
	}
	if err := m.checkForeignKeys(ctx); err != nil {
		return err
	}
	for _, h := range histories {
		dbVersion, binaryVersion, err := h.LatestVersions(ctx)
		if err != nil {
			return fmt.Errorf("read schema version of %s: %w", h.Name, err)
		}
		if dbVersion > binaryVersion {
			m.file.log.Warn("database is newer than this binary", "database_version", dbVersion, "binary_version", binaryVersion, "of", h.Name)
		}
		if _, err := m.pool.ExecContext(ctx, `CREATE TABLE IF NOT EXISTS holon_migrations (`+migrate.DigestColumns+`)`); err != nil {
			return fmt.Errorf("make the table of migrations: %w", err)
		}
		if err := m.migrations.RecordApplied(ctx, m.pool, h); err != nil {
			return err
		}
	}
	for _, h := range m.migrations.Handovers {
		m.file.progress.SetStep("taking tables from module "+h.From.Module, 0)
		if err := takeTables(ctx, m.pool, h); err != nil {
			return h.ExplainError(err)
		}
	}
	return nil
}

// applyAllPending runs the pending migrations of each history, unless those of the module have a type that SQLite would mishandle.
func (m *migrator) applyAllPending(ctx context.Context, histories []migrate.History) error {
	var ownPending []string
	if i := slices.IndexFunc(histories, func(h migrate.History) bool { return h.Name == m.migrations.Module }); i >= 0 {
		pending, _, err := histories[i].PendingMigrations(ctx, m.pool)
		for _, source := range pending {
			ownPending = append(ownPending, source.Path)
		}
		if files := m.migrations.ModuleFiles; ownPending != nil {
			err = portable.CheckTypes(m.migrations.SQLiteFiles(files), migrate.SortedMigrations(files), ownPending)
		}
		if err != nil {
			return fmt.Errorf("migrate %s: %w", m.migrations.Module, err)
		}
	}
	return m.withPortableRules(ctx, len(ownPending) > 0, func() error {
		for _, h := range histories {
			if err := m.applyPendingMigrations(ctx, h); err != nil {
				_ = m.migrations.RecordApplied(ctx, m.pool, h) // the migrations before the failed one stay; err is more useful
				return fmt.Errorf("migrate %s: %w", h.Name, err)
			}
		}
		return nil
	})
}

// migrationHistories returns the migration history of each attached component, and then that of the module. It fails if a component's name is
// invalid or used twice.
func (m *migrator) migrationHistories() (all []migrate.History, err error) {
	tables := map[string]bool{goose.DefaultTablename: true}
	for _, p := range m.migrations.ComponentsAndModule() {
		isModule := p.Name == m.migrations.Module
		if !isModule && (!store.SnakeCasePattern.MatchString(strings.TrimSuffix(p.Table, owntables.VersionSuffix)) || tables[p.Table]) {
			return nil, fmt.Errorf("part %q is attached twice or has no lower-case snake_case name", p.Name)
		}
		tables[p.Table] = true
		switch h, err := m.newMigrationHistory(p); {
		case err == nil:
			all = append(all, h)
		case !isModule || !errors.Is(err, goose.ErrNoMigrations): // a module that only subscribes to events has no migrations of its own
			return nil, err
		}
	}
	return all, nil
}

func (m *migrator) newMigrationHistory(p migrate.Component) (migrate.History, error) {
	versions, err := database.NewStore(goose.DialectSQLite3, p.Table)
	if err != nil {
		return migrate.History{}, fmt.Errorf("set up the version table of %s: %w", p.Name, err)
	}
	h := migrate.History{Name: p.Name, Migrations: p.Migrations, Versions: versions, AllowsOutOfOrder: func(source *goose.Source) bool {
		// A migration that rebuilds a table must not run out of order. It would drop the columns that migrations with higher numbers
		// have added.
		text, err := fs.ReadFile(p.Migrations, source.Path)
		return err == nil && migrate.HasPostgresFolder(p.Migrations) && !foreignkeys.MustBeDisabledFor(portable.UpSection(string(text)))
	}}
	h.Provider, err = migrate.NewGooseProvider(m.pool, m.migrations.SQLiteFiles(p.Migrations), versions)
	if err != nil {
		return migrate.History{}, fmt.Errorf("read migrations of %s: %w", p.Name, err)
	}
	return h, nil
}

// applyPendingMigrations runs the pending migrations of h. If a migration breaks older releases, applyPendingMigrations also records in the file that
// those releases must not write.
func (m *migrator) applyPendingMigrations(ctx context.Context, h migrate.History) error {
	pending, _, err := h.PendingMigrations(ctx, m.pool)
	if err == nil && len(pending) > 0 {
		err = m.setForeignKeyCheckPending(ctx, true)
	}
	if err == nil { // record the requirement first, so that an older release never finds a migrated store without it
		err = m.migrations.UpdateRequiredMigration(ctx, m.pool, h, len(pending) > 0)
	}
	if err != nil || len(pending) == 0 {
		return err
	}
	all := migrate.SortedMigrations(h.Migrations)
	err = h.RunPendingMigrations(ctx, m.pool, m.file.log, func(source *goose.Source, _ string) error {
		m.file.progress.SetStep(fmt.Sprintf("migration %d of %d of %s", slices.Index(all, source.Path)+1, len(all), h.Name), 0)
		_, err := h.Versions.GetMigration(ctx, m.pool, source.Version) // migrateUntilForeignKeysHold may have run the migration
		if errors.Is(err, database.ErrVersionNotFound) {
			err = m.runMigration(ctx, h, source, pending, true)
		}
		if err != nil || m.observer == nil || h.Name != m.migrations.Module {
			return err
		}
		return errors.Join(m.observer.CompareRows(ctx), m.observer.CompareSchema(ctx))
	})
	if err != nil { // even if ctx has ended, require only what has run
		err = errors.Join(err, m.migrations.UpdateRequiredMigration(context.WithoutCancel(ctx), m.pool, h, false))
	}
	return err
}

// runMigration runs one migration. It enforces foreign keys if enforceForeignKeys is set and the migration's statements allow that. If
// the migration then violates a foreign key, it runs again without enforcement, because only its final state has to be consistent.
func (m *migrator) runMigration(ctx context.Context, h migrate.History, source *goose.Source, pending []*goose.Source, enforceForeignKeys bool) error {
	files := m.migrations.SQLiteFiles(h.Migrations)
	text, err := fs.ReadFile(files, source.Path)
	if err != nil {
		return err
	}
	up := portable.UpSection(string(text))
	atomic := !portable.NoTransaction.Match(text)
	if err := m.counters.saveBefore(ctx, m.pool, up); err != nil {
		return err
	}
	var versions database.Store = counterRestoringVersionTable{h.Versions, m.counters}
	if enforceForeignKeys = enforceForeignKeys && !foreignkeys.MustBeDisabledFor(up); !enforceForeignKeys {
		guard, err := foreignkeys.NewMigrationGuard(ctx, m.pool, up, atomic)
		if err != nil {
			return err
		}
		if atomic {
			versions = foreignKeyCheckingVersionTable{versions, guard, files, pending, &up}
		}
	}
	_, err = m.pool.ExecContext(ctx, "PRAGMA foreign_keys = "+strconv.FormatBool(enforceForeignKeys))
	if err == nil {
		err = migrate.Apply(ctx, m.pool, files, versions, source)
	}
	mayChangeConnection := sqlscan.WordsOf(up).Has("PRAGMA", "TEMP", "TEMPORARY", "ATTACH")
	if err != nil || mayChangeConnection { // a failed commit leaves its transaction open
		err = cmp.Or(err, m.reconnect(ctx))
	}
	if err != nil && enforceForeignKeys && atomic && foreignKeyErrorPattern.MatchString(err.Error()) {
		return m.runMigration(ctx, h, source, pending, false)
	}
	return err
}

// reconnect closes the writer's connection, so that the next statement gets a new one with the settings of sqlitefile.WriterDSN.
func (m *migrator) reconnect(ctx context.Context) error {
	_, err := m.pool.ExecContext(context.WithoutCancel(ctx), "PRAGMA synchronous = FULL") // closing checkpoints the journal, which must be synced
	m.pool.SetMaxIdleConns(0)
	m.pool.SetMaxIdleConns(1)
	return err
}

// checkForeignKeys verifies all foreign keys in the file after migrations. The check reads every referencing row. So it runs only
// after a migration, and then at every start until it passes.
//
// A violation can come from a migration that could not be rolled back, or that an earlier release has run.
func (m *migrator) checkForeignKeys(ctx context.Context) error {
	m.file.progress.SetStep("checking references", 0)
	var unchecked bool
	if err := m.pool.QueryRowContext(ctx, `SELECT unchecked FROM holon_store`).Scan(&unchecked); err != nil {
		return fmt.Errorf("check references: %w", err)
	}
	if !unchecked {
		return nil
	}
	err := foreignkeys.MigrationGuard{}.Check(ctx, m.pool)
	if orphans, ok := errors.AsType[*foreignkeys.OrphanedRowsError](err); ok {
		all := append([]string{"none"}, migrate.SortedMigrations(m.migrations.ModuleFiles)...)
		return fmt.Errorf("migrations left %w (the last migration is %s), and no release starts until they are repaired. "+
			"Add a migration with the next number, or run its SQL with sqlite3 on %s while the node is stopped. "+
			"To keep the rows, insert what they refer to or update their keys. If what they refer to was meant to be deleted, run: %s",
			err, all[len(all)-1], m.file.path, orphans.Repair)
	}
	if err != nil {
		return fmt.Errorf("migrations left %w; add a migration that repairs the foreign key, or the unique index that it needs", err)
	}
	return m.setForeignKeyCheckPending(ctx, false)
}

// setForeignKeyCheckPending saves in the file whether its foreign keys still have to be checked after a migration.
func (m *migrator) setForeignKeyCheckPending(ctx context.Context, unchecked bool) error {
	if _, err := m.pool.ExecContext(ctx, `UPDATE holon_store SET unchecked = $1`, unchecked); err != nil {
		return fmt.Errorf("record whether foreign keys were checked: %w", err)
	}
	return nil
}

// foreignKeyErrorPattern matches the errors that SQLite returns only while foreign keys are enforced.
var foreignKeyErrorPattern = regexp.MustCompile(`(?i)foreign key|REFERENCES column|no such table: main\.`)

// foreignKeyCheckingVersionTable checks the foreign keys just before a migration commits. It is for migrations that run without
// foreign key enforcement. It wraps goose's table of applied migrations, because writing to that table is the last step of a
// migration's transaction.
type foreignKeyCheckingVersionTable struct {
	database.Store
	guard   foreignkeys.MigrationGuard
	files   fs.FS
	pending []*goose.Source
	// executedSQL is the SQL that has run in the transaction.
	executedSQL *string
}

func (v foreignKeyCheckingVersionTable) Insert(ctx context.Context, db database.DBTxConn, r database.InsertRequest) error {
	if err := v.Store.Insert(ctx, db, r); err != nil {
		return err
	}
	if err := v.guard.Check(ctx, db); err != nil && !v.migrateUntilForeignKeysHold(ctx, db, r.Version) {
		return fmt.Errorf("rolled back, because it leaves %w; %s", err, foreignkeys.Remedy)
	}
	return nil
}

// migrateUntilForeignKeysHold lets later migrations repair a foreign key violation. violatingVersion is the migration that caused the
// violation. The later migrations run in the same transaction until the violation is gone, and the result reports whether they
// succeeded.
//
// Existing modules may rely on this, because release 0.3 checked foreign keys only after the last migration.
func (v foreignKeyCheckingVersionTable) migrateUntilForeignKeysHold(ctx context.Context, db database.DBTxConn, violatingVersion int64) bool {
	for _, m := range v.pending[slices.IndexFunc(v.pending, func(m *goose.Source) bool { return m.Version == violatingVersion })+1:] {
		text, err := fs.ReadFile(v.files, m.Path)
		if err != nil || portable.NoTransaction.Match(text) || strings.Contains(strings.ToUpper(string(text)), "ENVSUB") { // only goose can run these
			return false
		}
		up := portable.UpSection(string(text))
		*v.executedSQL += "\n;" + up
		if _, err = foreignkeys.NewMigrationGuard(ctx, db, *v.executedSQL, true); err == nil {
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
