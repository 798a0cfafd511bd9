package rowsecurity

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqltree"
)

// rewriter gives one statement the filters of a tenant. It passes over what it does not know, and leaves syntax errors to SQLite.
type rewriter struct {
	schema *Schema
	// statement is all of it.
	statement sqltree.Nodes
	// views has the views whose definitions enclose the statement.
	views []string
	usage
}

// usage is what a rewriter has found out about a statement.
type usage struct {
	// table is the first protected table that the statement uses, or empty.
	table string
	// refusal says why a tenant may not run the statement.
	refusal error
	// lacksPolicy is true if the statement uses a table that has no policy to enforce.
	lacksPolicy bool
}

func (u *usage) add(other usage) {
	u.table = cmp.Or(u.table, other.table)
	u.refusal = cmp.Or(u.refusal, other.refusal)
	u.lacksPolicy = u.lacksPolicy || other.lacksPolicy
}

func (u *usage) refuse(format string, args ...any) {
	u.add(usage{refusal: fmt.Errorf(format, args...)})
}

// rewrite edits a statement, or a part of one without a target.
func (s *Schema) rewrite(statement sqltree.Nodes, views ...string) usage {
	r := rewriter{schema: s, statement: statement, views: views}
	r.filterReads(statement, nil, false)
	r.filterTarget()
	return r.usage
}

// endsOfFrom are the keywords after which a comma no longer separates tables. SQLite takes none of them for a name.
var endsOfFrom = []string{"WHERE", "GROUP", "HAVING", "ORDER", "LIMIT", "SELECT", "VALUES", "RETURNING", "SET"}

// filterReads replaces each table that ns reads. ctes names the common table expressions that hide tables here. isFrom is true if ns begins
// with a table.
func (r *rewriter) filterReads(ns sqltree.Nodes, ctes []string, isFrom bool) {
	outerCTEs := ctes
	for i, n := range ns {
		previous := ns.At(i - 1)
		beginsTable := isFrom && (i == 0 || previous.Is("FROM", "JOIN", ",")) && !ns.At(i-2).Is("DISTINCT")
		switch {
		case n.Is("(", "CASE"):
			r.filterReads(n.Inner, ctes, beginsTable && !n.Inner.IsQuery())
		case beginsTable, previous.Is("IN"):
			r.filterTable(ns[i:], ctes, beginsTable)
		case n.Is("FROM"):
			isFrom = isFrom || !previous.Is("DISTINCT", "DELETE")
		case n.Is("WITH"):
			ctes = slices.Concat(ctes, namesOfCTEs(ns[i+1:]))
			if i == 0 {
				outerCTEs = ctes
			}
		case n.Is("RETURNING"), n.Is("CONFLICT") && previous.Is("ON"): // the WITH of an INSERT's query ends here
			ctes = outerCTEs
			isFrom = false
		case n.Is(endsOfFrom...):
			isFrom = false
		}
	}
}

// namesOfCTEs reads what follows WITH.
func namesOfCTEs(ns sqltree.Nodes) (names []string) {
	ns, _ = ns.Skip("RECURSIVE").Cut("SELECT", "VALUES", "INSERT", "UPDATE", "DELETE")
	return ns.Names()
}

// reference is a place where a statement names a table or view.
type reference struct {
	// nodes are those of the name, which is in lower case. qualifier is empty unless it names a database.
	nodes           sqltree.Nodes
	qualifier, name string
	// alias is the node that gives another name, or nil. rest is all that follows.
	alias *sqltree.Node
	rest  sqltree.Nodes
}

// neverAliases are the keywords that may follow a table.
var neverAliases = []string{
	"NATURAL", "LEFT", "RIGHT", "FULL", "INNER", "CROSS", "OUTER", "JOIN", "ON", "USING", "INDEXED", "NOT", "WHERE", "GROUP", "HAVING", "WINDOW",
	"ORDER", "LIMIT", "UNION", "EXCEPT", "INTERSECT", "RETURNING", "SET", "VALUES", "SELECT", "WITH", "DEFAULT",
}

// parseReference reads the table at the start of ns.
func parseReference(ns sqltree.Nodes) reference {
	length := 1
	if ns.At(1).Is(".") && len(ns) > 2 {
		length = 3
	}
	ref := reference{nodes: ns[:length], rest: ns[length:].Skip("AS")}
	ref.qualifier, ref.name = ns[length-1].Name()
	if length > 1 {
		ref.qualifier = ns.NameAt(0)
	}
	if next := ref.rest.At(0); ns.At(length).Is("AS") && len(ref.rest) > 0 || (next.IsName() || next.IsString()) && !next.Is(neverAliases...) {
		ref.alias = next
		ref.rest = ref.rest[1:]
	}
	return ref
}

