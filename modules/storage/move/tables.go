package move

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"holon/modules/storage"
	"holon/modules/storage/internal/portable"
)

// table is one that both sides have.
type table struct {
	module, name string
	columns      []column
	// hasShardColumn says that the server's table has the column of that name, which follows from the key.
	hasShardColumn bool
}

type column struct {
	name string
	kind columnKind
	// typeName is the server's name for its type, and declared the name that a migration has.
	typeName, sqlType string
	// length is how many characters or digits the type allows, or how many digits a time has after the second; -1 for any number.
	// scale is how many digits of a decimal follow the point.
	length, scale int
	// isKey says that it is part of the primary key, and required that the server refuses NULL.
	isKey, notNull bool
	// sqliteType is its type in the file; matchTables sets it.
	sqliteType portable.Type
}

// What a server has besides: the nodes that deliver now, how often they were told to read anew, who keeps the schedules, and who migrates.
var postgresOnlyTables = []string{"relays", "desk_changes", "schedule_keepers", "goose_lock"}

const (
	// deliveriesTable have a column on a server that names the part of the keys which a node takes.
	deliveriesTable = "deliveries"
	shardColumn     = "shard"
	// inletReceiptsTable is the only table with holon's prefix that has data to copy.
	inletReceiptsTable = "holon_inlet_receipts"
)

// postgresTables returns the tables in a module's schema.
func postgresTables(ctx context.Context, db storage.DBTX, module string) ([]*table, error) {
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
	err := forEachRow(ctx, db, query, []any{&name, &c.name, &c.typeName, &c.sqlType, &c.length, &c.scale, &c.notNull, &c.isKey}, func() {
		if len(found) == 0 || found[len(found)-1].name != name {
			found = append(found, &table{module: module, name: name})
		}
		t := found[len(found)-1]
		if name == deliveriesTable && c.name == shardColumn {
			t.hasShardColumn = true
			return
		}
		c.kind = kindByType[c.typeName]
		t.columns = append(t.columns, c)
	})
	return slices.DeleteFunc(found, func(t *table) bool { return slices.Contains(postgresOnlyTables, t.name) || t.isMetadata() }), err
}

func (t *table) incompatibleError(reason string) error {
	return &IncompatibleError{Module: t.module, Table: t.name, Reason: reason}
}

// isMetadata reports whether the table is not the module's nor a part's, but says what the store is and how far it is migrated.
func (t *table) isMetadata() bool {
	return strings.HasPrefix(t.name, "holon_") && t.name != inletReceiptsTable ||
		strings.HasSuffix(t.name, "_version") && t.hasColumn("version_id") && t.hasColumn("is_applied")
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

// forEachRow runs a query. For each row of the result, it scans the row into dest and then calls visit.
func forEachRow(ctx context.Context, db storage.DBTX, query string, dest []any, handleRow func()) error {
	rows, err := db.QueryContext(ctx, query)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }() // rows.Err reports any error
	for rows.Next() {
		if err := rows.Scan(dest...); err != nil {
			return err
		}
		handleRow()
	}
	return rows.Err()
}

func quoteName(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// matchTables notes the file's types in the server's tables. Its error has an *IncompatibleError for each table or column that the two sides do
// not keep alike, and the tables that it returns have all other columns. copyTableToSQLite says that the file gets the rows.
// Receipts of inlets that only one side has are left out: the module has no Inbound topics any more.
func matchTables(ctx context.Context, file storage.DBTX, module string, tables []*table, toSQLite bool) (compatible []*table, err error) {
	unmatched, err := sqliteTables(ctx, file, module)
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, t := range tables {
		f := unmatched[t.name]
		if delete(unmatched, t.name); f == nil {
			if t.name != inletReceiptsTable {
				errs = append(errs, t.incompatibleError("only the server has it"))
			}
			continue
		}
		if !slices.Equal(f.quotedColumns(), t.quotedColumns()) {
			errs = append(errs, t.incompatibleError(fmt.Sprintf("its columns are %s in the file and %s on the server",
				strings.Join(f.quotedColumns(), ", "), strings.Join(t.quotedColumns(), ", "))))
			continue
		}
		matched := &table{module: module, name: t.name, hasShardColumn: t.hasShardColumn}
		for i := range t.columns {
			c := &t.columns[i]
			c.sqliteType = f.columns[i].sqliteType
			if reason := c.typeProblem(toSQLite); reason != "" {
				errs = append(errs, t.incompatibleError("column "+c.name+" "+reason))
			} else {
				matched.columns = append(matched.columns, *c)
			}
		}
		if len(matched.columns) > 0 {
			compatible = append(compatible, matched)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(unmatched)) {
		if f := unmatched[name]; !f.isMetadata() && name != inletReceiptsTable {
			errs = append(errs, f.incompatibleError("only the file has it"))
		}
	}
	return compatible, errors.Join(errs...)
}

// typeProblem returns why the column's types do not allow a copy, or "".
func (c column) typeProblem(toSQLite bool) string {
	switch {
	case c.kind == kindUnsupported:
		return fmt.Sprintf("is of type %s, which SQLite and PostgreSQL keep differently; change it to %s", c.sqlType, portable.Instead(c.sqlType))
	case (c.kind == kindTime || c.kind == kindDate) && strings.Contains(c.sqliteType.Name, "int"):
		return "is a time on the server and a number in the file; give it one type in a migration"
	case toSQLite && c.sqliteType.Serial():
		effect, remedy := portable.Column{Type: c.sqliteType}.Problem(false)
		return fmt.Sprintf("is of type %s: %s; %s", c.sqliteType.Name, effect, remedy)
	}
	return ""
}

// sqliteTables returns the tables of a file by their names.
func sqliteTables(ctx context.Context, file storage.DBTX, module string) (map[string]*table, error) {
	const query = `SELECT t.name, c.name, c.type FROM sqlite_schema t, pragma_table_info(t.name) c
		WHERE t.type = 'table' AND t.name NOT LIKE 'sqlite\_%' ESCAPE '\' ORDER BY t.name, c.name`
	found := make(map[string]*table)
	var name, col, declared string
	err := forEachRow(ctx, file, query, []any{&name, &col, &declared}, func() {
		if found[name] == nil {
			found[name] = &table{module: module, name: name}
		}
		found[name].columns = append(found[name].columns, column{name: col, sqliteType: portable.ParseType(declared)})
	})
	return found, err
}
