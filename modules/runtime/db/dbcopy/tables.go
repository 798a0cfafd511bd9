package dbcopy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
)

// table describes a table of a module. Its columns are sorted by name.
type table struct {
	module, name string
	columns      []column
	// declared is the declaration of one of holon's tables, and empty for any other table. columns leaves out its derived column.
	declared owntables.Table
}

// column describes a column of a table. Except for sqliteType, the fields come from PostgreSQL's catalogue.
type column struct {
	name string
	kind columnKind
	// typeName is PostgreSQL's internal name of the type, such as int8. sqlType is the name that a migration uses, such as bigint.
	typeName, sqlType string
	// length is the size limit of the column's type, such as 20 in varchar(20), or -1 if there is none. For a time, it is the number
	// of fractional digits. scale is the number of digits after a decimal's point.
	length, scale int
	// isKey is true for a column of the primary key, and notNull if PostgreSQL rejects NULL in it.
	isKey, notNull bool
	// sqliteType is the column's declared type in SQLite. matchTables sets it.
	sqliteType portable.ColumnType
}

// postgresTables returns the tables to copy from a module's schema, sorted by name. attached is as for markOwnTables.
func postgresTables(ctx context.Context, db sqlconn.DBTX, module string, attached ...string) ([]*table, error) {
	tables, err := allPostgresTables(ctx, db, module, attached)
	return slices.DeleteFunc(tables, (*table).staysBehind), err
}

// allPostgresTables is like postgresTables, but includes the tables that are not copied.
func allPostgresTables(ctx context.Context, db sqlconn.DBTX, module string, attached []string) ([]*table, error) {
	const query = `SELECT c.relname::text, a.attname::text, t.typname::text, format_type(t.oid, NULL),
			CASE WHEN a.atttypmod < 0 THEN -1 WHEN t.typname = 'varchar' THEN a.atttypmod - 4
				WHEN t.typname = 'numeric' THEN (a.atttypmod - 4) >> 16 ELSE a.atttypmod END,
			(((a.atttypmod - 4) & 2047) # 1024) - 1024, a.attnotnull,
			EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary AND a.attnum = ANY (indkey))
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
			JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped AND a.attgenerated = ''
			JOIN pg_type t ON t.oid = a.atttypid
		WHERE n.nspname = current_schema() AND c.relkind = 'r' ORDER BY c.relname, a.attname`
	var found []*table
	var name string
	var c column
	err := sqlrows.ForEach(ctx, db, query, nil, []any{&name, &c.name, &c.typeName, &c.sqlType, &c.length, &c.scale, &c.notNull, &c.isKey}, func() {
		if len(found) == 0 || found[len(found)-1].name != name {
			found = append(found, &table{module: module, name: name})
		}
		t := found[len(found)-1]
		c.kind = kindByType[c.typeName]
		t.columns = append(t.columns, c)
	})
	markOwnTables(found, owntables.Postgres, attached)
	for _, t := range found {
		if derived := t.declared.Derived; derived != nil {
			t.columns = slices.DeleteFunc(t.columns, func(c column) bool { return c.name == derived.Name })
		}
	}
	return found, err
}

func (t *table) incompatibleError(reason string) error {
	return &IncompatibleError{Module: t.module, Table: t.name, Reason: reason}
}

func (t *table) hasColumn(name string) bool {
	return slices.ContainsFunc(t.columns, func(c column) bool { return c.name == name })
}

// quotedColumns returns the quoted names of the columns.
func (t *table) quotedColumns() []string {
	names := make([]string, len(t.columns))
	for i, c := range t.columns {
		names[i] = quoteName(c.name)
	}
	return names
}

func quoteName(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// matchTables compares the PostgreSQL tables with the tables in the SQLite file, and returns the tables and columns that can be
// copied. It sets sqliteType in the returned columns. The error holds an *IncompatibleError for each table or column that cannot be
// copied. toSQLite is the direction of the copy.
func matchTables(ctx context.Context, file sqlconn.DBTX, module string, tables []*table, toSQLite bool) (compatible []*table, err error) {
	inFile, err := sqliteTables(ctx, file, module)
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, t := range tables {
		f := findTable(inFile, t.name)
		if f == nil || t.isUnknown() {
			errs = append(errs, t.unmatchedError("server"))
			continue
		}
		matched, columnErrs := t.matchColumns(f, toSQLite)
		errs = append(errs, columnErrs...)
		if len(matched.columns) > 0 {
			compatible = append(compatible, matched)
		}
	}
	for _, f := range inFile {
		if findTable(tables, f.name) == nil && !f.staysBehind() {
			errs = append(errs, f.unmatchedError("file"))
		}
	}
	return compatible, errors.Join(errs...)
}

// matchColumns compares a PostgreSQL table with the table f of the SQLite file. It returns the table with only the columns that can be
// copied, and why the others cannot.
func (t *table) matchColumns(f *table, toSQLite bool) (matched *table, errs []error) {
	matched = &table{module: t.module, name: t.name, declared: t.declared}
	if !slices.Equal(f.quotedColumns(), t.quotedColumns()) {
		return matched, []error{t.incompatibleError(fmt.Sprintf("its columns are %s in the file and %s on the server",
			strings.Join(f.quotedColumns(), ", "), strings.Join(t.quotedColumns(), ", ")))}
	}
	for i := range t.columns {
		c := &t.columns[i]
		c.sqliteType = f.columns[i].sqliteType
		if reason := c.typeProblem(toSQLite); reason != "" {
			errs = append(errs, t.incompatibleError("column "+c.name+" "+reason))
		} else {
			matched.columns = append(matched.columns, *c)
		}
	}
	return matched, errs
}

// typeProblem returns why the column's types prevent a copy, or "" if they allow it.
func (c column) typeProblem(toSQLite bool) string {
	switch {
	case c.kind == kindUnsupported:
		return fmt.Sprintf("is of type %s, which SQLite and PostgreSQL keep differently; change it to %s", c.sqlType, portable.SuggestPortableType(c.sqlType))
	case (c.kind == kindTime || c.kind == kindDate) && strings.Contains(c.sqliteType.Name, "int"):
		return "is a time on the server and a number in the file; give it one type in a migration"
	case toSQLite && c.sqliteType.IsSerial():
		effect, remedy := portable.Column{Type: c.sqliteType}.PortabilityProblem(false)
		return fmt.Sprintf("is of type %s: %s; %s", c.sqliteType.Name, effect, remedy)
	}
	return ""
}

// sqliteTables returns all tables of an SQLite file, sorted by name.
func sqliteTables(ctx context.Context, file sqlconn.DBTX, module string) ([]*table, error) {
	const query = `SELECT t.name, c.name, c.type FROM sqlite_schema t, pragma_table_info(t.name) c
		WHERE t.type = 'table' AND t.name NOT LIKE 'sqlite\_%' ESCAPE '\' ORDER BY t.name, c.name`
	var found []*table
	var name, col, declared string
	err := sqlrows.ForEach(ctx, file, query, nil, []any{&name, &col, &declared}, func() {
		if len(found) == 0 || found[len(found)-1].name != name {
			found = append(found, &table{module: module, name: name})
		}
		t := found[len(found)-1]
		t.columns = append(t.columns, column{name: col, sqliteType: portable.ParseColumnType(declared)})
	})
	markOwnTables(found, owntables.SQLite, nil)
	return found, err
}
