package portable

import (
	"context"
	"database/sql"
	"fmt"
	"holon/modules/runtime/db/sqltree"
	"slices"
	"strings"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/sqlscan"
)

// misfit is one fault of some rows.
type misfit struct {
	// fault names the rows and what is wrong with them. mend is the SQL that mends them.
	fault, mend string
}

// misfitError names the rows by their keys, and has none of their other values.
func misfitError(misfits []misfit) error {
	var faults, mends []string
	for _, m := range misfits {
		faults = append(faults, m.fault)
		mends = append(mends, m.mend)
	}
	return fmt.Errorf("%s. Add a migration that mends these rows, or that moves their values to a column of a wider type. "+
		"For example, with your values in place of any …: %s", strings.Join(faults, "; "), strings.Join(mends, " "))
}

// schemaObject is a row of sqlite_schema.
type schemaObject struct {
	kind, name, table string
	// original is the stored definition, and translated the one that follows the rules.
	original, translated string
}

// upgrade applies the rules to a file that was written without them.
type upgrade struct {
	module  Module
	tx      *sql.Tx
	objects []schemaObject
	misfits []misfit
}

// ApplyRules makes a file that was written without the rules of a portable module follow them. It translates the stored definitions, builds
// the indexes that thereby change, and converts the stored values. tx must be on a plain connection, with foreign keys off. If rows do not
// pass, the error names them. After any error the caller must roll tx back.
func (m Module) ApplyRules(ctx context.Context, tx *sql.Tx) error {
	u := upgrade{module: m, tx: tx}
	if err := u.readObjects(ctx); err != nil {
		return err
	}
	if err := u.replaceDefinitions(ctx); err != nil {
		return err
	}
	for _, o := range u.objects {
		if o.kind != "table" {
			continue
		}
		if err := u.convertTable(ctx, o); err != nil {
			return fmt.Errorf("table %s: %w", o.name, err)
		}
	}
	if len(u.misfits) > 0 {
		return misfitError(u.misfits)
	}
	for _, o := range u.objects {
		if o.kind != "trigger" {
			continue
		}
		if _, err := tx.ExecContext(ctx, o.translated); err != nil {
			return fmt.Errorf("trigger %s: %w", o.name, err)
		}
	}
	return nil
}

// readObjects reads and translates the module's definitions.
func (u *upgrade) readObjects(ctx context.Context) error {
	const query = `SELECT type, name, lower(tbl_name), sql FROM sqlite_schema
		WHERE sql IS NOT NULL AND tbl_name NOT IN (SELECT name FROM pragma_table_list WHERE type IN ('virtual', 'shadow')) ORDER BY rowid`
	var o schemaObject
	err := sqlrows.ForEach(ctx, u.tx, query, nil, []any{&o.kind, &o.name, &o.table, &o.original}, func() {
		if !u.module.isOwnTable(o.table) {
			u.objects = append(u.objects, o)
		}
	})
	for i, o := range u.objects {
		t, _ := u.module.translate(o.original, u.definitionOf) // this catalog never fails
		u.objects[i].translated = t.sql
	}
	return err
}

// definitionOf is the catalog of the file before the upgrade.
func (u *upgrade) definitionOf(name string) (string, error) {
	for _, o := range u.objects {
		if o.table == name && (o.kind == "table" || o.kind == "view") {
			return o.original, nil
		}
	}
	return "", nil
}

