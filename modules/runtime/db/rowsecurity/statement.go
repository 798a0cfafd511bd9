package rowsecurity

import (
	"errors"
	"fmt"
	"strings"

	"holon/modules/runtime/db/sqltree"
	"holon/transport/runtime/tenancy"
)

// statement is a caller's SQL, with what a tenant runs in its place.
type statement struct {
	original, filtered string
	usage
	// refusalForAll says why not even work for all tenants may run it.
	refusalForAll error
}

// read rewrites a statement or a script.
func (s *Schema) read(sql string) statement {
	st := statement{original: sql, filtered: sql}
	script, trail := sqltree.Parse(sql)
	if script.Has(")") || strings.ContainsRune(sql, 0) { // either would cut a filter off from its statement
		st.refusalForAll = errors.New(`the statement has a NUL character, or a ")" without its "("`)
	}
	for _, part := range script.Split(";") {
		if part[0].Is("CREATE", "ALTER", "DROP") {
			st.checkDefinition(s, part)
		}
		if part[0].Is("PRAGMA") && part.NameAt(1) == "temp_store" && len(part) > 2 { // it would drop the temporary triggers
			st.refuseForAll("temp_store")
		}
		st.add(s.rewrite(part))
	}
	if st.table != "" {
		st.filtered = script.String() + trail
	}
	return st
}

// checkDefinition refuses a statement that would outdate the Schema, or that could show rows without their filter.
func (st *statement) checkDefinition(s *Schema, ns sqltree.Nodes) {
	verb, isTemporary := ns[0], ns.At(1).Is("TEMP", "TEMPORARY")
	ns = ns[1:].Skip("TEMP", "TEMPORARY", "UNIQUE", "VIRTUAL")
	kind, rest := ns.At(0), ns.From(1).Skip("IF", "NOT", "EXISTS")
	if len(rest) == 0 {
		return
	}
	object := parseReference(rest)
	_, isView := s.views[object.name]
	isProtected := s.protected[object.name] != nil || isView
	staysInConnection := isTemporary || object.qualifier == "temp"
	switch {
	case kind.Is("INDEX"), kind.Is("TABLE") && isProtected && verb.Is("ALTER") && rest.At(1).Is("ADD") && !rest.Has("REFERENCES"):
		st.refuse("a change of the schema needs a context from ContextValue.All")
	case kind.Is("TABLE") && !isProtected && (staysInConnection || verb.Is("DROP")):
	case kind.Is("TABLE") && !isProtected && s.declared.IsShared(object.name) && !rest.At(1).Is("RENAME"):
	case object.qualifier == "temp" && verb.Is("DROP"):
	default:
		st.refuseForAll(object.name)
	}
}

func (st *statement) refuseForAll(object string) {
	st.refusalForAll = fmt.Errorf("on SQLite, a module with tenants can change %s only in migrations, because the start checks its policies", object)
}

// sqlFor returns what runs for a tenant, which may be all or missing.
func (st *statement) sqlFor(name tenancy.Name, t tenancy.Tenant) (string, error) {
	switch {
	case st.refusalForAll != nil, t.IsAll:
		return st.original, st.refusalForAll
	case t.ID == "" && st.table != "":
		return "", missingTenant(name, st.table)
	}
	return st.filtered, st.refusal
}

func missingTenant(name tenancy.Name, table string) error {
	return name.MissingError("a statement on the protected table " + table)
}
