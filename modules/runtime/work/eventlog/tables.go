package eventlog

import (
	"holon/modules/runtime/db/owntables"
	"holon/transport/runtime/delivery/model"
)

// Tables declares the tables of the event log for the rest of holon. The second component has the table of [Arrivals]. Module
// authors do not need it.
func Tables() []owntables.Component { return []owntables.Component{logTables, inletTables} }

// StagedTable is the table into which events.PublishIn inserts.
const StagedTable = "holon_staged"

var logTables = owntables.Component{Migrations: "eventlog", Tables: []owntables.Table{
	{
		Name: "deliveries", Engines: owntables.Both, Copy: owntables.CopyRows, Erase: deliveriesErasure,
		ErrorColumn: "reason",
		KeyColumns:  []string{"key"},
		Sequence:    &owntables.Sequence{Name: "delivery_ids", Column: "id"},
		// The shard divides the deliveries among the nodes.
		Derived: &owntables.DerivedColumn{Name: "shard", From: "key", Compute: func(key string) any { return model.ShardOf(key) }},
	},
	// An erasure follows the order of this list, and needs the events to find the deliveries.
	{Name: "events", Engines: owntables.Both, Copy: owntables.CopyRows, KeyColumns: []string{"key"}, Erase: eventsErasure},
	{Name: "forgotten", Engines: owntables.Both, Copy: owntables.CopyRows, Erase: owntables.HoldsNoTenant},
	{Name: "dropped", Engines: owntables.Both, Copy: owntables.CopyRows, Erase: owntables.ErasedWithParent},
	{Name: "timers", Engines: owntables.Both, Copy: owntables.CopyRows, KeyColumns: []string{"key"}, Erase: timersErasure},
	{Name: "inbox", Engines: owntables.Both, Copy: owntables.CopyRows, KeyColumns: []string{"key"}, Erase: inboxErasure},
	{Name: "listening", Engines: owntables.Both, Copy: owntables.CopyRows, Erase: owntables.HoldsNoTenant},
	{Name: "caught_up", Engines: owntables.Both, Copy: owntables.CopyRows, Erase: owntables.HoldsNoTenant},
	{Name: "resumed", Engines: owntables.Both, Copy: owntables.CopyRows, Erase: owntables.HoldsNoTenant},
	{Name: StagedTable, Engines: owntables.Postgres, Copy: owntables.MustBeEmpty, Holds: "staged events", Erase: stagedErasure},
	// The index of the events' keys, which a node builds again.
	{Name: "holon_event_keys", Engines: owntables.SQLite, Copy: owntables.LeaveRows, Erase: owntables.ErasedWithParent},
	{Name: "holon_event_keys_end", Engines: owntables.SQLite, Copy: owntables.LeaveRows, Erase: owntables.HoldsNoTenant},
	// The claims of running jobs. No job runs during a copy.
	{Name: "holon_claims", Engines: owntables.Both, Copy: owntables.LeaveRows, Erase: claimsErasure},
	// The running relays, a counter that tells them to reload, and the events from which a comparison after a restore begins.
	{Name: "relays", Engines: owntables.Postgres, Copy: owntables.LeaveRows, Erase: owntables.HoldsNoTenant},
	{Name: "desk_changes", Engines: owntables.Postgres, Copy: owntables.LeaveRows, Erase: owntables.HoldsNoTenant},
	{Name: "holon_checkpoints", Engines: owntables.Postgres, Copy: owntables.LeaveRows, Erase: owntables.HoldsNoTenant},
}}

var inletTables = owntables.Component{Migrations: "holon_inlet", Tables: []owntables.Table{
	// The IDs of messages are their senders', so tenants share them.
	{Name: "holon_inlet_receipts", Engines: owntables.Both, Copy: owntables.CopyRowsIfUsed, Erase: owntables.HoldsNoTenant},
}}
