package cmdutil

import (
	"slices"

	"github.com/spf13/cobra"

	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
)

// HideTenantFlags hides --tenant and --no-tenant in the help of a program without tenants. The flags still work, because the node may run
// another program.
func HideTenantFlags(c *cobra.Command, p program.Program) {
	for _, name := range []string{"tenant", "no-tenant"} {
		if f := c.Flags().Lookup(name); f != nil {
			f.Hidden = p.Tenant() == ""
		}
	}
}

// OfTenant returns the words that follow a key in a sentence, or "" for no tenant.
func OfTenant(tenant string) string { return TextIf(tenant != "", " of the tenant "+tenant) }

// TenantTable is a table that has the column TENANT only if a row has a tenant.
type TenantTable struct {
	head    []string
	column  int
	rows    [][]string
	tenants []string
}

// NewTenantTable returns a table whose column TENANT follows the heading after.
func NewTenantTable(after string, head ...string) *TenantTable {
	return &TenantTable{head: head, column: slices.Index(head, after) + 1}
}

// Row adds a row. tenant may be empty.
func (t *TenantTable) Row(tenant string, cells ...string) {
	t.rows = append(t.rows, cells)
	t.tenants = append(t.tenants, tenant)
}

// Table returns the table for printing.
func (t *TenantTable) Table() *terminal.Table {
	hasColumn := slices.ContainsFunc(t.tenants, func(tenant string) bool { return tenant != "" })
	table := terminal.NewTable()
	add := func(tenant string, cells []string) {
		if hasColumn {
			cells = slices.Insert(slices.Clone(cells), t.column, tenant)
		}
		table.Row(cells...)
	}
	add("TENANT", t.head)
	for i, cells := range t.rows {
		add(OrDash(t.tenants[i]), cells)
	}
	return table
}
