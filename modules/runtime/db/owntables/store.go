package owntables

// Store declares the tables that every database has. Their SQL is in the packages of modules/runtime/db, and in migrate. Those of the
// two engines do not import each other, so the declaration is here.
var Store = Component{Tables: []Table{
	// The module's name and the database's ID. A copy sets them itself, in its last step.
	{Name: "holon_store", Engines: Both, Copy: LeaveRows, Erase: HoldsNoTenant},
	// Which releases may write to the database.
	{Name: "holon_needs", Engines: Both, Copy: LeaveRows, Erase: HoldsNoTenant},
	// The module's applied migrations, and the hashes of all applied migrations. The target of a copy runs the migrations itself.
	{Name: "goose_db_version", Engines: Both, Copy: LeaveRows, Erase: HoldsNoTenant},
	{Name: "holon_migrations", Engines: Both, Copy: LeaveRows, Erase: HoldsNoTenant},
	// The tokens that tell copies of one file apart.
	{Name: "holon_marks", Engines: SQLite, Copy: LeaveRows, Erase: HoldsNoTenant},
	// The programs that use a schema, the leases of their nodes, and the lock of the node that migrates.
	{Name: "holon_programs", Engines: Postgres, Copy: LeaveRows, Erase: HoldsNoTenant},
	{Name: "holon_nodes", Engines: Postgres, Copy: LeaveRows, Erase: HoldsNoTenant},
	{Name: "goose_lock", Engines: Postgres, Copy: LeaveRows, Erase: HoldsNoTenant},
	// This table exists only inside the transaction in which db copy tries the migrations. It keeps that transaction from committing.
	{Name: "holon_rehearsal", Engines: Postgres, Copy: LeaveRows, Erase: HoldsNoTenant},
}}

// StoreRow is a table for a FROM clause that has exactly one row. On PostgreSQL, the tableoid of that row identifies the module's schema.
const StoreRow = `{holon_store}`

// LeaseMark is a part of a node's ID in the table holon_nodes. Release 0.5 of holon and earlier ones lack it, and are refused for that.
const LeaseMark = "+2+"
