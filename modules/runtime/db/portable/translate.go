package portable

import (
	"cmp"
	"fmt"
	"holon/modules/runtime/db/sqltree"
	"slices"
	"strings"
	"sync"

	"holon/modules/runtime/db/sqlscan"
)

// The translator names these types in most of its signatures.
type (
	node  = sqltree.Node
	nodes = sqltree.Nodes
)

// Module tells the translator about the tables of a portable module.
type Module struct {
	// OwnTables are holon's tables without its prefix. Statements on holon's tables and on SQLite's are not translated.
	OwnTables []string
	// HasPostgresMigrations is true if PostgreSQL runs other migrations than SQLite. The types that SQLite has itself then say nothing
	// about PostgreSQL's: an integer may stand for a bigint or a boolean.
	HasPostgresMigrations bool
}

func (m Module) isOwnTable(name string) bool {
	prefix, _, hasPrefix := strings.Cut(name, "_")
	return hasPrefix && slices.Contains([]string{"holon", "sqlite", "pragma"}, prefix) || slices.Contains(m.OwnTables, name)
}

// worksOnOwnTable reports whether the first table of a statement is holon's or SQLite's. That saves such statements the parser.
func (m Module) worksOnOwnTable(sql string) bool {
	var earlier, previous string
	for _, token := range sqlscan.Tokens(sql) {
		switch {
		case sqlscan.IsOneOf(token, "WITH", "CREATE"): // a query or a column may have the name of such a table
			return false
		case sqlscan.IsOneOf(previous, "FROM", "INTO", "UPDATE") && !sqlscan.IsOneOf(earlier, "DISTINCT"):
			return m.isOwnTable(sqlscan.Name(token))
		}
		earlier, previous = previous, token
	}
	return false
}

// catalog returns the statement that has created a table or a view, or "" if there is none with that name.
type catalog func(name string) (definition string, err error)

// translation is a statement as SQLite must run it to have PostgreSQL's result.
type translation struct {
	sql string
	// parameters has the positional parameters whose types the statement shows.
	parameters map[int]parameter
}

// parameter says how to convert an argument.
type parameter struct {
	valueType
	// target describes where the argument is written or cast. If it is empty, an argument that does not fit the type stays as it is.
	target string
}

// translator translates one statement. It is not a validator: it follows the structure of SELECT, INSERT, UPDATE, DELETE and CREATE as far
// as it needs to know the types of values, and passes over the rest.
type translator struct {
	module  Module
	catalog catalog
	// uses counts how often the statement has each parameter.
	uses       map[int]int
	parameters map[int]parameter
	// sharedDecimals are the parameters that occur several times, and once as a decimal. A second pass makes them a decimal everywhere.
	sharedDecimals []int
	// relations has the columns of the tables and views that were looked up.
	relations map[string][]value
	// namesOwnTable is true for a statement of holon, or for one that reads SQLite's catalog.
	namesOwnTable bool
	err           error
}

func newTranslator(m Module, c catalog) *translator {
	return &translator{module: m, catalog: c, uses: map[int]int{}, parameters: map[int]parameter{}, relations: map[string][]value{}}
}

// translate translates one statement. It returns only the errors of the catalog.
func (m Module) translate(sql string, c catalog) (translation, error) {
	if m.worksOnOwnTable(sql) {
		return translation{sql: sql}, nil
	}
	t := newTranslator(m, c)
	translated := t.translate(sql)
	for number, p := range t.parameters {
		if p.family == familyDecimal && t.uses[number] > 1 {
			t.sharedDecimals = append(t.sharedDecimals, number)
		}
	}
	if t.sharedDecimals != nil {
		translated = t.translate(sql)
	}
	if t.namesOwnTable {
		return translation{sql: sql}, t.err
	}
	return translation{translated, t.parameters}, t.err
}

func (t *translator) translate(sql string) string {
	statement, trail := sqltree.Parse(sql)
	clear(t.uses)
	statement.CountParameters(t.uses)
	t.statement(statement)
	return statement.String() + trail
}

func (t *translator) statement(ns nodes) {
	ns = ns.Skip(";", "EXPLAIN", "QUERY", "PLAN")
	for ns.At(len(ns) - 1).Is(";") {
		ns = ns[:len(ns)-1]
	}
	if ns.At(0).Is("CREATE", "ALTER") {
		t.definition(ns)
		return
	}
	t.query(ns, nil, nil)
}

// relation returns the columns of a table or a view, or none if they are unknown.
func (t *translator) relation(name string) []value {
	if t.module.isOwnTable(name) {
		t.namesOwnTable = true
	}
	if columns, isKnown := t.relations[name]; isKnown || t.namesOwnTable {
		return columns
	}
	t.relations[name] = nil // a view may refer to itself
	definition, err := t.catalog(name)
	t.err = cmp.Or(t.err, err)
	t.relations[name] = t.declaredColumns(definition)
	return t.relations[name]
}

// tableColumns caches the columns of tables by their tableKey, because reading a definition takes longer than translating most statements.
var tableColumns sync.Map

type tableKey struct {
	definition            string
	hasPostgresMigrations bool
}

// declaredColumns returns the columns of a stored definition. The caller must not change them.
func (t *translator) declaredColumns(definition string) []value {
	key := tableKey{definition, t.module.HasPostgresMigrations}
	if columns, found := tableColumns.Load(key); found {
		return columns.([]value)
	}
	statement, _ := sqltree.Parse(definition)
	columns := t.definition(statement)
	t.namesOwnTable = false          // only a view has named one
	if statement.At(1).Is("TABLE") { // the columns of a view depend on other definitions
		tableColumns.Store(key, columns)
	}
	return columns
}

