package records

import "holon/modules/runtime/db/owntables"

// Tables declares the table of erasures for the rest of holon. Only a program with tenants has it.
func Tables() owntables.Component {
	return owntables.Component{Migrations: "holon_erasure", Tables: []owntables.Table{
		// A row has the ID of its tenant, and stays for good.
		{Name: "holon_erasures", Engines: owntables.Both, Copy: owntables.CopyRowsIfUsed, Erase: owntables.HoldsNoTenant},
	}}
}
