// Package schedule runs a module's work at calendar times, and records the runs in the module's database. Pass each [Schedule] to
// modules.Schedules.
//
// Each run happens on one node: the node that has the module's SQLite file, or one of the nodes that share its PostgreSQL schema. Runs
// of one schedule do not overlap, provided that they return when their context ends. The exception is a short overlap after a node was
// frozen and the others considered it dead. One run makes up for all times that passed while the module was stopped, or while the
// previous run was still working. An interrupted run starts again, so it must recognise the work that it has already done.
// [ForEachTenant] divides a run into a job for each tenant.
//
// docs/reference/schedules.md has the cron syntax, and the rules for daylight saving time and failing nodes.
package schedule
