package portable

import (
	"slices"
	"strconv"

	"holon/modules/runtime/db/sqlconn"
)

// scope has the names that the expressions of one query can use.
type scope struct {
	outer   *scope
	sources []source
	// queries has the columns of the queries in a WITH clause.
	queries map[string][]value
}

// source is a table, view or subquery of a statement. name is its alias, if it has one.
type source struct {
	name    string
	columns []value
}

// columnsNamed returns a column for each name. An unknown one has no type.
func (s source) columnsNamed(names []string) []value {
	columns := make([]value, len(names))
	for i, name := range names {
		columns[i], _ = s.column(name)
	}
	return columns
}

func (s source) column(name string) (value, bool) {
	if i := slices.IndexFunc(s.columns, func(c value) bool { return c.name == name }); i >= 0 {
		return s.columns[i], true
	}
	return value{name: name, isNeverNull: name == "rowid"}, false
}

// column returns the column that a name refers to. An unknown one has no type.
func (s *scope) column(n *node) value {
	qualifier, name := n.Name()
	for ; s != nil; s = s.outer {
		for _, from := range s.sources {
			if column, found := from.column(name); found && qualifier == "" || qualifier != "" && qualifier == from.name {
				return column
			}
		}
	}
	unknown, _ := source{}.column(name)
	return unknown
}

// renamed returns a copy of the columns of a query, with the names that its WITH clause or its view lists.
func renamed(columns []value, names []string) []value {
	columns = slices.Clone(columns)
	for i := range min(len(columns), len(names)) {
		columns[i].name = names[i]
	}
	return columns
}

// nullable returns a copy of the columns, for the side of an outer join that may have no row.
func nullable(columns []value) []value {
	columns = slices.Clone(columns)
	for i := range columns {
		columns[i].isNeverNull = false
	}
	return columns
}

// compound translates one SELECT or VALUES, or several that UNION, INTERSECT or EXCEPT combine.
func (t *translator) compound(ns nodes, outer *scope, onColumns func([]value)) []value {
	ns, limit := ns.Cut("LIMIT")
	ns, order := ns.Cut("ORDER")
	var rows [][]value
	var s *scope
	for _, arm := range ns.Split("UNION", "INTERSECT", "EXCEPT") {
		s = &scope{outer: outer}
		rows = append(rows, t.arm(arm.Skip("ALL"), s)...)
		if onColumns != nil && len(rows) > 0 {
			onColumns(nullable(rows[0]))
		}
	}
	if len(rows) == 0 {
		return nil
	}
	columns := t.commonColumns(rows)
	t.orderBy(order, columns, s)
	t.expression(limit, outer)
	return columns
}

// arm translates a SELECT or VALUES without its ORDER BY, and returns each of its lists of results.
func (t *translator) arm(ns nodes, s *scope) (rows [][]value) {
	if ns.At(0).Is("VALUES") {
		for _, row := range ns[1:].Split(",") {
			rows = append(rows, t.list(row[0].Inner, s))
		}
		return rows
	}
	ns = ns.Skip("SELECT", "DISTINCT", "ALL")
	list, _ := ns.Cut(clauseKeywords...)
	rest := ns[len(list):]
	if rest.At(0).Is("FROM") {
		from, _ := rest[1:].Cut(clauseKeywords...)
		t.from(from, s)
		rest = rest[1+len(from):]
	}
	results := t.results(list, s)
	s.sources = append(s.sources, source{columns: results}) // later clauses may use the aliases
	t.clauses(rest, source{}, s)
	return [][]value{results}
}

// commonColumns returns the columns of a query that has several lists of results.
func (t *translator) commonColumns(rows [][]value) []value {
	if len(rows) == 1 {
		return rows[0]
	}
	columns := make([]value, len(rows[0]))
	for i := range columns {
		var values []value
		for _, row := range rows {
			values = append(values, row[min(i, len(row)):min(i+1, len(row))]...)
		}
		mayBeNull := slices.ContainsFunc(values, func(v value) bool { return !v.isNeverNull })
		columns[i] = value{name: values[0].name, valueType: t.unify(values), isNeverNull: !mayBeNull}
	}
	return columns
}

var clauseKeywords = []string{"SET", "FROM", "WHERE", "GROUP", "HAVING", "WINDOW", "DO", "RETURNING"}

// clauses translates the clauses of a statement that follow its target or its results.
func (t *translator) clauses(ns nodes, target source, s *scope) {
	clauses := ns.Clauses(clauseKeywords...)
	for _, clause := range clauses { // first, because SET may use its tables
		if clause[0].Is("FROM") {
			t.from(clause[1:], s)
		}
	}
	for _, clause := range clauses {
		switch keyword := clause[0]; {
		case keyword.Is("FROM"):
		case keyword.Is("SET"):
			assignments, nextUpsert := clause[1:].Cut("ON")
			t.assignments(assignments, target, s)
			t.expression(nextUpsert, s)
		case keyword.Is("RETURNING"):
			t.results(clause[1:], s)
		case keyword.Is("WINDOW"):
			for _, window := range clause.Split(",") {
				t.list(window[len(window)-1].Inner, s)
			}
		default:
			t.expression(clause[1:], s)
		}
	}
}

