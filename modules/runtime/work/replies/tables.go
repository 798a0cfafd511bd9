package replies

import "holon/modules/runtime/db/owntables"

// defaultTable is the table that the migrations create.
const defaultTable = "stored_replies"

// Tables declares the table of replies for the rest of holon.
func Tables() owntables.Component {
	return owntables.Component{Migrations: defaultTable, Tables: []owntables.Table{
		{
			Name: defaultTable, Engines: owntables.Both, Copy: owntables.CopyRows, Erase: tenantErasure,
			KeyColumns: []string{"subject", "key"},
		},
	}}
}