// replaceDefinitions drops the indexes that change, and all triggers, which must not fire for converted rows. It writes the translated
// tables and views into the catalog, so that no table is copied.
func (u *upgrade) replaceDefinitions(ctx context.Context) error {
	var version int64
	if err := u.tx.QueryRowContext(ctx, "PRAGMA schema_version").Scan(&version); err != nil {
		return err
	}
	var drops, updates string
	for _, o := range u.objects {
		switch {
		case o.kind == "trigger", o.isChangedIndex():
			drops += fmt.Sprintf("DROP %s %s;", o.kind, sqlconn.QuoteName(o.name))
		case o.translated != o.original:
			updates += fmt.Sprintf("UPDATE sqlite_schema SET sql = %s WHERE type = '%s' AND name = %s;",
				sqlconn.QuoteText(o.translated), o.kind, sqlconn.QuoteText(o.name))
		}
	}
	const script = "PRAGMA schema_version = %d; %s PRAGMA writable_schema = ON; %s PRAGMA writable_schema = RESET"
	_, err := u.tx.ExecContext(ctx, fmt.Sprintf(script, version+1, drops, updates))
	return err
}

func (o schemaObject) isChangedIndex() bool { return o.kind == "index" && o.translated != o.original }

// storedTable is a table whose rows are converted.
type storedTable struct {
	table
	name string
}

// keyColumns returns the SQL for the columns that identify a row, and for their values as one text.
func (t storedTable) keyColumns() (names, values string) {
	if len(t.key) == 0 {
		return "rowid", "rowid"
	}
	var quoted []string
	for _, name := range t.key {
		quoted = append(quoted, "quote("+sqlconn.QuoteName(name)+")")
	}
	if len(t.key) == 1 {
		return t.key[0], quoted[0]
	}
	return "(" + strings.Join(t.key, ", ") + ")", "'(' || " + strings.Join(quoted, " || ', ' || ") + " || ')'"
}

// convertTable converts the table's rows, and creates its indexes that have changed. It adds the rows that do not pass to u.misfits.
func (u *upgrade) convertTable(ctx context.Context, o schemaObject) error {
	statement, _ := sqltree.Parse(o.original)
	_, definition := cutKind(statement)
	t := storedTable{newTranslator(u.module, u.definitionOf).tableDefinition(definition), o.name}
	if o.translated != o.original { // a virtual column, or the default of a column that was added later, has changed the rows at once
		if _, err := u.tx.ExecContext(ctx, "REINDEX main."+sqlconn.QuoteName(t.name)); err != nil {
			return err
		}
	}
	if err := u.convertRows(ctx, t); err != nil {
		return err
	}
	for _, index := range u.objects {
		if !index.isChangedIndex() || index.table != o.table {
			continue
		}
		if err := u.createIndex(ctx, t, index); err != nil {
			return fmt.Errorf("index %s: %w", index.name, err)
		}
	}
	return nil
}

// createIndex creates an index, unless it is unique and rows now have the same entry.
func (u *upgrade) createIndex(ctx context.Context, t storedTable, index schemaObject) error {
	_, createErr := u.tx.ExecContext(ctx, index.translated)
	statement, _ := sqltree.Parse(index.translated)
	if createErr == nil || !statement.Has("UNIQUE") {
		return createErr
	}
	_, rest := cutKind(statement)
	var terms, conditions []string
	for _, term := range rest.At(3).Inner.Split(",") {
		term, _ = term.Cut("ASC", "DESC")
		terms = append(terms, term.String())
		conditions = append(conditions, "("+term.String()+") IS NOT NULL")
	}
	if _, condition := rest.Cut("WHERE"); condition != nil {
		conditions = append(conditions, "("+condition.String()+")")
	}
	names, values := t.keyColumns()
	groups, err := u.listRows(ctx, fmt.Sprintf("SELECT group_concat(%s, ', ') FROM %s WHERE %s GROUP BY %s HAVING count(*) > 1",
		values, sqlconn.QuoteName(t.name), strings.Join(conditions, " AND "), strings.Join(terms, ", ")), " and ")
	if err != nil || groups == "" {
		return createErr
	}
	u.misfits = append(u.misfits, misfit{
		fault: fmt.Sprintf("the unique index %s now has the same entry in the rows of %s with %s %s", index.name, t.name, names, groups),
		mend:  fmt.Sprintf("UPDATE %s SET … WHERE %s = …;", t.name, names),
	})
	return nil
}

