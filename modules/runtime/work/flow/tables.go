package flow

import "holon/modules/runtime/db/owntables"

// Tables declares the tables of flows.
func Tables() owntables.Component {
	return owntables.Component{Migrations: "holon_flows", Tables: []owntables.Table{
		{Name: "holon_flow_runs", Engines: owntables.Both, Copy: owntables.CopyRowsIfUsed, Erase: runsErasure},
		{Name: "holon_flow_runs_pages", Engines: owntables.Both, Copy: owntables.CopyRowsIfUsed, Erase: owntables.ErasedWithParent},
		{Name: "holon_flow_origin", Engines: owntables.Both, Copy: owntables.CopyRowsIfUsed, Erase: owntables.HoldsNoTenant},
		{Name: "holon_flow_marker", Engines: owntables.Both, Copy: owntables.LeaveRows, Erase: owntables.HoldsNoTenant},
	}}
}

var runsErasure = &owntables.Erasure{
	PrimaryKey: []string{"key", "flow"}, Columns: []string{"key"}, IsOf: owntables.IsOfFirstColumn,
	Statements: []owntables.Statement{owntables.DeleteFrom("holon_flow_runs")},
}
