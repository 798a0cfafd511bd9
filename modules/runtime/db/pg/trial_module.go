package pg

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"time"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/deploy/migrate"
	"holon/modules/runtime/deploy/pgcopy"
)

// pendingFile is a migration that a trial runs. err says why a start would not even begin it.
type pendingFile struct {
	statements []migrate.Statement
	name       string
	err        error
}

// sql returns the statements as one text.
func (f pendingFile) sql() string {
	var text strings.Builder
	for _, s := range f.statements {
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
	// neededEnums is set if a migration has failed on a value of an enum that is not committed.
	neededEnums pgcopy.Enums

	tx   *sql.Tx
	copy *pgcopy.Copy
	// schema is the copy's name in the catalog.
	schema   string
	policies policyRule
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
		f.statements, f.err = migrate.ReadStatements(ctx, migrate.PostgresMigrations(p.Migrations), name)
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
		for _, s := range f.statements {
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

// run runs the migrations, checks the policies that they leave, and then runs the handovers.
func (m *moduleTrial) run(ctx context.Context) (err error) {
	if m.policies, err = newPolicyRule(ctx, m.tx, m.schema, m.isFirstRun); err != nil {
		return err
	}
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
	protection := dataOf(m.upgrade).schema.protection()
	protection.schemas[0] = m.schema
	if m.upgrade.PolicyGaps, err = protection.gaps(ctx, m.tx); err != nil {
		return err
	}
	if m.copy.Shortfall != "" {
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

func (m *moduleTrial) runFile(ctx context.Context, f pendingFile, afterStatement func(context.Context) error) error {
	if f.err != nil {
		return f.err
	}
	if err := m.beginSession(ctx, f.sql()); err != nil {
		return err
	}
	for _, s := range f.statements {
		err := m.explain(m.runStatement(ctx, s), f, s)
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
	if err := m.copy.Session.Commit(ctx); err != nil {
		return err
	}
	return m.copy.Session.Reset(ctx)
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
	applies, err := m.policies.appliesTo(ctx, m.tx, up)
	if err != nil {
		return err
	}
	_, err = m.tx.ExecContext(ctx, fmt.Sprintf(`SET LOCAL row_security = %t`, applies))
	return err
}

func (m *moduleTrial) runStatement(ctx context.Context, s migrate.Statement) error {
	defer m.addTimeSince(time.Now())
	words := sqlscan.WordsOf(s.SQL)
	switch {
	case words.Begins("BEGIN", "START TRANSACTION", "SET TRANSACTION"):
		return nil
	case words.Begins("COMMIT", "END"):
		return m.copy.Session.Commit(ctx)
	case s.InTransaction:
		return m.copy.Exec(ctx, s.SQL)
	case words.Begins("VACUUM"):
		return nil
	}
	if err := m.checkConcurrentIndex(ctx, words); err != nil {
		return err
	}
	if err := m.copy.Exec(ctx, withoutConcurrently(s.SQL)); err != nil {
		return err
	}
	return m.copy.Session.Commit(ctx)
}

// checkConcurrentIndex returns the error that a statement would have only with CONCURRENTLY.
func (m *moduleTrial) checkConcurrentIndex(ctx context.Context, statement sqlscan.Words) error {
	if !statement.Skip("CREATE", "UNIQUE").Begins("INDEX CONCURRENTLY") {
		return nil
	}
	schema, table, _ := statement[len(statement.Until("on")):].Skip("ON", "ONLY").CutName()
	const query = `SELECT EXISTS (SELECT FROM pg_class WHERE oid = to_regclass(format('%I.%I', $1::text, $2::text)) AND relkind = 'p')`
	var isPartitioned bool
	if err := m.tx.QueryRowContext(ctx, query, m.copy.Schema(cmp.Or(schema, m.schema)), table).Scan(&isPartitioned); err != nil || !isPartitioned {
		return err
	}
	return fmt.Errorf("PostgreSQL cannot build an index on the partitioned table %s concurrently: build one on each partition first", table)
}

// explain marks the error of a statement that a real start would have run after a commit, or outside a transaction.
func (m *moduleTrial) explain(err error, f pendingFile, s migrate.Statement) error {
	var needsCommit bool
	switch sqlState(err) {
	case "55P04": // a new value of an enum, which a real start cannot use in the same transaction either
		m.neededEnums = m.copy.Session.Committed
		needsCommit = !s.InTransaction || !sqlscan.NestedWordsOf(f.sql()).Has("ADD VALUE")
	case "25001", "2D000": // the statement refuses a transaction, or ends it
		needsCommit = !s.InTransaction
	}
	if needsCommit {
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
