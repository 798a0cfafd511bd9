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
	"time"

	"holon/modules/storage/internal/migrate"
	"holon/modules/storage/internal/portable"
	"holon/modules/storage/internal/sqlconn"
)

// migrationTrial runs a module's migrations in the schema scratch, within a transaction that is never committed.
type migrationTrial struct {
	tx            *sql.Tx
	live, scratch *moduleSchema
	result        *migrate.Trial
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

// try fills the scratch schema, and runs the pending migrations and the handovers there. It returns the error of a migration only if a
// real start would fail too. A failure that may come from the trial itself makes the result incomplete instead, and after is then nil.
func (c migrationTrial) try(ctx context.Context, pending []migrationScript, handovers []migrate.Handover) (before, after []migrate.Column, err error) {
	before, err = c.fill(ctx, pending)
	if err != nil {
		c.result.Incomplete = err.Error()
		return before, nil, ctx.Err()
	}
	began := time.Now()
	err = c.migrate(ctx, pending, handovers)
	c.result.Took = time.Since(began)
	switch {
	case err == nil:
		after, err = readColumns(ctx, c.tx, c.scratch.name)
	case !c.hasRealRows() || mayComeFromTrial(err):
		c.result.Incomplete = cmp.Or(c.result.Incomplete, err.Error())
		return before, nil, ctx.Err()
	}
	return before, after, migrate.WithAdvice(err)
}

// hasRealRows reports whether fill has copied the live rows.
func (c migrationTrial) hasRealRows() bool { return c.result.Incomplete == "" }

// mayComeFromTrial reports whether an error may come from running all files in one transaction, or from its short wait for locks.
func mayComeFromTrial(err error) bool {
	switch sqlState(err) {
	case "55P04", // the use of a new value of an enum
		"25001",          // a statement that needs to be outside of a transaction
		"2D000", "2201E", // a COMMIT
		"55P03": // a lock that was not free
		return true
	}
	return false
}

// migrate runs the pending migrations, and then the handovers.
func (c migrationTrial) migrate(ctx context.Context, pending []migrationScript, handovers []migrate.Handover) error {
	if err := c.run(ctx, pending); err != nil {
		return err
	}
	if !c.hasRealRows() {
		return nil
	}
	for _, h := range handovers {
		if err := takeTables(ctx, c.tx, c.scratch.name, h); err != nil {
			return err
		}
	}
	return nil
}

// fill makes the scratch schema a copy of the live one, and returns its columns.
func (c migrationTrial) fill(ctx context.Context, pending []migrationScript) ([]migrate.Column, error) {
	if err := c.createSchema(ctx, pending); err != nil {
		return nil, err
	}
	columns, err := readColumns(ctx, c.tx, c.scratch.name)
	if err != nil {
		return nil, err
	}
	return columns, c.copyRows(ctx, c.tablesOfModule(columns))
}

// createSchema creates the scratch schema, and replays there the migrations that have run on the live one.
func (c migrationTrial) createSchema(ctx context.Context, pending []migrationScript) error {
	applied := c.componentScripts()
	var own []migrationScript
	for _, m := range scriptsOf(c.live.migrations.OwnMigrations()) {
		if !slices.Contains(pending, m) {
			m.up = withoutOptionalMoves(m.up)
			applied = append(applied, m)
		}
		own = append(own, m)
	}
	if err := c.checkStaysInSchema(ctx, own); err != nil {
		return err
	}
	// A COMMIT in a migration reads the cursor, and so fails.
	const preventCommit = `DECLARE holon_no_commit CURSOR WITH HOLD FOR SELECT ln(random() * 0)`
	if _, err := c.tx.ExecContext(ctx, `CREATE SCHEMA `+sqlconn.QuoteName(c.scratch.name)+`; `+preventCommit); err != nil {
		return err
	}
	return c.run(ctx, applied)
}

// componentScripts returns the migrations of the attached components, such as the event log.
func (c migrationTrial) componentScripts() (scripts []migrationScript) {
	for _, p := range c.live.migrations.Parts {
		files := migrate.PostgresMigrations(p.Migrations)
		for _, name := range migrate.SortedMigrations(files) {
			text, _ := fs.ReadFile(files, name) // holon's own files are embedded
			scripts = append(scripts, migrationScript{name: name, up: portable.UpSection(string(text))})
		}
	}
	return scripts
}

// tablesOfModule returns the tables of the columns, without views and holon's own tables.
func (c migrationTrial) tablesOfModule(columns []migrate.Column) (tables []string) {
	for _, column := range columns {
		isHolons := slices.Contains(c.live.migrations.TakenTableNames(), column.Table)
		if column.IsView || isHolons {
			continue
		}
		if !slices.Contains(tables, column.Table) {
			tables = append(tables, column.Table)
		}
	}
	return tables
}

// copyRows replaces the rows of tables in the scratch schema with the live ones. If those are too large, it makes the result incomplete
// instead.
func (c migrationTrial) copyRows(ctx context.Context, tables []string) error {
	if len(tables) == 0 {
		return nil
	}
	const selectSize = `SELECT coalesce(sum(pg_total_relation_size(oid)), 0)::bigint FROM pg_class
		WHERE relnamespace = to_regnamespace($1) AND relkind = 'r' AND (relname = ANY($2) OR relispartition)`
	var size int64
	if err := c.tx.QueryRowContext(ctx, selectSize, sqlconn.QuoteName(c.live.name), tables).Scan(&size); err != nil {
		return err
	}
	if size > c.result.MaxBytes {
		c.result.Incomplete = fmt.Sprintf("its tables have %d MiB, so the migrations ran on empty ones", size>>20)
		return nil
	}
	for _, table := range tables {
		if _, err := c.tx.ExecContext(ctx, `TRUNCATE `+c.scratch.table(table)+` CASCADE`); err != nil {
			return err
		}
	}
	return copyTables(ctx, c.tx, c.live.name, c.scratch.name, tables)
}

// optionalMovePattern matches the statement that moves an application's table into a module. Its migration also creates the table on an
// empty database, so the copy can be built without the statement.
var optionalMovePattern = regexp.MustCompile(`(?i)ALTER\s+TABLE\s+IF\s+EXISTS\s+\S+\.\S+\s+SET\s+SCHEMA\s+[^\s;]+`)

func withoutOptionalMoves(up string) string {
	if !strings.Contains(strings.ToUpper(up), "CREATE TABLE IF NOT EXISTS") {
		return up
	}
	return optionalMovePattern.ReplaceAllString(up, "")
}

// checkDeferredConstraints does what the commit after each migration would.
const checkDeferredConstraints = `SET CONSTRAINTS ALL IMMEDIATE; SET CONSTRAINTS ALL DEFERRED;`

// checkStaysInSchema returns an error if a migration could reach a live table from the scratch schema.
func (c migrationTrial) checkStaysInSchema(ctx context.Context, all []migrationScript) error {
	const selectQualifiedTable = `SELECT coalesce(min(nspname || '.' || relname), '') FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace
		WHERE lower(nspname || '.' || relname) = ANY($1) AND nspname NOT IN ('pg_catalog', 'information_schema')`
	for _, m := range all {
		unquoted := strings.ReplaceAll(strings.ToValidUTF8(m.up, "?"), `"`, "")
		names := sqlNamePattern.FindAllString(strings.ToLower(unquoted), -1)
		var table string
		if err := c.tx.QueryRowContext(ctx, selectQualifiedTable, names).Scan(&table); err != nil {
			return err
		}
		if outside := cmp.Or(table, otherSchemaPattern.FindString(m.up)); outside != "" {
			return fmt.Errorf("%s has %q, so it would not stay within a copy", m.name, outside)
		}
	}
	return nil
}

func (c migrationTrial) run(ctx context.Context, migrations []migrationScript) error {
	for _, m := range migrations {
		if err := c.runOne(ctx, m); err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
	}
	return nil
}

// runOne runs a migration with the search path that a real start would give it, and then restores the path.
func (c migrationTrial) runOne(ctx context.Context, m migrationScript) error {
	var path string
	if err := c.tx.QueryRowContext(ctx, `SELECT quote_literal(current_setting('search_path'))`).Scan(&path); err != nil {
		return err
	}
	quiet := migrator{schema: c.scratch, log: slog.New(slog.DiscardHandler)}
	onlySchema, err := quiet.refersToOtherSchemas(ctx, c.tx, m.name, m.up)
	if err != nil {
		return err
	}
	var script string
	if onlySchema {
		script = `SET LOCAL search_path = ` + sqlconn.QuoteName(c.scratch.name) + ";\n"
	}
	script += concurrentIndexPattern.ReplaceAllString(m.up, "$1") + "\n;"
	script += checkDeferredConstraints
	script += `SELECT set_config('search_path', ` + path + `, true)`
	_, err = c.tx.ExecContext(ctx, script)
	return err
}
