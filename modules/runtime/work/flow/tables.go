package flow

import "holon/modules/runtime/db/owntables"

// Tables declares the tables of flows.
func Tables() owntables.Component {
	return owntables.Component{Migrations: "holon_flows", Tables: []owntables.Table{
		{Name: "holon_flow_runs", Engines: owntables.Both, Copy: owntables.CopyRowsIfUsed},
		{Name: "holon_flow_runs_pages", Engines: owntables.Both, Copy: owntables.CopyRowsIfUsed},
		{Name: "holon_flow_origin", Engines: owntables.Both, Copy: owntables.CopyRowsIfUsed},
		{Name: "holon_flow_marker", Engines: owntables.Both, Copy: owntables.LeaveRows},
	}}
}
