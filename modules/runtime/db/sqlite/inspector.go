package sqlite

import (
	"context"
	"database/sql"
	"fmt"
	"hash/crc64"
	"slices"
	"strings"

	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/deploy/migrate"
)

// inspector implements migrate.Inspector for the copy of a file.
type inspector struct {
	pool *sql.DB
	// ownTables are holon's.
	ownTables []string
}

func (i inspector) Schema(ctx context.Context) (s migrate.Schema, err error) {
	if s.Columns, err = readColumns(ctx, i.pool, "main"); err != nil {
		return s, err
	}
	s.Columns = slices.DeleteFunc(s.Columns, func(c migrate.Column) bool { return slices.Contains(i.ownTables, c.Table) })
	// A table's constraints change only when it is rebuilt, which moves it to another page.
	var table, page string
	err = sqlrows.ForEach(ctx, i.pool, `SELECT name, rootpage FROM sqlite_schema WHERE type = 'table'`, nil, []any{&table, &page}, func() {
		if !slices.Contains(i.ownTables, table) {
			s.Objects = append(s.Objects, table+" "+page)
		}
	})
	return s, err
}

// watch lets Digest notice changed rows even if the same migration drops their table.
func (i inspector) watch(ctx context.Context, tables []string) error {
	const createTrigger = `CREATE TRIGGER holon_trial_%d_%s AFTER %[2]s ON %s BEGIN INSERT INTO holon_trial_changes VALUES (%s); END;`
	script := `CREATE TABLE holon_trial_changes (name TEXT);`
	for n, table := range tables {
		var isVirtual bool // it can have no trigger
		if err := i.pool.QueryRowContext(ctx, `SELECT type <> 'table' FROM pragma_table_list($1)`, table).Scan(&isVirtual); err != nil {
			return err
		}
		if isVirtual {
			continue
		}
		for _, change := range []string{"INSERT", "UPDATE", "DELETE"} {
			script += fmt.Sprintf(createTrigger, n, change, sqlconn.QuoteName(table), sqlconn.QuoteText(table))
		}
	}
	_, err := i.pool.ExecContext(ctx, script)
	return err
}

func (i inspector) Digest(ctx context.Context, table string) (string, error) {
	var isChanged bool
	var values string
	const query = `SELECT EXISTS (SELECT 1 FROM holon_trial_changes WHERE name = $1),
		(SELECT coalesce(group_concat(format('quote("%w")', lower(c.name)), ' || '','' || '), '')
			FROM pragma_table_list($1) t, pragma_table_info(t.name) c WHERE t.type <> 'view')`
	switch err := i.pool.QueryRowContext(ctx, query, table).Scan(&isChanged, &values); {
	case isChanged:
		return "changed", nil
	case err != nil || values == "":
		return "", err
	}
	var sum uint64
	var row []byte
	polynomial := crc64.MakeTable(crc64.ECMA)
	add := func() { sum += crc64.Checksum(row, polynomial) }
	err := sqlrows.ForEach(ctx, i.pool, `SELECT `+values+` FROM `+sqlconn.QuoteName(table), nil, []any{&row}, add)
	return fmt.Sprint(values, sum), err
}

// selectColumns describes the columns of the table $1 in the schema $2, whose quoted name is %s. A primary key without an index is the
// rowid, which SQLite fills in. Any other needs a value, even if SQLite would store NULL there.
const selectColumns = `SELECT lower(c.name), c.type, iif(c.type = '', '', instr(upper(c.type), 'TEXT') OR instr(upper(c.type), 'CHAR')),
		("notnull" OR pk) AND NOT has_default AND NOT hidden, has_default, hidden > 0, t.type = 'view',
		t.type = 'view' AND NOT EXISTS (SELECT 1 FROM %s.sqlite_schema WHERE type = 'trigger' AND tbl_name = $1 COLLATE NOCASE)
	FROM (SELECT *, dflt_value IS NOT NULL OR pk AND NOT EXISTS (SELECT 1 FROM pragma_index_list($1, $2) WHERE origin = 'pk') AS has_default
		FROM pragma_table_xinfo($1, $2)) c
	JOIN pragma_table_list($1) t ON t.schema = $2 ORDER BY cid`

// readColumns returns the columns of a database that the connection has attached under the name schema, apart from holon's own. A view
// that no longer works has none.
func readColumns(ctx context.Context, db sqlrows.Querier, schema string) (all []migrate.Column, err error) {
	var tables []string
	var c migrate.Column
	const selectTables = `SELECT lower(name) FROM pragma_table_list WHERE schema = $1 AND type <> 'shadow' AND name NOT GLOB 'holon_*' ORDER BY 1`
	if err := sqlrows.ForEach(ctx, db, selectTables, []any{schema}, []any{&c.Table}, func() { tables = append(tables, c.Table) }); err != nil {
		return nil, err
	}
	query := fmt.Sprintf(selectColumns, sqlconn.QuoteName(schema))
	var declared string
	fields := []any{&c.Name, &declared, &c.Category, &c.Required, &c.HasDefault, &c.IsGenerated, &c.IsInView, &c.IsReadOnly}
	for _, c.Table = range tables {
		err := sqlrows.ForEach(ctx, db, query, []any{c.Table, schema}, fields, func() {
			c.Size, c.Scale = portable.ParseColumnType(declared).Digits()
			all = append(all, c)
		})
		if err != nil && !strings.Contains(err.Error(), "SQL logic error") {
			return nil, err
		}
	}
	return all, nil
}
