package move

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"holon/modules/storage"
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
	// typ is the server's type, and length how many characters that allows, 0 for any number.
	typ    string
	length int
	// key says that it is part of the primary key.
	key bool
}

// What a server has besides: the nodes that deliver now, how often they were told to read anew, who keeps the schedules, and who migrates.
var ofServer = []string{"relays", "desk_changes", "schedule_keepers", "goose_lock"}

const (
	// deliveries have a column on a server that names the part of the keys which a node takes.
	deliveries = "deliveries"
	shard      = "shard"
)

// serverTables returns the tables in a module's schema.
func serverTables(ctx context.Context, db storage.DBTX, module string) ([]*table, error) {
	rows, err := db.QueryContext(ctx, `SELECT c.relname::text, a.attname::text, t.typname::text,
			CASE WHEN t.typname = 'varchar' THEN greatest(a.atttypmod - 4, 0) ELSE 0 END,
			EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary AND a.attnum = ANY (indkey))
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
			JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped AND a.attgenerated = ''
			JOIN pg_type t ON t.oid = a.atttypid
		WHERE n.nspname = current_schema() AND c.relkind = 'r' ORDER BY c.relname, a.attname`)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }() // rows.Err has told
	var found []*table
	strange := make(map[string]string)
	for rows.Next() {
		var name string
		var c column
		if err := rows.Scan(&name, &c.name, &c.typ, &c.length, &c.key); err != nil {
			return nil, err
		}
		if len(found) == 0 || found[len(found)-1].name != name {
			found = append(found, &table{module: module, name: name})
		}
		t := found[len(found)-1]
		if name == deliveries && c.name == shard {
			t.shard = true
			continue
		}
		var known bool
		if c.kind, known = kinds[c.typ]; !known {
			strange[name] = fmt.Sprintf("column %s is of type %s, which SQLite and PostgreSQL keep differently; change it in a migration first, for a time to bigint with microseconds", c.name, c.typ)
		}
		t.columns = append(t.columns, c)
	}
	if err := rows.Err(); err != nil {
		return nil, err
	}
	found = slices.DeleteFunc(found, func(t *table) bool { return slices.Contains(ofServer, t.name) || t.isBook() })
	for _, t := range found {
		if reason := strange[t.name]; reason != "" {
			return nil, &UnlikeError{Module: module, Table: t.name, Reason: reason}
		}
	}
	return found, nil
}

// isBook reports whether the table is not the module's nor a part's, but says what the store is and how far it is migrated.
func (t *table) isBook() bool {
	return strings.HasPrefix(t.name, "holon_") || strings.HasSuffix(t.name, "_version") && t.has("version_id") && t.has("is_applied")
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

func quoted(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// checkFile refuses a file whose tables are not those of the server: one of the two is of a release that this one does not know.
func checkFile(ctx context.Context, db storage.DBTX, module string, tables []*table) error {
	rows, err := db.QueryContext(ctx, `SELECT t.name, c.name FROM sqlite_schema t, pragma_table_info(t.name) c
		WHERE t.type = 'table' AND t.name NOT LIKE 'sqlite\_%' ESCAPE '\' ORDER BY t.name, c.name`)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }() // rows.Err has told
	inFile := make(map[string]*table)
	for rows.Next() {
		var name, col string
		if err := rows.Scan(&name, &col); err != nil {
			return err
		}
		if inFile[name] == nil {
			inFile[name] = &table{name: name}
		}
		inFile[name].columns = append(inFile[name].columns, column{name: col})
	}
	if err := rows.Err(); err != nil {
		return err
	}
	for _, t := range tables {
		f := inFile[t.name]
		if f == nil {
			return &UnlikeError{Module: module, Table: t.name, Reason: "only the server has it"}
		}
		if delete(inFile, t.name); !slices.Equal(f.names(), t.names()) {
			return &UnlikeError{Module: module, Table: t.name, Reason: fmt.Sprintf("its columns are %s in the file and %s on the server",
				strings.Join(f.names(), ", "), strings.Join(t.names(), ", "))}
		}
	}
	for _, f := range inFile {
		if !f.isBook() {
			return &UnlikeError{Module: module, Table: f.name, Reason: "only the file has it"}
		}
	}
	return nil
}
