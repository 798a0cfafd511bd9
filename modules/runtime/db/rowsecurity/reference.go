package rowsecurity

import "holon/modules/runtime/db/sqltree"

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
	next := ref.rest.At(0)
	isName := next.IsName() || next.IsString()
	if isName && (ns.At(length).Is("AS") || !next.Is(neverAliases...)) {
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
