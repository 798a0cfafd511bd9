// Package storage gives a module its own database: an SQLite file, or a schema on a PostgreSQL server. Begin with [SQL], which returns a
// *sql.DB, and [Transact]; or use [Bind] for prepared queries, such as sqlc's. docs/sql.md explains the column types, and docs/reference.md
// lists the names that an author needs. The other names are the kernel's.
//
// A commit is durable, only one process opens a file, and a full disk causes an error and never a loss. The package knows nothing of what
// is stored, and builds no queries.
//
// # Engines
//
// DB has what does not depend on where the data is: the bound queries, the parts, the store's identity, the metrics, and the steps
// from New to Close (life.go). It leaves the rest to its engine (engine.go), which is file for SQLite (file.go) or server for
// PostgreSQL (server*.go). The sections below describe the file; Server and Queries.Write say what differs on a server.
//
// A DB is opened once. After Close, a new DB may open the same data in the same process.
//
// # Writing
//
// All writes of a module pass through one goroutine. It takes all queued writes, runs them in one transaction and commits them with one
// sync. So they share the cost of the sync, and no write waits for others to arrive. Each function keeps its own outcome: one that fails or
// panics is rolled back alone. A write that returned nil is on disk, and visible to every read that starts afterwards.
//
// A write function blocks every other writer of its module. It must wait for nothing but its own statements, must not keep the queries that
// it was given, and must close the rows that it opens. It runs on a goroutine of this package. Do not declare constraints that are checked
// only at the commit (DEFERRABLE INITIALLY DEFERRED): they also fail the other writes of the transaction.
//
// # Files
//
// For a module m, the data dir has m.db with its journal m.db-wal and m.db-shm, m.store, and m.lock, which the operating system holds for
// the process that has the module open. The folder tmp is for data that does not fit into memory. No other code may open m.db while the
// module is open: closing that file would release the database's own locks for the whole process. A file that is damaged or belongs to
// another module is refused and left unchanged. A file that the last process did not close is checked for damage before it is used.
//
// The writer keeps the files small between its transactions. It restarts the journal when that has grown (journal.go), and returns space
// that has long been free to the disk (space.go).
//
// m.store is a JSON object with module, store_id and since. It records which store m.db is; its member server names the database server, if
// one has the data. If the store's file is missing, empty or another store's, Open fails and creates nothing, unless Params.NewStore asks
// for that. m.store is written after the file is on disk; after a crash between the two, the next Open writes it. If m.store cannot be
// read, the module does not open. It may be removed if m.db is the right file.
//
// The database itself makes copies, from a Cut. Package backup uses them to make and restore whole backups. A Follower reads the pages
// that have changed, for the continuous backup and for moves (follow.go, tail.go).
package storage
