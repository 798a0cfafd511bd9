package release

import "holon/modules/runtime/db/owntables"

// recordTable holds a database's record.
const recordTable = "holon_release"

// Tables declares the table of the record. A migration of the event log creates it, because every module's database has that component.
func Tables() owntables.Component {
	return owntables.Component{Tables: []owntables.Table{
		{Name: recordTable, Engines: owntables.Both, Copy: owntables.CopyRows, Erase: owntables.HoldsNoTenant},
	}}
}
