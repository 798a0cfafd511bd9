package portable

import (
	"slices"

	"holon/modules/runtime/db/sqlconn"
)

// definition translates a CREATE or ALTER statement, and returns the columns of a table or view. SQLite stores the translated text.
func (t *translator) definition(ns nodes) []value {
	kind, rest := cutKind(ns)
	switch {
	case ns.At(0).Is("ALTER"):
		t.addedColumn(rest)
	case kind.Is("TABLE") && rest.At(1).Is("("):
		return t.tableDefinition(rest).columns
	case kind.Is("TABLE", "VIEW"):
		head, query := rest.Cut("AS")
		return renamed(t.query(query, nil, nil), head.At(1).Inner.Names())
	case kind.Is("INDEX"):
		t.index(rest)
	case kind.Is("TRIGGER"):
		t.trigger(rest)
	}
	return nil
}

// cutKind returns the keyword that says what a statement creates or alters, and the nodes from the object's name on.
func cutKind(ns nodes) (kind *node, rest nodes) {
	ns = ns.Skip("CREATE", "ALTER", "TEMP", "TEMPORARY", "UNIQUE")
	return ns.At(0), ns.From(1).Skip("IF", "NOT", "EXISTS")
}

// table is what a CREATE TABLE statement declares. Its nodes are translated.
type table struct {
	columns []value
	// declarations has the nodes of each column.
	declarations []nodes
	// key has the names of the primary key's columns.
	key []string
	// checks are the conditions that each row must fulfill, in their parentheses.
	checks nodes
}

// tableDefinition translates name (declarations) [options].
func (t *translator) tableDefinition(ns nodes) table {
	var tbl table
	name := ns.NameAt(0)
	t.namesOwnTable = t.namesOwnTable || t.module.isOwnTable(name)
	items := ns[1].Inner.Split(",")
	for _, item := range items {
		key := item.IndexOfPair("PRIMARY", "KEY")
		if item[0].Is("CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK", "FOREIGN") {
			tbl.key = append(tbl.key, item.From(key).At(2).Inner.Names()...)
			continue
		}
		if key >= 0 {
			tbl.key = append(tbl.key, item.NameAt(0))
		}
		tbl.columns = append(tbl.columns, t.declaredColumn(name, item, ns.Has("STRICT")))
		tbl.declarations = append(tbl.declarations, item)
	}
	for i, column := range tbl.columns {
		if !column.isNeverNull && slices.Contains(tbl.key, column.name) { // SQLite would allow NULL in most primary keys
			tbl.columns[i].isNeverNull = true
			tbl.declarations[i].Wrap("", " NOT NULL")
			tbl.checks = append(tbl.checks, &node{Text: "(typeof(" + sqlconn.QuoteName(column.name) + ") <> 'null')"})
		}
	}
	for _, item := range items {
		tbl.checks = append(tbl.checks, t.constraints(item, source{name, tbl.columns})...)
	}
	return tbl
}

// addedColumn translates name ADD [COLUMN] declaration.
func (t *translator) addedColumn(ns nodes) {
	if !ns.At(1).Is("ADD") {
		return
	}
	name := ns.NameAt(0)
	declaration := ns[2:].Skip("COLUMN")
	columns := append(slices.Clone(t.relation(name)), t.declaredColumn(name, declaration, false))
	t.constraints(declaration, source{name, columns})
}

// declaredColumn reads the declaration of a column.
func (t *translator) declaredColumn(table string, declaration nodes, isStrict bool) value {
	return value{
		name:        declaration.NameAt(0),
		origin:      table + "." + declaration.NameAt(0),
		valueType:   declaredType(declaration).ofColumn(isStrict || t.module.HasPostgresMigrations),
		isChecked:   true,
		isNeverNull: declaration.IndexOfPair("NOT", "NULL") >= 0 || declaration.Has("AUTOINCREMENT"),
		isGenerated: declaration.Has("AS"),
	}
}

func declaredType(declaration nodes) ColumnType {
	if declaration.Has("AUTOINCREMENT") {
		return ParseColumnType("bigint")
	}
	typ, _ := declaration.From(1).Cut("CONSTRAINT", "PRIMARY", "NOT", "NULL", "UNIQUE", "CHECK", "DEFAULT", "COLLATE", "REFERENCES", "GENERATED", "AS")
	return ParseColumnType(typ.Words())
}

// constraints translates the expressions in one item of a table's definition, and returns its checks.
func (t *translator) constraints(item nodes, tbl source) (checks nodes) {
	s := &scope{sources: []source{tbl}}
	column, _ := tbl.column(item.NameAt(0))
	for i, n := range item {
		switch next := item.At(i + 1); {
		case n.Is("CHECK"):
			t.expression(next.Inner, s)
			checks = append(checks, next)
		case n.Is("DEFAULT"):
			t.adopt(value{nodes: nodes{next}}, column.valueType)
		case n.Is("AS"):
			if v := t.expression(next.Inner, s); v.family == familyDecimal || column.family == familyDecimal {
				t.coerce(v, column.valueType, column.origin)
			}
		}
	}
	return checks
}

// index translates name ON table (terms) [WHERE condition].
func (t *translator) index(ns nodes) {
	s := &scope{sources: []source{t.target(ns.From(2))}}
	t.expression(ns.From(3), s)
}

// trigger translates name … ON table [FOR EACH ROW] [WHEN condition] BEGIN statements END.
func (t *translator) trigger(ns nodes) {
	_, ns = ns.Cut("ON")
	head, body := ns.Cut("BEGIN")
	columns := t.relation(head.NameAt(0))
	s := &scope{sources: []source{{"new", columns}, {"old", columns}}}
	_, condition := head.Cut("WHEN")
	t.expression(condition, s)
	for _, statement := range body.Split(";") {
		t.query(statement, s, nil)
	}
}
