package rowsecurity

import (
	"slices"
	"strings"

	"holon/modules/runtime/db/sqltree"
)

// rowidNames are SQLite's names for the hidden key of a table.
var rowidNames = []string{"rowid", "_rowid_", "oid"}

// rowidUse says where a query may mean a rowid. The subquery that replaces a table has none, so the name would fail, or silently mean the
// rowid of an outer table.
type rowidUse struct {
	// named has each name with its qualifier, which may be empty.
	named map[[2]string]bool
	// usesAllColumns is true if a further column of a table would change the query's result.
	usesAllColumns bool
}

func rowidsIn(query sqltree.Nodes) *rowidUse {
	u := new(rowidUse)
	u.find(query, false)
	return u
}

// find looks at a query, or at a part of it. In a subquery with tables of its own, only a qualified name can mean a table of the query.
func (u *rowidUse) find(ns sqltree.Nodes, isSubquery bool) {
	for i, n := range ns {
		qualifier, name := n.Name()
		if slices.Contains(rowidNames, name) && !n.IsString() && (qualifier != "" || !isSubquery) {
			if u.named == nil {
				u.named = make(map[[2]string]bool)
			}
			u.named[[2]string{qualifier, name}] = true
		}
		isStar := n.Is("*") && ns.At(i-1).Is("SELECT", "DISTINCT", "ALL", ",", ".") || strings.HasSuffix(n.Text, ".*")
		u.usesAllColumns = u.usesAllColumns || !isSubquery && (isStar || n.Is("NATURAL"))
		u.find(n.Inner, isSubquery || n.Inner.Has("FROM"))
	}
}

// columnsFor returns the further results that a subquery of t needs, each after a comma. alias is the query's name for t.
func (u *rowidUse) columnsFor(t *table, alias string) (results string) {
	for _, name := range rowidNames {
		isNamed := u.named[[2]string{"", name}] || u.named[[2]string{alias, name}]
		if isNamed && t.hasRowid && !slices.Contains(t.columns, name) {
			results += ", " + name + " AS " + name
		}
	}
	return results
}
