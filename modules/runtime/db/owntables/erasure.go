package owntables

import (
	"time"

	"holon/transport/runtime/tenancy"
)

// Erasure says what the erasure of a tenant does with a table. It has no default: it is [HoldsNoTenant], [ErasedWithParent], or has all
// its fields. Package tenantwork reads such a table once, in the order of its key, and runs the statements on the tenant's rows in batches.
type Erasure struct {
	// PrimaryKey lists the columns of the table's primary key, in their order. If there are several, all must be text.
	PrimaryKey []string
	// Columns are SQL expressions. IsOf gets their values as text, and reports whether the row is the tenant's.
	Columns []string
	IsOf    func(t Tenant, columns []string) bool
	// Statements run in one transaction. Each has [SelectedRows] once.
	Statements []Statement
}

// Statement is SQL for some engines.
type Statement struct {
	Engines Engines
	SQL     string
}

// SelectedRows stands for a condition on the primary key in the SQL of an [Erasure].
const SelectedRows = "(SELECTED ROWS)"

var (
	// HoldsNoTenant is for a table that has no key, payload or error text of a tenant.
	HoldsNoTenant = &Erasure{}
	// ErasedWithParent is for a table whose rows go with those of another, by that table's Erasure or by a foreign key.
	ErasedWithParent = &Erasure{}
)

// DeleteFrom returns the statement of an [Erasure] that deletes the selected rows of a table.
func DeleteFrom(table string) Statement {
	return Statement{Both, `DELETE FROM {` + table + `} WHERE ` + SelectedRows}
}

// Tenant is a tenant that is being erased from one module's database.
type Tenant struct {
	tenancy.Tenant
	// Name is empty if the module has no tenants. Its own work then belongs to none, whatever request has caused it.
	Name tenancy.Name
	// FirstUntil is when the module has declared tenants, if this tenant is that of modules.FirstTenant. Otherwise it is zero.
	FirstUntil time.Time
}

// OwnsKey reports whether a stored key is the tenant's.
func (t Tenant) OwnsKey(key string) bool {
	_, owner := tenancy.Split(key)
	return owner.ID == t.ID
}

// IsOfFirstColumn is an [Erasure.IsOf] for a table whose first column is a stored key.
func IsOfFirstColumn(t Tenant, columns []string) bool { return t.OwnsKey(columns[0]) }
