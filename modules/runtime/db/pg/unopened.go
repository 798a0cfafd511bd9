package pg

import (
	"context"
	"database/sql"
	"errors"

	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/deploy/migrate"
	"holon/modules/runtime/deploy/pgcopy"
)

// unopened implements migrate.Data for one schema. own is the engine of the DB that has made the handle.
type unopened struct {
	own    *Engine
	schema *moduleSchema
}

func (p unopened) Address() string { return p.schema.name }

func (p unopened) Prefix() string { return sqlconn.QuoteName(p.schema.name) + "." }

func (p unopened) HasTableSQL() string {
	return `SELECT EXISTS (SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relname = $1 AND nspname = '` + p.schema.name + `'
		AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT'))` // the name of a schema has no quotes
}

// withPool runs fn on a connection of its own, which other nodes do not take for a user of the schema.
func (p unopened) withPool(schema string, fn func(*sql.DB) error) error {
	options := p.schema.migrationOptions()
	options.Schema = schema
	pool := p.schema.database.Open(options, 1)
	defer func() { _ = pool.Close() }() // a failure to close loses nothing
	return fn(pool)
}

func (p unopened) Read(ctx context.Context, fn func(sqlconn.DBTX) error) error {
	return p.withPool(p.schema.name, func(pool *sql.DB) error {
		var exists bool
		err := pool.QueryRowContext(ctx, p.HasTableSQL(), "holon_store").Scan(&exists)
		if err != nil || !exists {
			return err
		}
		return fn(pool)
	})
}

func (p unopened) HasTableInSchema(ctx context.Context, schema, table string) (found bool, err error) {
	const query = `SELECT EXISTS (SELECT FROM pg_tables WHERE schemaname = $1 AND tablename = $2)`
	err = p.withPool(p.schema.name, func(pool *sql.DB) error { return pool.QueryRowContext(ctx, query, schema, table).Scan(&found) })
	return found, err
}

func (p unopened) Neighbors(ctx context.Context) (modules []string, err error) {
	const selectSchemas = `SELECT nspname::text FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relname = 'holon_store'
		AND starts_with(nspname, $1) AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT')`
	err = p.withPool(p.schema.name, func(pool *sql.DB) error {
		var schema string
		var schemas []string
		err := sqlrows.ForEach(ctx, pool, selectSchemas, []any{p.own.prefix}, []any{&schema}, func() { schemas = append(schemas, schema) })
		for _, schema := range schemas {
			if module, isOwn := p.moduleOfProgram(ctx, pool, schema); isOwn {
				modules = append(modules, module)
			}
		}
		return err
	})
	return modules, err
}

// moduleOfProgram returns the module whose data a schema holds, and whether that is a module of this program.
func (p unopened) moduleOfProgram(ctx context.Context, pool *sql.DB, schema string) (module string, isOwn bool) {
	info, err := inspectSchema(ctx, pool, schema)
	if err != nil {
		return "", false // a schema that cannot be read is not this program's
	}
	hasOwnPrefix := schema == p.own.prefix+info.owner
	return info.owner, hasOwnPrefix && p.own.setup.checkSchemaOwnedByProgram(info, nil) == nil
}

func (p unopened) PolicyGaps(ctx context.Context, db sqlconn.DBTX) (string, error) {
	return p.schema.protection().gaps(ctx, db)
}

func (p unopened) QueryAllRows(ctx context.Context, query string) (result string, err error) {
	err = p.withPool(p.schema.name, func(pool *sql.DB) error {
		tx, err := pool.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }() // the server rolls back too if the connection is lost
		result, err = pgcopy.SeeingAllRows(ctx, tx, p.schema.name, query)
		return err
	})
	return result, err
}

func (p unopened) Try(ctx context.Context, upgrades []*migrate.Upgrade, maxBytes int64) {
	const noSchema = "holon_none"                       // the search path then has only the server's default schemas
	_ = p.withPool(noSchema, func(pool *sql.DB) error { // the outcomes have the errors
		trial{pool: pool, upgrades: upgrades, maxBytes: maxBytes}.run(ctx)
		return nil
	})
}

func (p unopened) Change(ctx context.Context, lockOut, newName string, fn func(sqlconn.DBTX) error) error {
	newSchema := p.own.prefix + newName
	defer p.own.progress.Clear()
	return p.withPool(p.schema.name, func(pool *sql.DB) error {
		m := &migrator{schema: p.schema, pool: pool, log: p.own.log, progress: p.own.progress}
		err := m.retryWhileOlderNodesRun(ctx, func() error { return p.lockOutOtherReleases(ctx, m, lockOut) })
		if err == nil {
			err = m.retryWhileBlocked(ctx, "of module "+newName, func() error { return p.changeAndRename(ctx, pool, newSchema, fn) })
		}
		if err != nil && lockOut == migrate.RenameLock {
			return p.cleanUpFailedRename(context.WithoutCancel(ctx), pool, newSchema, err)
		}
		return err
	})
}

// lockOutOtherReleases saves the requirement lockOut, unless it is empty, and returns nil once no node of another release can write.
func (p unopened) lockOutOtherReleases(ctx context.Context, m *migrator, lockOut string) error {
	const selectOwnRelease = `SELECT EXISTS (SELECT FROM holon_nodes WHERE until > clock_timestamp() AND id LIKE '%' || $1)`
	var isDone bool // by another replica of this release, which would never stop
	if err := m.pool.QueryRowContext(ctx, selectOwnRelease, p.schema.migrations.Digest).Scan(&isDone); err != nil {
		return err
	}
	if isDone || lockOut == "" {
		return nil
	}
	if err := m.lockOutOlderNodes(ctx, lockOut, 1); err != nil {
		undoErr := p.schema.migrations.SetRequiredMigration(context.WithoutCancel(ctx), m.pool, lockOut, 0)
		return errors.Join(err, undoErr)
	}
	return nil
}

// changeAndRename runs fn, and gives the schema the name newSchema, in one transaction.
func (p unopened) changeAndRename(ctx context.Context, pool *sql.DB, newSchema string, fn func(sqlconn.DBTX) error) error {
	return sqlconn.WithTx(ctx, pool, func(tx *sql.Tx) error {
		if err := fn(tx); err != nil {
			return err
		}
		if newSchema == p.schema.name {
			return nil
		}
		_, err := tx.ExecContext(ctx, `ALTER SCHEMA `+sqlconn.QuoteName(p.schema.name)+` RENAME TO `+sqlconn.QuoteName(newSchema))
		return err
	})
}

// cleanUpFailedRename returns nil if the rename has failed only because another replica was first. Otherwise it lets the nodes with the
// module's old name write again, and returns renameErr.
func (p unopened) cleanUpFailedRename(ctx context.Context, pool *sql.DB, newSchema string, renameErr error) error {
	isRenamed, _ := tableExists(ctx, pool, sqlconn.QuoteName(newSchema)+".holon_store")
	if isRenamed && postgres.KindOf(renameErr) != postgres.Unavailable {
		return nil
	}
	undoErr := p.schema.migrations.SetRequiredMigration(ctx, pool, migrate.RenameLock, 0)
	return errors.Join(renameErr, undoErr)
}
