package pg

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"time"

	"holon/modules/storage/internal/migrate"
	"holon/modules/storage/internal/portable"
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

// migrationTrial runs a module's migrations in the schema scratch, within a transaction that is never committed.
type migrationTrial struct {
	tx            *sql.Tx
	live, scratch *moduleSchema
}

// migrationScript is the SQL of a migration, with the name of its file.
type migrationScript struct{ name, up string }

func scriptsOf(migrations []migrate.Migration) []migrationScript {
	scripts := make([]migrationScript, len(migrations))
	for i, m := range migrations {
		scripts[i] = migrationScript{name: m.Name, up: migrate.UpSection(m)}
	}
	return scripts
}

// fill makes the scratch schema a copy of the live one, and returns its columns.
func (c migrationTrial) fill(ctx context.Context, t *migrate.Trial, pending []migrate.Migration) ([]migrate.Column, error) {
	var applied []migrationScript
	for _, p := range c.live.migrations.Parts {
		files := migrate.PostgresMigrations(p.Migrations)
		for _, name := range migrate.SortedMigrations(files) {
			text, _ := fs.ReadFile(files, name) // holon's own files are embedded
			applied = append(applied, migrationScript{name: name, up: portable.UpSection(string(text))})
		}
	}
	own := scriptsOf(c.live.migrations.OwnMigrations())
	pendingScripts := scriptsOf(pending)
	for i, m := range own {
		if !slices.Contains(pendingScripts, m) && strings.Contains(strings.ToUpper(m.up), "CREATE TABLE IF NOT EXISTS") {
			own[i].up = optionalMovePattern.ReplaceAllString(m.up, "")
		}
	}
	if err := c.checkStaysInSchema(ctx, own); err != nil {
		return nil, err
	}
	applied = append(applied, slices.DeleteFunc(own, func(m migrationScript) bool { return slices.Contains(pendingScripts, m) })...)
	// A COMMIT in a migration reads the cursor, and so fails.
	_, err := c.tx.ExecContext(ctx, `CREATE SCHEMA `+sqlconn.QuoteName(c.scratch.name)+`; DECLARE holon_no_commit CURSOR WITH HOLD FOR SELECT ln(random() * 0)`)
	if err == nil {
		err = c.run(ctx, applied)
	}
	if err != nil {
		return nil, err
	}
	columns, err := readColumns(ctx, c.tx, c.scratch.name)
	var tables []string
	for _, col := range columns {
		if !col.IsView && !slices.Contains(tables, col.Table) && !slices.Contains(c.live.migrations.TakenTableNames(), col.Table) {
			tables = append(tables, col.Table)
		}
	}
	if err != nil || tables == nil {
		return columns, err
	}
	var size int64
	if err := c.tx.QueryRowContext(ctx, `SELECT coalesce(sum(pg_total_relation_size(oid)), 0)::bigint FROM pg_class
		WHERE relnamespace = to_regnamespace($1) AND relkind = 'r' AND (relname = ANY($2) OR relispartition)`, sqlconn.QuoteName(c.live.name), tables).Scan(&size); err != nil {
		return nil, err
	} else if size > t.MaxBytes {
		t.Incomplete = fmt.Sprintf("its tables have %d MiB, so the migrations ran on empty ones", size>>20)
		return columns, nil
	}
	for _, table := range tables {
		if _, err := c.tx.ExecContext(ctx, `TRUNCATE `+c.scratch.table(table)+` CASCADE`); err != nil {
			return nil, err
		}
	}
	return columns, copyTables(ctx, c.tx, c.live.name, c.scratch.name, tables)
}

// optionalMovePattern matches the statement that moves an application's table into a module. Its migration also creates the table on an
// empty database, so the copy can be built without the statement.
var optionalMovePattern = regexp.MustCompile(`(?i)ALTER\s+TABLE\s+IF\s+EXISTS\s+\S+\.\S+\s+SET\s+SCHEMA\s+[^\s;]+`)

// checkDeferredConstraints does what the commit after each migration would.
const checkDeferredConstraints = `SET CONSTRAINTS ALL IMMEDIATE; SET CONSTRAINTS ALL DEFERRED;`

// checkStaysInSchema returns an error if a migration could reach a live table from the scratch schema.
func (c migrationTrial) checkStaysInSchema(ctx context.Context, all []migrationScript) error {
	for _, m := range all {
		var outside string
		names := sqlNamePattern.FindAllString(strings.ToLower(strings.ReplaceAll(strings.ToValidUTF8(m.up, "?"), `"`, "")), -1)
		err := c.tx.QueryRowContext(ctx, `SELECT coalesce(min(nspname || '.' || relname), '') FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace
			WHERE lower(nspname || '.' || relname) = ANY($1) AND nspname NOT IN ('pg_catalog', 'information_schema')`, names).Scan(&outside)
		if outside = cmp.Or(outside, otherSchemaPattern.FindString(m.up)); err != nil || outside != "" {
			return cmp.Or(err, fmt.Errorf("%s has %q, so it would not stay within a copy", m.name, outside))
		}
	}
	return nil
}

