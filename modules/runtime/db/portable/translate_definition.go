package portable

import (
	"slices"

	"holon/modules/runtime/db/sqlconn"
)

// definition translates a CREATE or ALTER statement, and returns the columns of a table or view. SQLite stores the translated text.
func (t *translator) definition(ns nodes) []value {
	kind, rest := cutKind(ns)
	switch {
	case ns.at(0).is("ALTER"):
		t.addedColumn(rest)
	case kind.is("TABLE") && rest.at(1).is("("):
		return t.tableDefinition(rest).columns
	case kind.is("TABLE", "VIEW"):
		head, query := rest.cut("AS")
		return renamed(t.query(query, nil, nil), head.at(1).inner.names())
	case kind.is("INDEX"):
		t.index(rest)
	case kind.is("TRIGGER"):
		t.trigger(rest)
	}
	return nil
}

// cutKind returns the keyword that says what a statement creates or alters, and the nodes from the object's name on.
func cutKind(ns nodes) (kind *node, rest nodes) {
	ns = ns.skip("CREATE", "ALTER", "TEMP", "TEMPORARY", "UNIQUE")
	return ns.at(0), ns.from(1).skip("IF", "NOT", "EXISTS")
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
	name := ns.nameAt(0)
	t.namesOwnTable = t.namesOwnTable || t.module.isOwnTable(name)
	items := ns[1].inner.split(",")
	for _, item := range items {
		key := item.indexOfPair("PRIMARY", "KEY")
		if item[0].is("CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK", "FOREIGN") {
			tbl.key = append(tbl.key, item.from(key).at(2).inner.names()...)
			continue
		}
		if key >= 0 {
			tbl.key = append(tbl.key, item.nameAt(0))
		}
		tbl.columns = append(tbl.columns, t.declaredColumn(name, item, ns.has("STRICT")))
		tbl.declarations = append(tbl.declarations, item)
	}
	for i, column := range tbl.columns {
		if !column.isNeverNull && slices.Contains(tbl.key, column.name) { // SQLite would allow NULL in most primary keys
			tbl.columns[i].isNeverNull = true
			tbl.declarations[i].wrap("", " NOT NULL")
			tbl.checks = append(tbl.checks, &node{text: "(typeof(" + sqlconn.QuoteName(column.name) + ") <> 'null')"})
		}
	}
	for _, item := range items {
		tbl.checks = append(tbl.checks, t.constraints(item, source{name, tbl.columns})...)
	}
	return tbl
}

// addedColumn translates name ADD [COLUMN] declaration.
func (t *translator) addedColumn(ns nodes) {
	if !ns.at(1).is("ADD") {
		return
	}
	name := ns.nameAt(0)
	declaration := ns[2:].skip("COLUMN")
	columns := append(slices.Clone(t.relation(name)), t.declaredColumn(name, declaration, false))
	t.constraints(declaration, source{name, columns})
}

// declaredColumn reads the declaration of a column.
func (t *translator) declaredColumn(table string, declaration nodes, isStrict bool) value {
	typ, _ := declaration.from(1).cut("CONSTRAINT", "PRIMARY", "NOT", "NULL", "UNIQUE", "CHECK", "DEFAULT", "COLLATE", "REFERENCES", "GENERATED", "AS")
	declared := ParseColumnType(typ.words())
	if declaration.has("AUTOINCREMENT") {
		declared = ParseColumnType("bigint")
	}
	return value{
		name:        declaration.nameAt(0),
		origin:      table + "." + declaration.nameAt(0),
		valueType:   declared.ofColumn(isStrict || t.module.HasPostgresMigrations),
		isChecked:   true,
		isNeverNull: declaration.indexOfPair("NOT", "NULL") >= 0 || declaration.has("AUTOINCREMENT"),
		isGenerated: declaration.has("AS"),
	}
}

// constraints translates the expressions in one item of a table's definition, and returns its checks.
func (t *translator) constraints(item nodes, tbl source) (checks nodes) {
	s := &scope{sources: []source{tbl}}
	column, _ := tbl.column(item.nameAt(0))
	for i, n := range item {
		switch next := item.at(i + 1); {
		case n.is("CHECK"):
			t.expression(next.inner, s)
			checks = append(checks, next)
		case n.is("DEFAULT"):
			t.adopt(value{nodes: nodes{next}}, column.valueType)
		case n.is("AS"):
			if v := t.expression(next.inner, s); v.family == familyDecimal || column.family == familyDecimal {
				t.coerce(v, column.valueType, column.origin)
			}
		}
	}
	return checks
}

// index translates name ON table (terms) [WHERE condition].
func (t *translator) index(ns nodes) {
	s := &scope{sources: []source{t.target(ns.from(2))}}
	t.expression(ns.from(3), s)
}

// trigger translates name … ON table [FOR EACH ROW] [WHEN condition] BEGIN statements END.
func (t *translator) trigger(ns nodes) {
	_, ns = ns.cut("ON")
	head, body := ns.cut("BEGIN")
	columns := t.relation(head.nameAt(0))
	s := &scope{sources: []source{{"new", columns}, {"old", columns}}}
	_, condition := head.cut("WHEN")
	t.expression(condition, s)
	for _, statement := range body.split(";") {
		t.query(statement, s, nil)
	}
}
