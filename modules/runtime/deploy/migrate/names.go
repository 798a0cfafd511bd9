package migrate

import (
	"fmt"
	"slices"
	"strings"

	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/portable"
)

// A name is taken if this database has a table of holon with it, on either engine. It is reserved if it is taken, or if a component would
// take it once the module uses that component. Only a taken name can make a migration fail.

// findTakenTableNames returns the taken names, except those with holon's prefix. It reads the migrations of the attached components,
// because a program may attach its own, which declare no tables.
func (s *Set) findTakenTableNames() []string {
	names := owntables.Store.Names()
	for _, p := range s.Parts {
		names = append(names, p.Table)
		names = append(names, portable.TablesAfterMigrations(p.Migrations, ".", postgresFolder)...)
	}
	slices.Sort(names)
	return slices.DeleteFunc(names, owntables.HasPrefix)
}

// reservedTableNames returns the reserved names, except those with holon's prefix.
func (s *Set) reservedTableNames() []string {
	names := slices.Concat(s.TakenTableNames(), s.ReservedTables)
	slices.Sort(names)
	return slices.Compact(names)
}

// reservedNameProblems returns a Problem for each of the module's tables with a reserved name.
func (s *Set) reservedNameProblems() (found []Problem) {
	reserved := s.reservedTableNames()
	remedy := "give yours another name than " + strings.Join(reserved, ", ") + " and " + owntables.Prefix + "…"
	for _, table := range s.ownTables() {
		var effect string
		switch {
		case slices.Contains(s.TakenTableNames(), table):
			effect = "holon keeps a table of its own with this name in the module's database"
		case slices.Contains(reserved, table):
			effect = "holon needs this name on PostgreSQL, or as soon as the module uses a further feature, and the module then cannot start"
		case owntables.HasPrefix(table):
			effect = "this prefix is for holon's own tables, so db copy refuses the table"
		default:
			continue
		}
		found = append(found, Problem{Table: table, Effect: effect, Remedy: remedy})
	}
	return found
}

// takenNameProblems returns a Problem for each of the module's tables with a taken name.
func (s *Set) takenNameProblems() []Problem {
	return slices.DeleteFunc(s.reservedNameProblems(), func(p Problem) bool { return !slices.Contains(s.TakenTableNames(), p.Table) })
}

// WarnAboutReservedNames logs the module's tables with reserved names. It rejects none, because the module may never need that name.
func (s *Set) WarnAboutReservedNames() {
	for _, p := range s.reservedNameProblems() {
		s.Log.Warn("a table has a name that holon uses", "table", p.Table, "effect", p.Effect, "hint", p.Remedy)
	}
}

// ExplainTableNameCollision improves a migration's "already exists" error: it names the module's tables with reserved names.
func (s *Set) ExplainTableNameCollision(err error) error {
	if err == nil || !strings.Contains(err.Error(), "already exists") {
		return err
	}
	for _, p := range s.reservedNameProblems() {
		err = fmt.Errorf("%w: %v", err, p)
	}
	return err
}