func (c migrationTrial) run(ctx context.Context, migrations []migrationScript) error {
	names := migrator{schema: c.scratch, log: slog.New(slog.DiscardHandler)}
	for _, m := range migrations {
		var path string
		err := c.tx.QueryRowContext(ctx, `SELECT quote_literal(current_setting('search_path'))`).Scan(&path)
		onlySchema, namesErr := names.refersToOtherSchemas(ctx, c.tx, m.name, m.up)
		script := concurrentIndexPattern.ReplaceAllString(m.up, "$1") + "\n;" + checkDeferredConstraints + `SELECT set_config('search_path', ` + path + `, true)`
		if onlySchema {
			script = `SET LOCAL search_path = ` + sqlconn.QuoteName(c.scratch.name) + ";\n" + script
		}
		if err = cmp.Or(err, namesErr); err == nil {
			_, err = c.tx.ExecContext(ctx, script)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
	}
	return nil
}

// readColumns returns the columns of a schema, apart from those of partitions and of holon's own tables.
func readColumns(ctx context.Context, db sqlrows.Querier, schema string) (all []migrate.Column, err error) {
	var c migrate.Column
	err = sqlrows.ForEach(ctx, db, `SELECT relname::text, attname::text, typcategory::text, attnotnull AND NOT atthasdef AND attidentity = '',
			CASE WHEN typnamespace = relnamespace THEN format_type(t.oid, NULL) ELSE '' END,
			pg_get_serial_sequence(c.oid::regclass::text, attname) IS NOT NULL, relkind IN ('v', 'm')
		FROM pg_class c JOIN pg_attribute ON attrelid = c.oid JOIN pg_type t ON t.oid = atttypid
		WHERE relnamespace = to_regnamespace($1) AND relkind IN ('r', 'p', 'v', 'm') AND NOT relispartition AND NOT starts_with(relname, 'holon_')
			AND attnum > 0 AND NOT attisdropped AND attgenerated = '' ORDER BY relname, attnum`,
		[]any{sqlconn.QuoteName(schema)}, []any{&c.Table, &c.Name, &c.Category, &c.Required, &c.OwnType, &c.HasSequence, &c.IsView}, func() { all = append(all, c) })
	return all, err
}

func takeTables(ctx context.Context, tx sqlconn.DBTX, schema string, h migrate.Handover) error {
	return migrate.ExplainHandoverError(h, copyTables(ctx, tx, migrate.DataBehind(h.From).Address(), schema, h.Tables))
}

// copyUnownedSequences advances each sequence of the second schema that belongs to no column to the value of its namesake in the first.
// delivery_ids is the event log's.
const copyUnownedSequences = `SELECT CASE WHEN pg_sequence_last_value(source.oid) > coalesce(pg_sequence_last_value(target.oid), -1)
		THEN setval(target.oid, pg_sequence_last_value(source.oid)) END
	FROM pg_class source JOIN pg_class target USING (relname, relkind)
	WHERE relkind = 'S' AND relname <> 'delivery_ids' AND source.relnamespace = to_regnamespace(%s) AND target.relnamespace = to_regnamespace(%s)
		AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = target.oid AND deptype IN ('a', 'i'));`

// copyTables copies rows and ID counters between two schemas. It uses one statement for all rows, so that they come from one
// snapshot, and the tables may refer to each other. The rows are not new, so no trigger fires.
func copyTables(ctx context.Context, tx sqlconn.DBTX, from, to string, tables []string) error {
	source, sourceErr := readColumns(ctx, tx, from)
	target, err := readColumns(ctx, tx, to)
	if err := errors.Join(sourceErr, err); err != nil {
		return err
	}
	var inserts []string
	var triggers string
	literal := func(text string) string { return `'` + strings.ReplaceAll(text, `'`, `''`) + `'` }
	counters := fmt.Sprintf(copyUnownedSequences, literal(sqlconn.QuoteName(from)), literal(sqlconn.QuoteName(to)))
	for i, table := range tables {
		columns, err := migrate.ColumnsToCopy(table, source, target)
		if err != nil {
			return err
		}
		fromTable, toTable := sqlconn.QuoteName(from)+"."+sqlconn.QuoteName(table), sqlconn.QuoteName(to)+"."+sqlconn.QuoteName(table)
		triggers += `ALTER TABLE ` + toTable + ` DISABLE TRIGGER USER;`
		values := migrate.JoinColumns(columns, func(c migrate.Column) string {
			if c.HasSequence {
				id := sqlconn.QuoteName(c.Name)
				if c.Category != "N" { // not a number, as for 'INV-' || nextval(…)
					id = "NULL::bigint"
				}
				counters += fmt.Sprintf(`SELECT setval(pg_get_serial_sequence(%[1]s, %[3]s), greatest(max(%[4]s), pg_sequence_last_value(pg_get_serial_sequence(%[2]s, %[3]s)))) FROM %[5]s;`,
					literal(toTable), literal(fromTable), literal(c.Name), id, toTable)
			}
			if c.OwnType != "" { // each schema has its own enums
				return sqlconn.QuoteName(c.Name) + "::text::" + c.OwnType
			}
			return sqlconn.QuoteName(c.Name)
		})
		inserts = append(inserts, fmt.Sprintf(`holon_%d AS (INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE SELECT %s FROM %s)`,
			i, toTable, migrate.JoinColumns(columns, func(c migrate.Column) string { return sqlconn.QuoteName(c.Name) }), values, fromTable))
	}
	// With row_security off, a policy that would hide rows is an error.
	_, err = tx.ExecContext(ctx, triggers+`SET LOCAL row_security = off; WITH `+strings.Join(inserts, ", ")+` SELECT;`+counters+`SET LOCAL row_security = on;`+
		checkDeferredConstraints+strings.ReplaceAll(triggers, " DISABLE TRIGGER USER;", " ENABLE TRIGGER USER;"))
	return err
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
