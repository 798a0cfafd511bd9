package pg

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"time"

	"holon/modules/storage/internal/migrate"
	"holon/modules/storage/internal/pgcopy"
	"holon/modules/storage/internal/sqlconn"
	"holon/modules/storage/internal/sqlscan"
)

// pendingFile is a migration that a trial runs. err says why a start would not even begin it.
type pendingFile struct {
	migrate.Script
	name string
	err  error
}

// sql returns the statements as one text.
func (f pendingFile) sql() string {
	var text strings.Builder
	for _, s := range f.Statements {
		text.WriteString(s.SQL + "\n;")
	}
	return text.String()
}

// moduleTrial runs the upgrade of one module on a copy. It implements migrate.Inspector.
type moduleTrial struct {
	upgrade *migrate.Upgrade
	// componentFiles belong to the attached components, such as the event log.
	componentFiles, ownFiles []pendingFile
	isFirstRun               bool

	tx   *sql.Tx
	copy *pgcopy.Copy
	// schema is the copy's name in the catalog.
	schema string
}

func newModuleTrial(ctx context.Context, db *sql.DB, u *migrate.Upgrade) (*moduleTrial, error) {
	m := &moduleTrial{upgrade: u}
	set := dataOf(u).schema.migrations
	for _, p := range set.ComponentsAndModule() {
		applied, err := u.Data.AppliedVersions(ctx, db, p.Table)
		if err != nil {
			return nil, err
		}
		if p.Name != set.Module {
			m.componentFiles = append(m.componentFiles, readFiles(ctx, p, migrate.PendingOnPostgres(p, applied), applied)...)
			continue
		}
		var names []string
		for _, migration := range u.Pending {
			names = append(names, migration.Name)
		}
		m.ownFiles = readFiles(ctx, p, names, applied)
		m.isFirstRun = !slices.ContainsFunc(applied, func(version int64) bool { return version > 0 })
	}
	return m, nil
}

func readFiles(ctx context.Context, p migrate.Component, names []string, applied []int64) (files []pendingFile) {
	for _, name := range names {
		f := pendingFile{name: name}
		f.Script, f.err = migrate.ReadScript(ctx, migrate.PostgresMigrations(p.Migrations), name)
		if f.err == nil && !migrate.HasPostgresFolder(p.Migrations) {
			f.err = migrate.CheckOrder(name, slices.Max(append(applied, 0)))
		}
		files = append(files, f)
	}
	return files
}

// statements returns the statements of the module's own migrations.
func (m *moduleTrial) statements() (all []string) {
	for _, f := range m.ownFiles {
		for _, s := range f.Statements {
			all = append(all, s.SQL)
		}
	}
	return all
}

// moveTo makes the trial use a copy, and renames the schema there if the module has a new name.
func (m *moduleTrial) moveTo(ctx context.Context, tx *sql.Tx, copied *pgcopy.Copy) (err error) {
	data := dataOf(m.upgrade)
	name := data.own.schema.name
	if data.schema.name != name {
		err = copied.Rename(ctx, data.schema.name, name)
	}
	m.tx = tx
	m.copy = copied
	m.schema = copied.Schema(name)
	return err
}

// run runs the migrations, and then the handovers.
func (m *moduleTrial) run(ctx context.Context) error {
	for _, f := range m.componentFiles {
		if err := m.runFile(ctx, f, func(context.Context) error { return nil }); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
	}
	observer, err := migrate.Observe(ctx, m.upgrade, m)
	if err != nil {
		return err
	}
	for _, f := range m.ownFiles {
		if err := m.runFile(ctx, f, observer.CompareRows); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
		if err := observer.CompareSchema(ctx); err != nil {
			return err
		}
	}
	if m.copy.LacksRows != "" {
		return nil
	}
	defer m.addTimeSince(time.Now())
	for _, h := range m.upgrade.Handovers {
		if err := copyTables(ctx, m.tx, m.copy.Schema(h.SourceAddress()), m.schema, h.Tables); err != nil {
			return h.ExplainError(err)
		}
	}
	return nil
}