// rule is something that each row of a table must fulfill.
type rule struct {
	// isBroken is the SQL condition for a row that does not, and problem says that in words.
	isBroken, problem string
	// column is the column to mend, or "…". mend is the whole SQL for that, if it needs no new values.
	column, mend string
}

// storedForm returns the SQL for the value of a column in the stored form of its type, or for NULL if it does not fit.
func storedForm(c value) string {
	return fmt.Sprintf("%sstored(%s, '%s')", functionPrefix, sqlconn.QuoteName(c.name), c.valueType)
}

// holdsPlainInstants reports whether a column is declared as a time that no migration has adapted. A date is none: in UTC it could be
// another day.
func holdsPlainInstants(declaration nodes) bool {
	typ := declaredType(declaration)
	return typ.isPlainTime() && typ.family() != familyDate
}

// withoutDriversForm returns the SQL that converts a column's value to the stored form if it has that of time.Time.String. The module has
// written such values before it became portable, and no argument would equal them. Other values are the module's own choice, and stay.
func withoutDriversForm(column string) string {
	const convert = `iif(%[1]s GLOB '????-??-?? ??:??:??* [+-]???? *', coalesce(%[2]sstored(%[1]s, 'timestamptz'), %[1]s), %[1]s)`
	return fmt.Sprintf(convert, column, functionPrefix)
}

// convertRows reads a table once if its rows need no change.
func (u *upgrade) convertRows(ctx context.Context, t storedTable) error {
	isCurrent := []string{"1"}
	var assignments []string
	for i, c := range t.columns {
		switch name := sqlconn.QuoteName(c.name); {
		case c.isGenerated:
			expression := t.declarations[i].At(t.declarations[i].Index("AS") + 1)
			isCurrent = append(isCurrent, name+" IS "+nodes{expression}.String())
		case c.isEnforced:
			isCurrent = append(isCurrent, storedForm(c)+" IS +"+name+" COLLATE BINARY")
			assignments = append(assignments, fmt.Sprintf("%s = coalesce(%s, %[1]s)", name, storedForm(c)))
		case holdsPlainInstants(t.declarations[i]):
			isCurrent = append(isCurrent, withoutDriversForm(name)+" IS +"+name)
			assignments = append(assignments, name+" = "+withoutDriversForm(name))
		case len(assignments) == 0: // any assignment makes SQLite compute the generated columns
			assignments = append(assignments, name+" = "+name)
		}
	}
	for _, check := range t.checks {
		isCurrent = append(isCurrent, nodes{check}.String()+" IS NOT FALSE")
	}
	table := sqlconn.QuoteName(t.name)
	isOutdated := "0 IN (" + strings.Join(isCurrent, ", ") + ")" // a chain of ORs would be too deep for a wide table
	convert := fmt.Sprintf("UPDATE OR IGNORE %s SET %s WHERE %s", table, strings.Join(assignments, ", "), isOutdated)
	findOutdated := fmt.Sprintf("SELECT 1 FROM %s WHERE %s LIMIT 1", table, isOutdated)
	found, err := u.listRows(ctx, findOutdated, "")
	if found != "" {
		_, err = u.tx.ExecContext(ctx, convert)
	}
	if found != "" && err == nil {
		found, err = u.listRows(ctx, findOutdated, "")
	}
	switch {
	case err != nil:
		return u.withFailingRow(ctx, t, isOutdated, err)
	case found != "":
		return u.findMisfits(ctx, t, t.rules(isOutdated))
	}
	return nil
}

// withFailingRow adds to err the first row on which a condition fails, as with a division by zero.
func (u *upgrade) withFailingRow(ctx context.Context, t storedTable, condition string, err error) error {
	names, values := t.keyColumns()
	from := " FROM " + sqlconn.QuoteName(t.name) + " NOT INDEXED"
	var passed int
	if sqlrows.ForEach(ctx, u.tx, "SELECT "+condition+from, nil, []any{new(any)}, func() { passed++ }) == nil {
		return err
	}
	key, _ := u.listRows(ctx, fmt.Sprintf("SELECT %s%s LIMIT 1 OFFSET %d", values, from, passed), "") // err is more useful
	if key == "" {
		return err
	}
	return fmt.Errorf("a CHECK or a generated column fails on the row with %s %s: %w. Add a migration that mends such rows, "+
		"or that divides by nullif(x, 0)", names, key, err)
}

