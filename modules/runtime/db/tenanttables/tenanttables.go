// Package tenanttables has the rules for the tables of a module with tenants that are the same on both engines. A policy declares a table's
// tenant column (condition.go). keys.go judges foreign keys. Each engine reads the facts from its own catalog. A gap is a sentence that
// says why the start is refused, and what to do.
package tenanttables

import (
	"fmt"

	"holon/transport/runtime/tenancy"
)

// Declarations say whose rows each table of an open database has.
type Declarations struct {
	Tables []Table
	// Schemas are the module's own and the one that it has adopted, and Role is that of the tenants. SQLite has neither.
	Schemas []string
	Role    string
}

// Table is what the module and the policies declare about one table.
type Table struct {
	// ID is the table's OID on PostgreSQL.
	ID   int64
	Name string
	// OwnerColumns has the columns, in lower case, that say to which tenant a row belongs. A tenants' table should have one.
	OwnerColumns []string
	// Cast is the type to which a policy on SQLite casts the tenant, or empty.
	Cast string
	// IsShared is true if the table needs no such column.
	IsShared bool
	// OwnerGap is set instead of OwnerColumns and IsShared if the declarations leave in doubt whose rows the table has.
	OwnerGap string
}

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

// SharedAndOwnedGap returns the gap of a table that is declared as shared, and whose policy names a tenant's column.
func SharedAndOwnedGap(table string) string {
	return fmt.Sprintf("modules.SharedTables names the table %s, but a policy gives its rows to tenants: remove one of the two", table)
}

// UnclearPolicyGap returns the gap of a table whose policies may have a tenant column that holon cannot find.
func UnclearPolicyGap(name tenancy.Name, table string) string {
	return fmt.Sprintf("the policies of the table %[1]s do not show which column names a row's owner: compare that column with "+
		"current_setting('%[2]s') itself in each policy for writes, and move other conditions into a policy FOR SELECT, or add "+
		"CREATE POLICY own_tenant ON %[1]s AS RESTRICTIVE USING (COLUMN = current_setting('%[2]s')), or declare modules.SharedTables(%[1]q)",
		table, SettingOf(name))
}
