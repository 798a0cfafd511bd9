// Package eventlog stores a module's events, their deliveries, its inbox and its timers in the module's own database, on SQLite or
// PostgreSQL. It implements the ports of transport/events, which does the delivering and decides on retries.
//
// # The parts
//
// [New] creates one type for each port, and [Log.Ports] returns them:
//
//   - eventStore (events.go) appends events, reads open deliveries and saves their outcomes. backlogCounter (backlog.go) counts its
//     backlog, and eventRetention (retention.go) deletes expired events.
//   - inbox (inbox.go) has the receipts of handled events.
//   - jobStore (jobs.go) has the claims of running jobs.
//   - timerStore (timers.go) has the events that are to be published later.
//   - stagingStore (staging.go) has the events that wait to enter the log on PostgreSQL.
//   - deliveryPoller (poller.go) has the leases of the relays on PostgreSQL, and reads the deliveries of their shards.
//     standbyConfirmer (standby.go) holds them back until a synchronous standby has them.
//   - adminStore (admin.go, filter.go) serves an operator's commands. laterEventFinder (overtaking.go) finds the events that
//     have overtaken a parked one.
//   - catchUpStore (catchup.go) creates the deliveries that a new subscriber has missed.
//   - reconcileStore (reconcile.go) compares and corrects a log and an inbox after a restore.
//
// The parts share a database (database.go), an eventIDGenerator (ids.go) and a deliveryWriter (deliveries.go). [Arrivals] and
// [Positions] serve a module's inlets. The functions in offline.go work on an SQLite file that no module has open, such as a backup.
// A [Cursor] finds the events of other nodes for watchers. [StoredWork] lets a deploy count and change the waiting work.
//
// # Deliveries and retention
//
// A finished delivery is deleted. Each event stores the names of its subscribers, so a subscriber without a delivery has received the
// event. The cost is that "holon events" shows that an event was delivered, but not when. A delivery that an operator has dropped is also
// listed as delivered, unless its subscriber is an outlet.
//
// Events expire in the order of the log. When an event is old enough to be deleted, all earlier events without a delivery are deleted too,
// even those that a wrong clock has dated in the future. The cost is that such an event stays until a later event expires. A receipt that
// is dated in the future stays until its own time has expired.
//
// The receipts of inlets have their own table with an index by time, because the ids of external messages are not ordered. Only a module
// with Inbound topics has this table.
//
// # Statements
//
// Each statement is declared once, in the file that uses it, with its text for each engine (see statements.go). It writes each table
// as {name}, and tables.go declares the tables. A list of ids is passed as one JSON parameter, so that one prepared statement serves
// lists of every length.
//
// Unlike the modules' stores, this package has no generated queries. Generated code cannot express its batches, filters and lists, and
// would allocate for each row on the path of every event. In return, only the tests check that a statement's columns match its scan
// function.
//
// # Large tables
//
// A statement must not read more as the history grows. TestNoStatementGrowsWithHistory runs each at two sizes, also while an old
// snapshot keeps PostgreSQL from removing deleted rows. The means are these:
//
//   - A floor marks where the live rows of a queue begin: of deliveries (floor.go), timers (timer_floor.go) and staged events
//     (staged_floor.go). It is kept in memory, and a scan of the whole table finds it again.
//   - A search that no index serves reads ranges of ids, one statement for each (scans.go).
//   - An index that an earlier release lacks is built in the background (indexes.go, keytable.go).
//
// # Order
//
// On SQLite, events and deliveries get their ids inside the write function that adds them. There is only one writer, so ids ascend in
// the order of commits, and the counters need no lock. A rollback leaves a gap in the ids. On PostgreSQL, delivery ids ascend in that
// order only within each key; the comment of deliveryPoller explains the consequences.
package eventlog