// rules returns the reasons why a row may not have been converted. isOutdated is the SQL condition for such a row.
func (t storedTable) rules(isOutdated string) (rules []rule) {
	for _, c := range t.columns {
		if !c.isEnforced || c.isGenerated {
			continue
		}
		fits := rule{
			isBroken: sqlconn.QuoteName(c.name) + " IS NOT NULL AND " + storedForm(c) + " IS NULL",
			problem:  fmt.Sprintf("a value of %s that does not fit the type %s", c.name, c.valueType),
			column:   c.name,
		}
		if c.family == familyText && c.size > 0 {
			fits.mend = fmt.Sprintf("UPDATE %s SET %s = substr(%[2]s, 1, %d) WHERE length(%[2]s) > %[3]d;", t.name, c.name, c.size)
		}
		rules = append(rules, fits)
	}
	for _, check := range t.checks {
		expression := nodes{check}.String()
		problem := "values that fail CHECK " + strings.Join(strings.Fields(expression), " ")
		rules = append(rules, rule{isBroken: expression + " IS FALSE", problem: problem, column: "…"})
	}
	isExplained := "0"
	for _, r := range rules {
		isExplained += ", " + r.isBroken
	}
	return append(rules, rule{
		isBroken: fmt.Sprintf("%s AND 1 NOT IN (%s)", isOutdated, isExplained),
		problem:  "values that break a unique key or a CHECK once they are rounded or converted",
		column:   "…",
	})
}

// findMisfits adds the rows that break each rule to u.misfits.
func (u *upgrade) findMisfits(ctx context.Context, t storedTable, rules []rule) error {
	names, values := t.keyColumns()
	for _, r := range rules {
		keys, err := u.listRows(ctx, fmt.Sprintf("SELECT %s FROM %s WHERE %s", values, sqlconn.QuoteName(t.name), r.isBroken), ", ")
		if err != nil {
			return err
		}
		if keys == "" {
			continue
		}
		if r.mend == "" {
			r.mend = fmt.Sprintf("UPDATE %s SET %s = … WHERE %s IN (%s);", t.name, r.column, names, keys)
		}
		u.misfits = append(u.misfits, misfit{fmt.Sprintf("the rows of %s with %s %s have %s", t.name, names, keys, r.problem), r.mend})
	}
	return nil
}

// maxListedRows limits how many rows an error names for one fault.
const maxListedRows = 20

// listRows joins the first results of a query, and counts the others.
func (u *upgrade) listRows(ctx context.Context, query, separator string) (string, error) {
	var listed []string
	var text string
	var others int
	err := sqlrows.ForEach(ctx, u.tx, query, nil, []any{&text}, func() {
		if len(listed) < maxListedRows {
			listed = append(listed, text)
		} else {
			others++
		}
	})
	if others > 0 {
		listed = append(listed, fmt.Sprintf("… /* %d more */", others))
	}
	return strings.Join(listed, separator), err
}

// NeedsFunctions reports whether a stored definition calls a function of the rules. A program without them cannot use that definition.
func NeedsFunctions(definition string) bool {
	var previous string
	for _, token := range sqlscan.Tokens(definition) {
		if token == "(" && isFunction(previous) {
			return true
		}
		previous = token
	}
	return false
}

func isFunction(word string) bool {
	name, hasPrefix := strings.CutPrefix(word, functionPrefix)
	_, isScalar := scalarFunctions[name]
	return hasPrefix && (isScalar || slices.Contains(decimalFunctions, name))
}