// rowName returns the name by which the statement refers to the table's columns.
func (ref reference) rowName() string {
	if ref.alias == nil {
		return ref.name
	}
	_, alias := ref.alias.Name()
	return alias
}

// cutIndexHint removes an INDEXED BY or NOT INDEXED from the statement, and returns it.
func (ref reference) cutIndexHint() string {
	var hint sqltree.Nodes
	switch {
	case ref.rest.At(0).Is("INDEXED") && len(ref.rest) > 2:
		hint = ref.rest[:3]
	case ref.rest.At(1).Is("INDEXED") && ref.rest[0].Is("NOT"):
		hint = ref.rest[:2]
	}
	text := hint.String()
	hint.Replace("")
	return text
}

// filterTable replaces the table or view at the start of ns. One that follows IN takes no alias.
func (r *rewriter) filterTable(ns sqltree.Nodes, ctes []string, takesAlias bool) {
	ref := parseReference(ns)
	if ref.qualifier == "" && slices.Contains(ctes, ref.name) {
		return
	}
	query := cmp.Or(r.queryOfTable(ref), r.queryOfView(ref.name))
	switch {
	case query == "" && len(r.views) > 0 && ref.qualifier == "" && !ns.At(1).Is("("): // the enclosing statement may have a WITH of that name
		ref.nodes.Replace("main." + sqlconn.QuoteName(ref.name))
	case query == "":
	case takesAlias && ref.alias == nil:
		ref.nodes.Replace("(" + query + ") AS " + sqlconn.QuoteName(ref.name))
	default:
		ref.nodes.Replace("(" + query + ")")
	}
}

// use notes that the statement uses a table, and returns it if its rows need a filter.
func (r *rewriter) use(name string) *table {
	t := r.schema.protected[name]
	if t == nil {
		return nil
	}
	r.add(usage{table: name, lacksPolicy: t.policy == nil})
	if t.policy == nil {
		r.refuse("the table %s has no policy in this release, so only work for all tenants may use it", name)
	}
	if t.tenantColumn() == "" {
		return nil
	}
	return t
}

// queryOfTable returns a query of the tenant's rows, or "" if the table needs no filter.
func (r *rewriter) queryOfTable(ref reference) string {
	t := r.use(ref.name)
	if t == nil {
		return ""
	}
	name := sqlconn.QuoteName(t.name)
	return fmt.Sprintf("SELECT *%s FROM main.%s%s WHERE %s", r.rowidColumns(t, ref), name, ref.cutIndexHint(), t.filter(name))
}

// rowidColumns returns the further results that a query of t needs, because a subquery has no rowid. Without them, the name might silently
// mean the rowid of an outer table.
func (r *rewriter) rowidColumns(t *table, ref reference) (results string) {
	for _, rowid := range []string{"rowid", "_rowid_", "oid"} {
		if t.hasRowid && !slices.Contains(t.columns, rowid) && namesColumn(r.statement, ref.rowName(), rowid) {
			results += ", " + rowid + " AS " + rowid
		}
	}
	if results != "" && usesAllColumns(r.statement) {
		r.refuse("SQLite cannot enforce the policy of the table %s in a statement that has both its rowid and *: name the columns", t.name)
	}
	return results
}

// namesColumn reports whether ns has a name that may mean a column of the table.
func namesColumn(ns sqltree.Nodes, table, column string) bool {
	return slices.ContainsFunc(ns, func(n *sqltree.Node) bool {
		qualifier, name := n.Name()
		return name == column && !n.IsString() && (qualifier == "" || qualifier == table) || namesColumn(n.Inner, table, column)
	})
}

// usesAllColumns reports whether a further column of a table would change the result of ns.
func usesAllColumns(ns sqltree.Nodes) bool {
	for i, n := range ns {
		isStar := n.Is("*") && ns.At(i-1).Is("SELECT", "DISTINCT", "ALL", ",", ".") || strings.HasSuffix(n.Text, ".*")
		if isStar || n.Is("NATURAL") || usesAllColumns(n.Inner) {
			return true
		}
	}
	return false
}

// queryOfView returns the filtered query of a view, or "" if it reads no protected table.
func (r *rewriter) queryOfView(name string) string {
	definition, isView := r.schema.views[name]
	if !isView || slices.Contains(r.views, name) { // SQLite refuses a view that reads itself
		return ""
	}
	statement, _ := sqltree.Parse(definition)
	head, query := statement.Cut("AS")
	used := r.schema.rewrite(query, slices.Concat(r.views, []string{name})...)
	r.add(used)
	columns := head.From(len(head) - 1)
	switch {
	case used.table == "":
		return ""
	case columns.At(0).Is("("):
		return fmt.Sprintf("WITH %[1]s%[2]s AS NOT MATERIALIZED (%[3]s) SELECT * FROM %[1]s", sqlconn.QuoteName(name), columns, query)
	}
	return query.String()
}
