// Package tenanttables has the rules for the tables of a module with tenants that are the same on both engines. A policy declares a
// table's tenant column (condition.go). Each engine reads the other facts from its own catalog. A gap is a sentence that says why the start is refused, and what to do.
package tenanttables

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"holon/transport/runtime/tenancy"
)

// UndeclaredGap returns the gap of a table that neither has a tenant's column nor is shared.
func UndeclaredGap(name tenancy.Name, table string) string {
	return fmt.Sprintf("nothing says whose rows the table %[1]s has: add ALTER TABLE %[1]s ENABLE ROW LEVEL SECURITY and "+
		"CREATE POLICY own_rows ON %[1]s USING (COLUMN = current_setting('%[2]s')) to a migration, or declare modules.SharedTables(%[1]q)",
		table, SettingOf(name))
}

// ForeignKey is a key of Table that refers to Parent. A table that all tenants share has no tenant's column.
type ForeignKey struct {
	Table, Parent                    string
	Columns, ParentColumns           []string
	TenantColumn, ParentTenantColumn string
}

// Gap returns "" unless the key could join the rows of two tenants. A key ignores policies, both as it checks a row and as it cascades.
func (k ForeignKey) Gap() string {
	at := slices.Index(k.ParentColumns, k.ParentTenantColumn)
	if k.ParentTenantColumn == "" || at >= 0 && (k.TenantColumn == "" || k.Columns[at] == k.TenantColumn) {
		return ""
	}
	own := cmp.Or(k.TenantColumn, k.ParentTenantColumn)
	columns, parentColumns := slices.Clone(k.Columns), slices.Clone(k.ParentColumns)
	if at >= 0 {
		columns[at] = own
	} else {
		columns = slices.Insert(columns, 0, own)
		parentColumns = slices.Insert(parentColumns, 0, k.ParentTenantColumn)
	}
	return fmt.Sprintf("the foreign key (%s) of the table %s can refer to another tenant's row: replace it with FOREIGN KEY (%s) REFERENCES %s (%s)",
		strings.Join(k.Columns, ", "), k.Table, strings.Join(columns, ", "), k.Parent, strings.Join(parentColumns, ", "))
}
