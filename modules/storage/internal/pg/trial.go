package pg

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"io/fs"
	"log/slog"
	"regexp"
	"slices"
	"strings"

	"holon/modules/storage/internal/migrate"
	"holon/modules/storage/internal/portable"
	"holon/modules/storage/internal/sqlconn"
)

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
