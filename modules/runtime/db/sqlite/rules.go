package sqlite

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"

	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite/foreignkeys"
	"holon/modules/runtime/db/sqlite/sqlitefile"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/deploy/migrate"
)

// createLapseTrigger removes the record of the rules as soon as release 0.6, which writes without them, has opened the file again. The next
// upgrade then applies them once more. That release sets settled_at at each start, and later ones set probed_at with it.
const createLapseTrigger = `CREATE TRIGGER IF NOT EXISTS holon_rules_lapse AFTER UPDATE OF settled_at ON holon_store
	WHEN NEW.probed_at IS OLD.probed_at BEGIN DELETE FROM holon_needs WHERE part = '` + migrate.RulesPart + `' AND version = 0; END`

// withPortableRules makes the file of a portable module follow the rules of package portable, and calls runMigrations. If stored rows do
// not pass, only a pending migration of the module can mend them. Without one, withPortableRules fails and changes nothing.
func (m *migrator) withPortableRules(ctx context.Context, hasPending bool, runMigrations func() error) error {
	if !m.migrations.IsPortable() {
		return runMigrations()
	}
	if err := m.applyRules(ctx); err != nil && !hasPending {
		return err
	}
	err := runMigrations()
	if err == nil {
		err = m.applyRules(ctx)
	}
	if err == nil {
		err = m.refreshTriggers(ctx)
	}
	return cmp.Or(err, m.recordUseOfFunctions(context.WithoutCancel(ctx), m.pool))
}

// refreshTriggers has the triggers translated again if migrations have run. Those may have changed the types that a trigger writes.
func (m *migrator) refreshTriggers(ctx context.Context) error {
	const query = `SELECT DISTINCT tbl_name FROM sqlite_schema WHERE type = 'trigger' AND (SELECT unchecked FROM holon_store)`
	var tables []string
	var table string
	if err := sqlrows.ForEach(ctx, m.pool, query, nil, []any{&table}, func() { tables = append(tables, table) }); err != nil || tables == nil {
		return err
	}
	return sqlconn.WithTx(ctx, m.pool, func(tx *sql.Tx) error {
		for _, table := range tables {
			drop, create, err := triggerScripts(ctx, tx, table)
			if err == nil {
				_, err = tx.ExecContext(ctx, drop+create)
			}
			if err != nil {
				return fmt.Errorf("translate the triggers of %s: %w", table, err)
			}
		}
		return nil
	})
}

// applyRules applies the rules in one transaction and records that, unless the file has that record.
func (m *migrator) applyRules(ctx context.Context) error {
	var isRecorded bool
	err := m.pool.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM holon_needs WHERE part = $1)`, migrate.RulesPart).Scan(&isRecorded)
	if err != nil || isRecorded {
		return err
	}
	m.file.progress.SetStep("applying the rules of a portable module", 0)
	return sqlitefile.WithPool(sqlitefile.WriterDSN(m.file.path, m.file.hasTenants), func(plain *sql.DB) error {
		return sqlconn.WithTx(ctx, plain, func(tx *sql.Tx) error {
			references, err := foreignkeys.NewMigrationGuard(ctx, tx, "", true)
			if err != nil {
				return err
			}
			if err := m.migrations.PortableModule().ApplyRules(ctx, tx); err != nil {
				return fmt.Errorf("apply the rules for portable modules: %w", err)
			}
			if err := references.Check(ctx, tx); err != nil {
				return fmt.Errorf("the conversion to PostgreSQL's types would leave %w: add a migration that gives both columns one type", err)
			}
			const record = `INSERT INTO holon_needs (part, version, release) VALUES ($1, 0, $2);` + createLapseTrigger
			if _, err := tx.ExecContext(ctx, record, migrate.RulesPart, m.migrations.Release); err != nil {
				return err
			}
			return m.recordUseOfFunctions(ctx, tx)
		})
	})
}

// recordUseOfFunctions keeps release 0.6 from writing to the file if an index, constraint, view or trigger needs the functions of the
// rules.
func (m *migrator) recordUseOfFunctions(ctx context.Context, db sqlconn.DBTX) error {
	var definition string
	var isNeeded bool
	err := sqlrows.ForEach(ctx, db, `SELECT sql FROM sqlite_schema WHERE instr(sql, 'holon_')`, nil, []any{&definition}, func() {
		isNeeded = isNeeded || portable.NeedsFunctions(definition)
	})
	if err != nil || !isNeeded {
		return err
	}
	const lockOut = `UPDATE holon_needs SET version = $1, release = $2 WHERE part = $3 AND version < $1`
	_, err = db.ExecContext(ctx, lockOut, migrate.Rules, m.migrations.Release, migrate.RulesPart)
	return err
}
