// Package tenanttables has the rules for the tables of a module with tenants that are the same on both engines. A policy declares a table's
// tenant column (condition.go). keys.go judges foreign keys. Each engine reads the facts from its own catalog. A gap is a sentence that
// says why the start is refused, and what to do.
package tenanttables

import (
	"fmt"

	"holon/transport/runtime/tenancy"
)

// UndeclaredGap returns the gap of a table that neither has a tenant's column nor is shared.
func UndeclaredGap(name tenancy.Name, table string) string {
	return fmt.Sprintf("nothing says whose rows the table %[1]s has: add ALTER TABLE %[1]s ENABLE ROW LEVEL SECURITY and "+
		"CREATE POLICY own_rows ON %[1]s USING (COLUMN = current_setting('%[2]s')) to a migration, or declare modules.SharedTables(%[1]q)",
		table, SettingOf(name))
}

// OverlapGap returns the gap of a table with several permissive policies, of which one shows a tenant rows that another would hide.
func OverlapGap(table string) string {
	return fmt.Sprintf("the table %s has permissive policies that differ, and a row needs to pass only one: keep that of the tenant's column, "+
		"and drop the others, such as USING (true)", table)
}
