package rowsecurity

import (
	"cmp"
	"fmt"
	"slices"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqltree"
)

// rewriter gives one statement the filters of a tenant. It passes over what it does not know, and leaves syntax errors to SQLite.
type rewriter struct {
	schema *Schema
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
	r := rewriter{schema: s, views: views}
	r.filterReads(statement, scope{rowids: rowidsIn(statement)}, false)
	r.filterTarget(statement)
	return r.usage
}

// endsOfFrom are the keywords after which a comma no longer separates tables. SQLite takes none of them for a name.
var endsOfFrom = []string{"WHERE", "GROUP", "HAVING", "ORDER", "LIMIT", "SELECT", "VALUES", "RETURNING", "SET"}

// scope is what the tables of one query must know about it.
type scope struct {
	// ctes names the common table expressions that hide tables.
	ctes   []string
	rowids *rowidUse
}

// filterReads replaces each table that ns reads. isFrom is true if ns begins with a table.
func (r *rewriter) filterReads(ns sqltree.Nodes, in scope, isFrom bool) {
	if ns.IsQuery() {
		in.rowids = rowidsIn(ns)
	}
	outerCTEs := in.ctes
	for i, n := range ns {
		previous := ns.At(i - 1)
		beginsTable := isFrom && (i == 0 || previous.Is("FROM", "JOIN", ",") && !ns.At(i-2).Is("DISTINCT"))
		beginsUpsert := previous.Is("ON") && n.Is("CONFLICT") && ns.At(i+1).Is("(", "DO")
		switch {
		case n.Is("(", "CASE"):
			r.filterReads(n.Inner, in, beginsTable && !n.Inner.IsQuery())
		case beginsTable, previous.Is("IN"):
			r.filterTable(ns[i:], in, beginsTable)
		case n.Is("FROM"):
			isFrom = isFrom || !previous.Is("DISTINCT", "DELETE")
		case n.Is("WITH"):
			in.ctes = slices.Concat(in.ctes, namesOfCTEs(ns[i+1:]))
			if i == 0 {
				outerCTEs = in.ctes
			}
		case n.Is("RETURNING"), beginsUpsert: // the WITH of an INSERT's query ends here
			in.ctes = outerCTEs
			isFrom = false
		case n.Is(endsOfFrom...):
			isFrom = false
		}
	}
}

// namesOfCTEs reads what follows WITH. It returns none if that word is only a name.
func namesOfCTEs(ns sqltree.Nodes) []string {
	ns, _ = ns.Skip("RECURSIVE").Cut("SELECT", "VALUES", "INSERT", "UPDATE", "DELETE")
	if !ns.From(1).Skip("(").At(0).Is("AS") {
		return nil
	}
	return ns.Names()
}

// filterTable replaces the table or view at the start of ns. One that follows IN takes no alias.
func (r *rewriter) filterTable(ns sqltree.Nodes, in scope, takesAlias bool) {
	ref := parseReference(ns)
	if ref.qualifier == "" && slices.Contains(in.ctes, ref.name) {
		return
	}
	query := cmp.Or(r.queryOfTable(ref, in.rowids), r.queryOfView(ref.name))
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
func (r *rewriter) queryOfTable(ref reference, use *rowidUse) string {
	t := r.use(ref.name)
	if t == nil {
		return ""
	}
	rowids := use.columnsFor(t, ref.rowName())
	if rowids != "" && use.usesAllColumns {
		r.refuse("SQLite cannot enforce the policy of the table %s in a query that has both its rowid and *: name the columns", t.name)
	}
	database, name := sqlconn.QuoteName(cmp.Or(ref.qualifier, "main")), sqlconn.QuoteName(t.name)
	return fmt.Sprintf("SELECT *%s FROM %s.%s%s WHERE %s", rowids, database, name, ref.cutIndexHint(), t.filter(name))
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
