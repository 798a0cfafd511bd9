// Package pgdriver is holon's database/sql driver for PostgreSQL, built on pgx's connections. It is machinery of package moduledb, and
// module authors do not use it directly.
//
// Storage has three drivers, which are layers. Package sqldriver, on top, routes the statements of moduledb.SQL to a module's readers
// or writer. Those use this package on PostgreSQL. On SQLite they use SQLite's own driver, which package portable may wrap.
//
// This driver differs from pgx's own in three ways:
//   - A connection of database/sql is a [Session], which borrows a real connection from a [Pool] for one transaction. So all modules
//     of a node share a few connections, although each module has its own schema.
//   - Behind a pooler such as PgBouncer, nothing depends on the state that an earlier transaction has left on a server session.
//   - Statements are pipelined. BEGIN and the settings are sent with the first statement. A transaction also holds back the writes
//     whose callers allow it, and sends them together (transaction.go). A COMMIT can travel with a single statement, or with
//     the start of the next transaction. Concurrent executions of a quick query share a round trip (read_batch.go).
//
// pgx's driver ties a session to a connection and sends each statement by itself. So it can neither share a pool among schemas nor pipeline
// generated code. The cost is a driver to maintain, whose behavior the tests compare with pgx's.
//
// A session sends its settings only if the borrowed connection has different settings, or if there is a pooler. The driver detects a pooler
// by the process id from the login, which then differs from pg_backend_pid().
//
// A statement passes through the files in this order. sql.go adapts a Session to database/sql. The Session (session.go) finds the
// statement's types in a cache and encodes its arguments (statement.go), which gives a step. It adds the steps that its [SessionConfig] needs
// (session_config.go), and sends them all in one round trip (conn.go). rows.go decodes the result, and scan.go copies it to the
// caller. SQL that cannot be prepared takes the path in script.go instead.
//
// The Pool lends connections (pool.go). In the background it opens them, closes idle ones and detects a failed server
// (pool_monitor.go). Its dialer finds the host that accepts writes (dial.go). Its lockGuard stops a long transaction that is about to
// make others fail (lock_guard.go, tx_tracker.go).
//
// # Keeping callers apart
//
// The driver works out each statement's effects beyond its rows (effects.go). It reads them from the text, and asks the catalog about the
// tables and functions that the text names (catalog.go). When in doubt, it assumes an effect. The effects decide three things:
//   - After a statement that may change settings, holon's own statements get the module's role and search path back. If a change may
//     outlast the transaction, the session is cleaned at its end (session_state.go).
//   - A query joins a batch of reads only if it can run a second time unnoticed.
//   - A query that calls a volatile function which catches errors runs as a write. Other queries are first tried read-only.
//
// The catalog also says which statements need no table scan (planner.go).
//
// Package sqldriver borrows its read sessions from a [SessionPool] (session_pool.go), without database/sql.
//
// In a module with tenants, each round trip first sets the role and the tenant of its statements (tenant.go).
//
// A [Pin] keeps one server session for a caller's sql.Conn (pin.go). That session is cleaned only when the Pin is closed.
//
// # Connections
//
// The pool opens connections on demand, and closes a connection that has been idle for 10 s. If the server has no free connection, the pool
// works with the connections that it has. If a node's machine vanishes, the server ends the node's connections within 45 s, unless a pooler
// is between them.
//
// The pool treats a server as down if no statement has had a response for 2 s, and a new connection fails too. It also leaves a server that
// has become read-only.
//
// Behind a pooler, a session sets its schema, isolation level and timeouts in each transaction. It prepares only statements that repeat
// within one round trip, and closes them in that round trip.
package pgdriver
