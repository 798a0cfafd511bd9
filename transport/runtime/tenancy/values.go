package tenancy

import (
	"encoding/json"
	"net/url"
	"slices"
	"strings"
)

// The tenant has these forms among the encoded context values, which package contract writes:
//
//	form                         written by         statements see   keys              release 0.6 reads it as
//	tenant="acme"                With               acme's rows      acme's            the same
//	tenant=                      None               no rows          of no tenant      a missing tenant
//	tenant=*&tenant=statements   All                all rows         fail              its own All
//	tenant=*                     release 0.6's All  all rows         of no tenant      its own All
//
// Neither the empty text nor "*" nor "statements" is JSON, so With cannot write them.
//
// This release never stores the third form; see [ToStore]. So stored work for all tenants is from release 0.6, or follows from such work.
// Its code expects to publish and to use keys, and [FromStore] lets it.
const (
	allTenants     = "*"
	noTenant       = ""
	statementsOnly = "statements"

	statementsOnlySuffix = "=" + statementsOnly
)

// entries returns the encoding of t, which must not be the zero value.
func (t Tenant) entries() []string {
	switch {
	case t.IsAll && t.hasPlainKeys:
		return []string{allTenants}
	case t.IsAll:
		return []string{allTenants, statementsOnly}
	case t.hasPlainKeys:
		return []string{noTenant}
	case t.isString:
		quoted, _ := json.Marshal(t.ID) // encoding a string cannot fail
		return []string{string(quoted)}
	}
	return []string{t.ID}
}

// WidensStatements reports whether encoded context values are from contract.ContextValue.All. It is for code that does not know the
// tenant's name.
func WidensStatements(values string) bool { return strings.Contains(values, statementsOnlySuffix) }

// ToStore returns the context values to store with an event, timer or run. It leaves out All, which a shared module gets from its caller,
// and would otherwise pass on to the handlers and steps of other modules.
func ToStore(values string) string {
	if !WidensStatements(values) {
		return values
	}
	return editEntries(values, func(entries []string) []string {
		if slices.Contains(entries, statementsOnly) {
			return nil
		}
		return entries
	})
}

// FromStore returns the context values for the work of a stored event, timer or run. If a node of release 0.6 was called with All, it has
// stored that form as it was. FromStore turns it into that release's own.
func FromStore(values string) string {
	if !WidensStatements(values) {
		return values
	}
	return editEntries(values, func(entries []string) []string {
		return slices.DeleteFunc(entries, func(entry string) bool { return entry == statementsOnly })
	})
}

// ToCompare returns context values in which All and None have the form of release 0.6's All. A shared module compares the values when a
// key returns, and the first use of the key may be from that release.
func ToCompare(values string) string {
	hasNone := strings.HasSuffix(values, "=") || strings.Contains(values, "=&")
	if !hasNone && !WidensStatements(values) {
		return values
	}
	return editEntries(values, func(entries []string) []string {
		if entries[0] == noTenant || entries[0] == allTenants {
			return []string{allTenants}
		}
		return entries
	})
}

// editEntries replaces the entries of each name in encoded context values.
func editEntries(values string, edit func(entries []string) []string) string {
	all, _ := url.ParseQuery(values) // package contract has written it
	for name, entries := range all {
		all[name] = edit(entries)
	}
	return all.Encode()
}
