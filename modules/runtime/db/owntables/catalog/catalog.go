// Package catalog lists the components of holon that keep tables in a module's database. It is the only such list. It says nothing about a
// table itself: each component does that, with the types of package owntables.
package catalog

import (
	"slices"

	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/erasure/records"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/runtime/work/flow"
	"holon/modules/runtime/work/replies"
	"holon/modules/runtime/work/scheduler"
)

// Components returns all components, including those that a module may not use.
func Components() []owntables.Component {
	return append(eventlog.Tables(), owntables.Store, release.Tables(), scheduler.Tables(), replies.Tables(), flow.Tables(), records.Tables())
}

// ReservedNames returns, in order, the names that a module's table must not have. All names that begin with [owntables.Prefix] are reserved
// too, and are left out.
func ReservedNames() (names []string) {
	for _, c := range Components() {
		names = append(names, c.Names()...)
	}
	slices.Sort(names)
	return slices.DeleteFunc(names, owntables.HasPrefix)
}

// IsReserved reports whether holon has, or may get, a table with the given name.
func IsReserved(name string) bool {
	return owntables.HasPrefix(name) || slices.Contains(ReservedNames(), name)
}