// query translates a statement that reads or writes rows, and returns the columns of its result. outer is nil except for a subquery, and
// for a statement in a trigger. onColumns may be nil. Otherwise it gets the columns as early as a recursive query needs them.
func (t *translator) query(ns nodes, outer *scope, onColumns func([]value)) []value {
	s := &scope{outer: outer}
	if ns.At(0).Is("WITH") {
		body := ns.From(ns.Index("SELECT", "VALUES", "INSERT", "REPLACE", "UPDATE", "DELETE"))
		t.with(ns[:len(ns)-len(body)].Skip("WITH", "RECURSIVE"), s)
		ns = body
	}
	switch first := ns.At(0); {
	case first.Is("SELECT", "VALUES"):
		return t.compound(ns, s, onColumns)
	case first.Is("INSERT", "REPLACE"):
		t.insert(ns, s)
	case first.Is("UPDATE", "DELETE"):
		t.updateOrDelete(ns, s)
	}
	return nil
}

// with translates the queries of a WITH clause, and adds them to s.
func (t *translator) with(ns nodes, s *scope) {
	s.queries = make(map[string][]value)
	for _, item := range ns.Split(",") {
		head, _ := item.Cut("AS")
		name := head.NameAt(0)
		define := func(columns []value) { s.queries[name] = renamed(columns, head.At(1).Inner.Names()) }
		define(nil)
		define(t.query(item[len(item)-1].Inner, s, define))
	}
}

// insert translates INSERT INTO table [AS alias] [(columns)] rows [ON CONFLICT …] [RETURNING …].
func (t *translator) insert(ns nodes, s *scope) {
	_, ns = ns.Cut("INTO")
	ns, returning := ns.Cut("RETURNING")
	head, _ := ns.Cut("SELECT", "VALUES", "WITH", "DEFAULT")
	rows := ns[len(head):]
	upsert := rows.From(rows.IndexOfPair("ON", "CONFLICT"))
	rows = rows[:len(rows)-len(upsert)]

	target := t.target(head)
	columns := slices.DeleteFunc(slices.Clone(target.columns), func(c value) bool { return c.isGenerated })
	if list := head.At(len(head) - 1); list.Is("(") {
		columns = target.columnsNamed(list.Inner.Names())
	}
	if rows.At(0).Is("VALUES") && !rows.Has("UNION") {
		for _, row := range rows[1:].Split(",") {
			t.assignAll(t.list(row[0].Inner, s), columns)
		}
	} else if rows.IsQuery() {
		t.assignQuery(rows, columns, s)
	}

	s.sources = []source{target, {name: "excluded", columns: target.columns}}
	t.clauses(upsert, target, s)
	t.results(returning, s)
}

// updateOrDelete translates UPDATE [OR …] table SET … and DELETE FROM table, each with its further clauses.
func (t *translator) updateOrDelete(ns nodes, s *scope) {
	ns = ns[1:].Skip("FROM")
	if ns.At(0).Is("OR") {
		ns = ns.From(2)
	}
	head, _ := ns.Cut(clauseKeywords...)
	target := t.target(head)
	s.sources = []source{target}
	t.clauses(ns[len(head):], target, s)
}

// target returns the table that a statement writes to.
func (t *translator) target(head nodes) source {
	target := source{name: head.NameAt(0), columns: t.relation(head.NameAt(0))}
	if head.At(1).Is("AS") {
		target.name = head.NameAt(2)
	}
	return target
}

// assignments translates the list after SET.
func (t *translator) assignments(ns nodes, target source, s *scope) {
	for _, item := range ns.Split(",") {
		right := item.From(2)
		switch names := item[0].Inner.Names(); {
		case names == nil:
			t.assignAll([]value{t.expression(right, s)}, target.columnsNamed([]string{item.NameAt(0)}))
		case right.At(0).Inner.IsQuery():
			t.assignQuery(right[0].Inner, target.columnsNamed(names), s)
		default:
			t.assignAll(t.list(right.At(0).Inner, s), target.columnsNamed(names))
		}
	}
}

// assignAll checks and converts each value for the column at its position.
func (t *translator) assignAll(values, columns []value) {
	for i := range min(len(values), len(columns)) {
		t.coerce(values[i], columns[i].valueType, columns[i].origin)
	}
}

// assignQuery is like assignAll for the rows of a query. It converts them in an outer query, so that DISTINCT, GROUP BY and ORDER BY keep
// their meaning.
func (t *translator) assignQuery(query nodes, columns []value, s *scope) {
	results := t.query(query, s, nil)
	var names, values []string
	for i, column := range columns {
		name := fmt.Sprint("c", i)
		v := value{nodes: nodes{{Text: name}}}
		if len(results) == len(columns) {
			t.adopt(results[i], column.unlimited())
			v.valueType = results[i].valueType
			v.isChecked = results[i].isChecked
		}
		t.coerce(v, column.valueType, column.origin)
		names = append(names, name)
		values = append(values, v.nodes.String())
	}
	if !slices.Equal(names, values) { // the WHERE keeps a following ON CONFLICT from looking like a join's ON
		query.Wrap("WITH holon_written ("+strings.Join(names, ", ")+") AS (", ") SELECT "+strings.Join(values, ", ")+" FROM holon_written WHERE 1")
	}
}
