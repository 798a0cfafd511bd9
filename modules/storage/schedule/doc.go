// Package schedule runs a module's work at calendar times, and records the runs in the module's database. Module authors need only
// [Schedule], for modules.Schedules. The other names are holon's machinery.
//
// Each run happens on one node: the node that has the module's SQLite file, or one of the nodes that share its PostgreSQL schema. Runs
// of one schedule do not overlap, provided that they return when their context ends. The exception is a short overlap after a node was
// frozen and the others considered it dead. One run makes up for all times that passed while the module was stopped, or while the
// previous run was still working. An interrupted run starts again, so it must recognise the work that it has already done.
//
// On PostgreSQL, a run's context ends when its node has not reached the server for 7 seconds. Another node may start the run again 3
// seconds later, and only the result of that new run counts. A frozen node ends its run as soon as it wakes. A draining node keeps its
// schedules until it stops.
//
// # Cron syntax
//
// Schedule.Cron has five fields: minute, hour, day of the month, month and weekday. Each field is a *, a value, a range, or a list of
// these. Each item may have a step.
//
//	*/15           every fifteenth value
//	22-2           a range, which may wrap around
//	MON-SUN        names of weekdays or months, with three letters or more; Sunday is also 0 or 7
//	Monday,Friday  a list
//	L              as the day: the last day of the month
//	MON#1          as the weekday: the first Monday of the month
//	FRIL           as the weekday: the last Friday of the month
//
// If both the day and the weekday are restricted, a date needs to match only one of them. Instead of five fields, Cron can be @hourly,
// @daily, @weekly, @monthly or @yearly, or an interval such as "@every 10m" or "@every 1d".
//
// When the module starts, the log warns of a date that never comes ("0 0 30 2 *"), of a step that is longer than its field (*/90 as the
// minute), and of an interval that is not a whole number of seconds.
//
// # Daylight saving time and wrong clocks
//
// A schedule for certain hours still runs once on a day when the clocks change. If 02:00 jumps to 03:00, a schedule for 02:30 runs at
// 03:30. If an hour occurs twice, the schedule runs the first time. A schedule for every hour runs in each hour that really passes.
//
// Correcting a wrong clock repeats no run. After a forward jump of the clock, schedules ignore the new time for an hour.
//
// # The parts
//
// A [Scheduler] runs the schedules of one module (scheduler.go). On PostgreSQL, it first needs a claim to each schedule (claim.go).
// cron.go parses cron expressions, and times.go applies them to a time zone.
package schedule