// results translates the list after SELECT or RETURNING.
func (t *translator) results(ns nodes, s *scope) (results []value) {
	for _, item := range ns.Split(",") {
		if qualifier, name := item[0].Name(); name == "*" {
			results = append(results, s.allColumns(qualifier)...)
			continue
		}
		item, alias := cutAlias(item)
		result := t.expression(item, s)
		if alias != "" {
			result.name = alias
		} else if result.name != "" && result.single().IsName() {
			item[0].Alias = sqlconn.QuoteName(result.name)
		}
		results = append(results, result)
	}
	return results
}

// allColumns returns the columns that * or qualifier.* stands for.
func (s *scope) allColumns(qualifier string) (columns []value) {
	for _, from := range s.sources {
		if qualifier != "" && qualifier != from.name {
			continue
		}
		for _, column := range from.columns {
			column.nodes = nil // they belong to a subquery
			columns = append(columns, column)
		}
	}
	return columns
}

// cutAlias splits a result into its expression and its name. The AS between them is optional.
func cutAlias(item nodes) (expression nodes, alias string) {
	last := len(item) - 1
	isAlias := item[last].IsString() || item[last].IsName() && item[last].StartsOperand() && !item[last].Is("CASE")
	switch previous := item.At(last - 1); {
	case previous.Is("AS"):
		return item[:last-1], item.NameAt(last)
	case isAlias && previous.StartsOperand() && !previous.Is("+", "-", "COLLATE", "OVER"):
		return item[:last], item.NameAt(last)
	}
	return item, ""
}

var joinKeywords = []string{"NATURAL", "LEFT", "RIGHT", "FULL", "OUTER", "INNER", "CROSS"}

// from translates the tables after FROM, and adds them to s.
func (t *translator) from(ns nodes, s *scope) {
	var join nodes
	for _, item := range ns.Split(",", "JOIN") {
		end := len(item)
		for item.At(end - 1).Is(joinKeywords...) {
			end--
		}
		table, condition := item[:end].Cut("ON", "USING")
		first := len(s.sources)
		t.table(table, s)
		for i := range s.sources {
			if join.Has("FULL") || join.Has("LEFT") && i >= first || join.Has("RIGHT") && i < first {
				s.sources[i].columns = nullable(s.sources[i].columns)
			}
		}
		t.expression(condition, s)
		join = item[end:]
	}
}

// table adds a table, a function's rows, a subquery or a join in parentheses to s.
func (t *translator) table(ns nodes, s *scope) {
	ns, _ = ns.Cut("INDEXED", "NOT")
	from := source{name: ns.NameAt(len(ns) - 1)}
	switch first := ns.At(0); {
	case first.Inner.IsQuery():
		from.columns = t.query(first.Inner, s.outer, nil)
	case first.Is("("):
		t.from(first.Inner, s)
	default:
		from.columns = t.columnsOf(first, s)
		t.list(ns.At(1).Inner, s)
	}
	s.sources = append(s.sources, from)
}

// columnsOf returns the columns of the table, view or query of a WITH clause that n names.
func (t *translator) columnsOf(n *node, s *scope) []value {
	schema, name := n.Name()
	for ; s != nil && schema == ""; s = s.outer {
		if columns, found := s.queries[name]; found {
			return columns
		}
	}
	return t.relation(name)
}

// orderBy translates the nodes after ORDER. PostgreSQL sorts NULL after all values, and SQLite before them. A term that is never NULL stays
// as it is, because SQLite can use an index for only one term with NULLS LAST.
func (t *translator) orderBy(ns nodes, results []value, s *scope) {
	for _, term := range ns.Skip("BY").Split(",") {
		expression, _ := term.Cut("ASC", "DESC", "NULLS")
		switch {
		case t.orderValue(expression, results, s).isNeverNull, term.Has("NULLS"):
		case term.Has("DESC"):
			term.Wrap("", " NULLS FIRST")
		default:
			term.Wrap("", " NULLS LAST")
		}
	}
}

// orderValue returns what a term of ORDER BY sorts by. That may be the position or the name of a result.
func (t *translator) orderValue(term nodes, results []value, s *scope) value {
	if len(term) == 1 {
		if position, _ := strconv.Atoi(term[0].Text); 0 < position && position <= len(results) {
			return results[position-1]
		}
		qualifier, name := term[0].Name()
		if result, found := (source{columns: results}).column(name); found && qualifier == "" {
			return result
		}
	}
	return t.expression(term, s)
}
