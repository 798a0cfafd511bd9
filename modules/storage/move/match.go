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
	rows, err := file.QueryContext(ctx, `SELECT t.name, c.name, c.type FROM sqlite_schema t, pragma_table_info(t.name) c
		WHERE t.type = 'table' AND t.name NOT LIKE 'sqlite\_%' ESCAPE '\' ORDER BY t.name, c.name`)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }() // rows.Err has told
	found := make(map[string]*table)
	for rows.Next() {
		var name, col, declared string
		if err := rows.Scan(&name, &col, &declared); err != nil {
			return nil, err
		}
		if found[name] == nil {
			found[name] = &table{module: module, name: name}
		}
		found[name].columns = append(found[name].columns, column{name: col, inFile: portable.ParseType(declared)})
	}
	return found, rows.Err()
}
