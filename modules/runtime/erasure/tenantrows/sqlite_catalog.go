package tenantrows

import (
	"context"
	"slices"
	"strings"

	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/db/tenanttables"
)

const (
	selectSQLiteTables = `SELECT name, type = 'virtual' FROM pragma_table_list
		WHERE schema = 'main' AND type IN ('table', 'virtual') AND name NOT GLOB 'sqlite_*'`
	// selectSQLiteColumns yields the place of each column in the primary key, and whether it may be NULL there.
	// A key without an index is the rowid.
	selectSQLiteColumns = `SELECT name, type, pk, pk AND NOT "notnull" AND EXISTS (SELECT 1 FROM pragma_index_list($1) WHERE origin = 'pk')
		FROM pragma_table_xinfo($1) ORDER BY cid`
	// selectSQLiteKeys separates the columns by line breaks. A key that names no columns refers to the primary key.
	selectSQLiteKeys = `SELECT t.name, k."table", group_concat(k."from", char(10) ORDER BY k.seq),
			group_concat(coalesce(k."to", (SELECT name FROM pragma_table_info(k."table") WHERE pk = k.seq + 1), ''), char(10) ORDER BY k.seq)
		FROM sqlite_schema t, pragma_foreign_key_list(t.name) k WHERE t.type = 'table' GROUP BY t.name, k.id`
)

func (e sqliteEngine) readTables(ctx context.Context, declared []tenanttables.Table) (tables []*table, err error) {
	byName := make(map[string]*table)
	var name string
	var isVirtual bool
	err = sqlrows.ForEach(ctx, e.sql, selectSQLiteTables, nil, []any{&name, &isVirtual}, func() {
		t := &table{source: sqlconn.QuoteName(name), schema: "main", isVirtual: isVirtual}
		t.IsShared = true // a table that was created since the start
		if at := slices.IndexFunc(declared, func(d tenanttables.Table) bool { return d.Name == sqlscan.Fold(name) }); at >= 0 {
			t.Table = declared[at]
		}
		t.Name = name
		byName[sqlscan.Fold(name)] = t
		tables = append(tables, t)
	})
	if err != nil {
		return nil, err
	}
	for _, t := range tables {
		if len(t.OwnerColumns) == 0 {
			continue
		}
		if err := e.readColumns(ctx, t); err != nil {
			return nil, err
		}
	}
	var parentName, columns, parentColumns string
	err = sqlrows.ForEach(ctx, e.sql, selectSQLiteKeys, nil, []any{&name, &parentName, &columns, &parentColumns}, func() {
		if child, parent := byName[sqlscan.Fold(name)], byName[sqlscan.Fold(parentName)]; child != nil && parent != nil {
			parent.references = append(parent.references, foreignKey{child, strings.Split(columns, "\n"), strings.Split(parentColumns, "\n")})
		}
	})
	return tables, err
}

func (e sqliteEngine) readColumns(ctx context.Context, t *table) error {
	byPlace := make(map[int]column)
	rowidNames := []string{"rowid", "_rowid_", "oid"}
	var name, typ string
	var place int
	var mayBeNull, keyMayBeNull bool
	err := sqlrows.ForEach(ctx, e.sql, selectSQLiteColumns, []any{t.Name}, []any{&name, &typ, &place, &mayBeNull}, func() {
		c := column{name: name, typ: portable.ParseColumnType(typ).Name}
		t.columns = append(t.columns, c)
		byPlace[place] = c
		keyMayBeNull = keyMayBeNull || mayBeNull
		rowidNames = slices.DeleteFunc(rowidNames, func(rowid string) bool { return rowid == sqlscan.Fold(name) })
	})
	if !keyMayBeNull {
		t.key = keyOf(byPlace)
	}
	if t.key == nil && len(rowidNames) > 0 {
		t.key = []column{{name: rowidNames[0]}}
	}
	return err
}

func (e sqliteEngine) readRoutines(ctx context.Context) (routines []routine, err error) {
	const query = `SELECT name, tbl_name, sql FROM sqlite_schema WHERE type = 'trigger'`
	var name, table, definition string
	err = sqlrows.ForEach(ctx, e.sql, query, nil, []any{&name, &table, &definition}, func() {
		words := sqlscan.WordsOf(definition)
		head := words.Until("on")
		routines = append(routines, routine{name: name, table: sqlscan.Fold(table), events: eventsIn(head), body: words[len(head):]})
	})
	return routines, err
}

func eventsIn(head sqlscan.Words) []string {
	return slices.DeleteFunc(slices.Clone(head), func(word string) bool { return phrasesByEvent[word] == nil })
}

func (sqliteEngine) gaps(_ context.Context, owned []*table) (gaps []string, _ error) {
	for _, t := range owned {
		if t.key == nil {
			gaps = append(gaps, "the columns of the table "+t.Name+" hide its rowid: add a primary key whose columns are NOT NULL")
		}
	}
	return gaps, nil
}
