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
	"holon/modules/storage/internal/sqlrows"
)

// table describes a table of a module. Its columns are sorted by name.
type table struct {
	module, name string
	columns      []column
	// hasShardColumn is true for the table of event deliveries, which has an extra column "shard" on PostgreSQL. That column is
	// computed instead of copied, so the field columns leaves it out.
	hasShardColumn bool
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

// postgresOnlyTables are not copied, because they only coordinate the nodes that share a PostgreSQL schema. In order, they hold the
// running relays, a counter that tells relays to reload, the leases on scheduled jobs, and the migration lock.
var postgresOnlyTables = []string{"relays", "desk_changes", "schedule_keepers", "goose_lock"}

const (
	// deliveriesTable holds the events that wait for delivery to subscribers. On PostgreSQL it has an extra column "shard", which
	// divides the deliveries among the nodes.
	deliveriesTable = "deliveries"
	shardColumn     = "shard"
	// releaseTable lists what the program's releases have declared.
	releaseTable = "holon_release"
)

// optionalTables list the messages that a module has received from outside the system, and the runs of its flows. They and releaseTable are
// the only tables with the prefix holon_ whose rows are copied.
var optionalTables = []string{"holon_inlet_receipts", "holon_flow_runs", "holon_flow_origin"}

// postgresTables returns the tables to copy from a module's schema, sorted by name.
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
	err := sqlrows.ForEach(ctx, db, query, nil, []any{&name, &c.name, &c.typeName, &c.sqlType, &c.length, &c.scale, &c.notNull, &c.isKey}, func() {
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

// isMetadata reports whether the table holds only holon's metadata, such as the database's ID or its applied migrations. Such tables
// are not copied.
func (t *table) isMetadata() bool {
	return strings.HasPrefix(t.name, "holon_") && !slices.Contains(optionalTables, t.name) && t.name != releaseTable ||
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

func quoteName(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// matchTables compares the PostgreSQL tables with the tables in the SQLite file, and returns the tables and columns that can be
// copied. It sets sqliteType in the returned columns. The error holds an *IncompatibleError for each table or column that cannot be
// copied. toSQLite is the direction of the copy.
//
// Each of optionalTables may be missing on one side, and is then skipped. That happens if the module no longer receives
// messages from outside (Inbound topics), or no longer has flows.
func matchTables(ctx context.Context, file storage.DBTX, module string, tables []*table, toSQLite bool) (compatible []*table, err error) {
	unmatched, err := sqliteTables(ctx, file, module)
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, t := range tables {
		f := unmatched[t.name]
		if delete(unmatched, t.name); f == nil {
			if !slices.Contains(optionalTables, t.name) {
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
		if f := unmatched[name]; !f.isMetadata() && !slices.Contains(optionalTables, name) {
			errs = append(errs, f.incompatibleError("only the file has it"))
		}
	}
	return compatible, errors.Join(errs...)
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

// sqliteTables returns the tables of an SQLite file by name.
func sqliteTables(ctx context.Context, file storage.DBTX, module string) (map[string]*table, error) {
	const query = `SELECT t.name, c.name, c.type FROM sqlite_schema t, pragma_table_info(t.name) c
		WHERE t.type = 'table' AND t.name NOT LIKE 'sqlite\_%' ESCAPE '\' ORDER BY t.name, c.name`
	found := make(map[string]*table)
	var name, col, declared string
	err := sqlrows.ForEach(ctx, file, query, nil, []any{&name, &col, &declared}, func() {
		if found[name] == nil {
			found[name] = &table{module: module, name: name}
		}
		found[name].columns = append(found[name].columns, column{name: col, sqliteType: portable.ParseColumnType(declared)})
	})
	return found, err
}