func (m *moduleTrial) addTimeSince(began time.Time) { m.upgrade.Took += time.Since(began) }

// checkDeferredConstraints does what a commit would.
const checkDeferredConstraints = `SET CONSTRAINTS ALL IMMEDIATE; SET CONSTRAINTS ALL DEFERRED;`

func (m *moduleTrial) runFile(ctx context.Context, f pendingFile, afterStatement func(context.Context) error) error {
	if f.err != nil {
		return f.err
	}
	if err := m.beginSession(ctx, f.sql()); err != nil {
		return err
	}
	for _, s := range f.Statements {
		err := m.runStatement(ctx, s.SQL, f.InTransaction)
		if err != nil && s.Line > 0 {
			return fmt.Errorf("the statement at line %d: %w", s.Line, err)
		}
		if err != nil {
			return err
		}
		if err := afterStatement(ctx); err != nil {
			return err
		}
	}
	_, err := m.tx.ExecContext(ctx, checkDeferredConstraints+`SET LOCAL ROLE TO DEFAULT; DISCARD TEMP`)
	return err
}

// beginSession applies the settings that a start would give a migration.
func (m *moduleTrial) beginSession(ctx context.Context, up string) error {
	if err := m.copy.Use(ctx, m.schema, false); err != nil {
		return err
	}
	others, err := namesInOtherSchemas(ctx, m.tx, m.schema, up)
	if err != nil {
		return err
	}
	if err := m.copy.Use(ctx, m.schema, others != ""); err != nil {
		return err
	}
	applies, err := policiesApply(ctx, m.tx, m.schema, up, m.isFirstRun)
	if err != nil {
		return err
	}
	_, err = m.tx.ExecContext(ctx, fmt.Sprintf(`SET LOCAL row_security = %t`, applies))
	return err
}

func (m *moduleTrial) runStatement(ctx context.Context, statement string, inTransaction bool) error {
	defer m.addTimeSince(time.Now())
	switch words := sqlscan.WordsOf(statement); {
	case words.Begins("BEGIN", "START TRANSACTION", "SET TRANSACTION"):
		return nil
	case words.Begins("COMMIT", "END"):
		_, err := m.tx.ExecContext(ctx, checkDeferredConstraints)
		return err
	case inTransaction:
		return m.copy.Exec(ctx, statement)
	case words.Begins("VACUUM"):
		return nil
	}
	err := m.copy.Exec(ctx, withoutConcurrently(statement))
	if code := sqlState(err); code == "25001" || code == "2D000" { // it refuses a transaction, or ends it
		return fmt.Errorf("%w: %w", errNeedsCommit, err)
	}
	return err
}

// Schema includes the copied tables of other schemas.
func (m *moduleTrial) Schema(ctx context.Context) (migrate.Schema, error) {
	all, err := readSchema(ctx, m.tx, m.schema)
	if err != nil {
		return all, err
	}
	for _, other := range m.copy.OtherSchemas() {
		columns, err := readColumns(ctx, m.tx, m.copy.Schema(other))
		if err != nil {
			return all, err
		}
		for _, c := range columns {
			c.Table = other + "." + c.Table
			c.IsOutside = true
			all.Columns = append(all.Columns, c)
		}
	}
	return all, nil
}

func (m *moduleTrial) Digest(ctx context.Context, table string) (string, error) {
	name := sqlconn.QuoteName(m.schema) + "." + sqlconn.QuoteName(table)
	var isTable bool
	const selectIsTable = `SELECT EXISTS (SELECT FROM pg_class WHERE oid = to_regclass($1) AND relkind IN ('r', 'p'))`
	if err := m.tx.QueryRowContext(ctx, selectIsTable, name).Scan(&isTable); err != nil || !isTable {
		return "", err
	}
	return pgcopy.SeeingAllRows(ctx, m.tx, m.schema, `SELECT coalesce(sum(hashtextextended(to_jsonb(t.*)::text, 0)), 0) FROM `+name+` t`)
}
