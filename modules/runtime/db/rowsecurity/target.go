package rowsecurity

import (
	"fmt"
	"slices"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqltree"
)

// filterTarget keeps an INSERT, UPDATE or DELETE to the existing rows of the tenant. Triggers check the new ones.
func (r *rewriter) filterTarget(statement sqltree.Nodes) {
	verb, replaces, rest := cutVerb(statement)
	if len(rest) == 0 {
		return
	}
	ref := parseReference(rest)
	t := r.use(ref.name)
	if replaces {
		r.checkReplace(statement, ref.name, t)
	}
	isInsert := verb.Is("INSERT", "REPLACE")
	switch {
	case t != nil && isInsert:
		checkUpserts(ref, t)
	case t != nil:
		clauses, _ := rest.Cut("RETURNING", "ORDER", "LIMIT")
		addCondition(clauses, t.filter(sqlconn.QuoteName(ref.rowName()))+" AND (", ")")
	case !isInsert && r.queryOfView(ref.name) != "":
		r.refuse("SQLite cannot enforce policies in an UPDATE or DELETE of the view %s: change its table", ref.name)
	}
}

// cutVerb returns the keyword of a statement that changes rows, and the nodes from its table on. For other statements there are none.
func cutVerb(ns sqltree.Nodes) (verb *sqltree.Node, replaces bool, rest sqltree.Nodes) {
	ns = ns.Skip("EXPLAIN", "QUERY", "PLAN")
	if ns.At(0).Is("WITH") { // REPLACE can also be a name, so INTO stands for it
		at := ns.Index("SELECT", "VALUES", "INSERT", "UPDATE", "DELETE", "INTO")
		if ns.At(at).Is("INTO") {
			at--
		}
		ns = ns.From(at)
	}
	verb = ns.At(0)
	if !verb.Is("INSERT", "REPLACE", "UPDATE", "DELETE") {
		return verb, false, nil
	}
	replaces = verb.Is("REPLACE")
	rest = ns[1:]
	if rest.At(0).Is("OR") {
		replaces = rest.At(1).Is("REPLACE")
		rest = rest.From(2)
	}
	return verb, replaces, rest.Skip("INTO", "FROM")
}

// addCondition puts SQL around the condition with which ns ends. If it has none, it gets one.
func addCondition(ns sqltree.Nodes, before, after string) {
	if _, condition := ns.Cut("WHERE"); len(condition) > 0 {
		condition.Wrap(before, after)
		return
	}
	ns.Wrap("", " WHERE "+before+"1"+after)
}

// checkUpserts makes each DO UPDATE fail if it would change the row of another tenant, as PostgreSQL does.
func checkUpserts(ref reference, t *table) {
	clauses, _ := ref.rest.Cut("RETURNING")
	check := checkRow(sqlconn.QuoteName(ref.rowName()), t)
	for _, clause := range clauses.Split("ON") {
		if at := clause.IndexOfPair("DO", "UPDATE"); at >= 0 {
			addCondition(clause[at:], "CASE WHEN (", ") THEN "+check+" END")
		}
	}
}

// checkRow returns SQL that is true for a row that the statement may write, and otherwise fails.
func checkRow(row string, t *table) string {
	isOwn := fmt.Sprintf("CAST(%s.%s AS text) = CAST(%s AS text)", row, sqlconn.QuoteName(t.policy.Column), t.tenant())
	return refuseUnless(isOwn, t.name)
}

func refuseUnless(condition, table string) string {
	return fmt.Sprintf("CASE WHEN %s THEN 1 ELSE %s(%s) END", condition, refuseFunction, sqlconn.QuoteText(table))
}

// checkReplace refuses a REPLACE that might delete the row of another tenant, because no trigger would notice. SQLite also applies it to the
// statements of the target's triggers. t is nil if the target needs no filter.
func (r *rewriter) checkReplace(statement sqltree.Nodes, target string, t *table) {
	isOnTarget := func(tr trigger) bool { return tr.table == target }
	switch {
	case t != nil && (t.hasCommonKey || rowidsIn(statement).columnsFor(t, target) != ""):
		r.refuse("REPLACE could delete another tenant's row of the table %s, because one of its keys lacks the tenant: "+
			"use ON CONFLICT … DO UPDATE", target)
	case r.schema.triggersUseProtected && slices.ContainsFunc(r.schema.triggers, isOnTarget):
		r.refuse("REPLACE could delete another tenant's row through a trigger of %s: use ON CONFLICT … DO UPDATE", target)
	}
}
