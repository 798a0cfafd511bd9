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
	// shard says that the server's table has the column of that name, which follows from the key.
	shard bool
}

type column struct {
	name string
	kind kind
	// typ is the server's name for its type, and declared the name that a migration has.
	typ, declared string
	// length is how many characters or digits the type allows, or how many digits a time has after the second; -1 for any number.
	// scale is how many digits of a decimal follow the point.
	length, scale int
	// key says that it is part of the primary key, and required that the server refuses NULL.
	key, required bool
	// inFile is its type in the file; matchFile sets it.
	inFile portable.Type
}

// What a server has besides: the nodes that deliver now, how often they were told to read anew, who keeps the schedules, and who migrates.
var ofServer = []string{"relays", "desk_changes", "schedule_keepers", "goose_lock"}

const (
	// deliveries have a column on a server that names the part of the keys which a node takes.
	deliveries = "deliveries"
	shard      = "shard"
	// inletReceipts is the only table with holon's prefix that has data to copy.
	inletReceipts = "holon_inlet_receipts"
)

// serverTables returns the tables in a module's schema.
func serverTables(ctx context.Context, db storage.DBTX, module string) ([]*table, error) {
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
	err := forEachRow(ctx, db, query, []any{&name, &c.name, &c.typ, &c.declared, &c.length, &c.scale, &c.required, &c.key}, func() {
		if len(found) == 0 || found[len(found)-1].name != name {
			found = append(found, &table{module: module, name: name})
		}
		t := found[len(found)-1]
		if name == deliveries && c.name == shard {
			t.shard = true
			return
		}
		c.kind = kinds[c.typ]
		t.columns = append(t.columns, c)
	})
	return slices.DeleteFunc(found, func(t *table) bool { return slices.Contains(ofServer, t.name) || t.isBook() }), err
}

func (t *table) unlike(reason string) error {
	return &UnlikeError{Module: t.module, Table: t.name, Reason: reason}
}

// isBook reports whether the table is not the module's nor a part's, but says what the store is and how far it is migrated.
func (t *table) isBook() bool {
	return strings.HasPrefix(t.name, "holon_") && t.name != inletReceipts ||
		strings.HasSuffix(t.name, "_version") && t.has("version_id") && t.has("is_applied")
}

func (t *table) has(name string) bool {
	return slices.ContainsFunc(t.columns, func(c column) bool { return c.name == name })
}

// names returns the quoted names of the columns.
func (t *table) names() []string {
	names := make([]string, len(t.columns))
	for i, c := range t.columns {
		names[i] = quoted(c.name)
	}
	return names
}

// forEachRow runs a query. For each row of the result, it scans the row into dest and then calls visit.
func forEachRow(ctx context.Context, db storage.DBTX, query string, dest []any, visit func()) error {
	rows, err := db.QueryContext(ctx, query)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }() // rows.Err reports any error
	for rows.Next() {
		if err := rows.Scan(dest...); err != nil {
			return err
		}
		visit()
	}
	return rows.Err()
}

func quoted(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// matchFile notes the file's types in the server's tables. Its error has an *UnlikeError for each table or column that the two sides do
// not keep alike, and the tables that it returns have all other columns. toFile says that the file gets the rows.
// Receipts of inlets that only one side has are left out: the module has no Inbound topics any more.
func matchFile(ctx context.Context, file storage.DBTX, module string, tables []*table, toFile bool) (alike []*table, err error) {
	inFile, err := fileTables(ctx, file, module)
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, t := range tables {
		f := inFile[t.name]
		if delete(inFile, t.name); f == nil {
			if t.name != inletReceipts {
				errs = append(errs, t.unlike("only the server has it"))
			}
			continue
		}
		if !slices.Equal(f.names(), t.names()) {
			errs = append(errs, t.unlike(fmt.Sprintf("its columns are %s in the file and %s on the server",
				strings.Join(f.names(), ", "), strings.Join(t.names(), ", "))))
			continue
		}
		rest := &table{module: module, name: t.name, shard: t.shard}
		for i := range t.columns {
			c := &t.columns[i]
			c.inFile = f.columns[i].inFile
			if reason := c.mismatch(toFile); reason != "" {
				errs = append(errs, t.unlike("column "+c.name+" "+reason))
			} else {
				rest.columns = append(rest.columns, *c)
			}
		}
		if len(rest.columns) > 0 {
			alike = append(alike, rest)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(inFile)) {
		if f := inFile[name]; !f.isBook() && name != inletReceipts {
			errs = append(errs, f.unlike("only the file has it"))
		}
	}
	return alike, errors.Join(errs...)
}

// mismatch returns why the column's types do not allow a copy, or "".
func (c column) mismatch(toFile bool) string {
	switch {
	case c.kind == isRefused:
		return fmt.Sprintf("is of type %s, which SQLite and PostgreSQL keep differently; change it to %s", c.declared, portable.Instead(c.declared))
	case (c.kind == isTime || c.kind == isDate) && strings.Contains(c.inFile.Name, "int"):
		return "is a time on the server and a number in the file; give it one type in a migration"
	case toFile && c.inFile.Serial():
		effect, remedy := portable.Column{Type: c.inFile}.Problem(false)
		return fmt.Sprintf("is of type %s: %s; %s", c.inFile.Name, effect, remedy)
	}
	return ""
}

// fileTables returns the tables of a file by their names.
func fileTables(ctx context.Context, file storage.DBTX, module string) (map[string]*table, error) {
	const query = `SELECT t.name, c.name, c.type FROM sqlite_schema t, pragma_table_info(t.name) c
		WHERE t.type = 'table' AND t.name NOT LIKE 'sqlite\_%' ESCAPE '\' ORDER BY t.name, c.name`
	found := make(map[string]*table)
	var name, col, declared string
	err := forEachRow(ctx, file, query, []any{&name, &col, &declared}, func() {
		if found[name] == nil {
			found[name] = &table{module: module, name: name}
		}
		found[name].columns = append(found[name].columns, column{name: col, inFile: portable.ParseType(declared)})
	})
	return found, err
}
