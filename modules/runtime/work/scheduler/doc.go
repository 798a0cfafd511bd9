// Package scheduler runs a module's schedules, and records their runs in the module's database. Package schedule has what authors
// declare, and the guarantees.
//
// A [Scheduler] runs the schedules of one module (scheduler.go). On PostgreSQL, it first needs a claim to each schedule (claim.go).
// retry.go says what follows a failure. cron.go parses cron expressions, and times.go applies them to a time zone. A schedule of
// schedule.ForEachTenant only publishes an event for each tenant, whose job does the work (tenants.go).
package scheduler
