package pg

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"slices"
	"strings"
	"time"

	"holon/modules/storage/internal/migrate"
	"holon/modules/storage/internal/sqlconn"
	"holon/modules/storage/internal/sqlrows"
	"holon/modules/storage/postgres"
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
		if found, err := p.schema.migrations.Unopened(p.schema.module, p, nil).HasTable(ctx, pool, "holon_store"); err != nil || !found {
			return err
		}
		return fn(pool)
	})
}

func (p unopened) Neighbors(ctx context.Context) (modules []string, err error) {
	err = p.withPool(p.schema.name, func(pool *sql.DB) error {
		var schema string
		var schemas []string
		prefix := p.own.prefix
		err := sqlrows.ForEach(ctx, pool, `SELECT nspname::text FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relname = 'holon_store'
			AND starts_with(nspname, $1) AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT')`,
			[]any{prefix}, []any{&schema}, func() { schemas = append(schemas, schema) })
		for _, schema := range schemas {
			// A schema that cannot be read is not this program's.
			if info, err := inspectSchema(ctx, pool, schema); err == nil && prefix+info.owner == schema && p.own.setup.checkSchemaOwnedByProgram(info, nil) == nil {
				modules = append(modules, info.owner)
			}
		}
		return err
	})
	return modules, err
}

// Try builds the copy in a new schema, in a transaction that it rolls back. It replays the applied migrations there, so that indexes and
// constraints have their real names. It only reads the live tables.
func (p unopened) Try(ctx context.Context, t *migrate.Trial, pending []migrate.Migration, handovers []migrate.Handover) (before, after []migrate.Column, err error) {
	scratch := &moduleSchema{name: "holon_trial_" + strings.ToLower(rand.Text()), migrations: p.schema.migrations}
	err = p.withPool(scratch.name, func(pool *sql.DB) error {
		tx, err := pool.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }() // the server rolls back too if the connection is lost
		copied := migrationTrial{tx: tx, live: p.schema, scratch: scratch}
		if before, err = copied.fill(ctx, t, pending); err != nil {
			t.Incomplete = err.Error()
			return ctx.Err()
		}
		began := time.Now()
		err = copied.run(ctx, scriptsOf(pending))
		for i := 0; err == nil && i < len(handovers) && t.Incomplete == ""; i++ {
			err = takeTables(ctx, tx, scratch.name, handovers[i])
		}
		// These errors can come from running all files in one transaction: a new value of an enum, a statement that needs to be outside of
		// a transaction, and a COMMIT. The last is a lock that was not free.
		if t.Took = time.Since(began); err != nil && (t.Incomplete != "" || slices.Contains([]string{"55P04", "25001", "2D000", "2201E", "55P03"}, sqlState(err))) {
			t.Incomplete = cmp.Or(t.Incomplete, err.Error())
			return ctx.Err()
		}
		if err == nil {
			after, err = readColumns(ctx, tx, scratch.name)
		}
		return migrate.WithAdvice(err)
	})
	return before, after, err
}

func (p unopened) Change(ctx context.Context, lockOut, newName string, fn func(sqlconn.DBTX) error) error {
	newSchema := p.own.prefix + newName
	defer p.own.progress.Clear()
	return p.withPool(p.schema.name, func(pool *sql.DB) error {
		m := migrator{schema: p.schema, pool: pool, log: p.own.log, progress: p.own.progress}
		err := m.retryWhileOlderNodesRun(ctx, func() (err error) {
			var isDone bool // by another replica of this release, which would never stop
			if err = pool.QueryRowContext(ctx, `SELECT EXISTS (SELECT FROM holon_nodes WHERE until > clock_timestamp() AND id LIKE '%' || $1)`,
				p.schema.migrations.Digest).Scan(&isDone); err != nil || isDone || lockOut == "" {
				return err
			}
			if err = m.lockOutOlderNodes(ctx, "", lockOut, 1); err != nil {
				err = errors.Join(err, p.schema.migrations.SetRequiredMigration(context.WithoutCancel(ctx), pool, "", lockOut, 0))
			}
			return err
		})
		if err == nil {
			err = sqlconn.WithTx(ctx, pool, func(tx *sql.Tx) error {
				err := fn(tx)
				if err == nil && newSchema != p.schema.name {
					_, err = tx.ExecContext(ctx, `ALTER SCHEMA `+sqlconn.QuoteName(p.schema.name)+` RENAME TO `+sqlconn.QuoteName(newSchema))
				}
				return err
			})
		}
		if err != nil && lockOut == migrate.RenameLock {
			cleanup := context.WithoutCancel(ctx)
			if renamed, _ := tableExists(cleanup, pool, sqlconn.QuoteName(newSchema)+".holon_store"); renamed && postgres.KindOf(err) != postgres.Unavailable {
				return nil // by another replica
			}
			err = errors.Join(err, p.schema.migrations.SetRequiredMigration(cleanup, pool, "", lockOut, 0))
		}
		return err
	})
}
