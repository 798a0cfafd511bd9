package scheduler

import "holon/modules/runtime/db/owntables"

// Tables declares the scheduler's tables for the rest of holon. Module authors do not need it.
func Tables() owntables.Component {
	return owntables.Component{Migrations: "schedule", Tables: []owntables.Table{
		{Name: "schedules", Engines: owntables.Both, Copy: owntables.CopyRows, ErrorColumn: "outcome", Erase: owntables.HoldsNoTenant},
		// The leases of the nodes that run the schedules.
		{Name: "schedule_keepers", Engines: owntables.Postgres, Copy: owntables.LeaveRows, Erase: owntables.HoldsNoTenant},
	}}
}
