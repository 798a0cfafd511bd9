// Package storage gives a module its own database: an SQLite file, or a schema on a PostgreSQL server. Begin with [SQL], which returns a
// *sql.DB, and [Transact]; or use [Bind] for prepared queries, such as sqlc's. docs/sql.md explains the column types, and docs/reference.md
// lists the names that a module author needs. All other names are holon's machinery.
//
// [DB.Shared] means "on PostgreSQL", where several nodes can share the module's data.
//
// A commit is durable, only one process opens an SQLite file, and a full disk causes an error but never a loss. The package does not
// interpret the stored data, and builds no queries.
//
// # Rules for write functions
//
// Each write function has its own outcome, even if it shares a transaction: one that fails or panics is rolled back alone. A write that
// has returned nil is on disk, and visible to every read that starts afterwards.
//
// On SQLite a write function runs on a goroutine of this package, and blocks all other writes of its module. It must wait for nothing but
// its own statements, must not keep the queries that it was given, and must close the rows that it opens. Do not declare constraints that
// are checked only at the commit (DEFERRABLE INITIALLY DEFERRED), because they also fail the other writes of the transaction.
//
// # Structure
//
// A store is one module's database, with an id that it keeps for life. A [DB] opens a store for one run of its module (db.go). The DB holds
// everything that is the same on both databases: the bound queries (queries.go), the migrations (migrationSet), the store's identity
// (storeIDTracker) and the metrics. It leaves the rest to an engine (engine.go).
//
// sqliteEngine is in the files sqlite_*.go. At Open, sqliteFileSetup checks or creates the sqliteFile, and sqliteMigrator migrates it. Then
// sqliteWriter runs all writes, and a pool of connections serves the reads. Between its transactions the writer runs the checkpointer, the
// freeSpaceWatcher and the vacuumer, which keep the files small.
//
// postgresEngine is in the files postgres_*.go. At Open, postgresSchemaSetup checks or creates the postgresSchema, and postgresMigrator migrates it
// under the migrationLock. The node then holds a schemaLease for as long as it may write. postgresWriter runs the writes.
//
// # The path of a write
//
// A module calls [Queries.Write], or [Rows.Update], which only converts the queries and calls Queries.Write. Write wraps its function in a
// writeRequest. DB.submit lets the writeThrottle delay it if subscribers are behind, counts it as in flight, so that Close waits for it,
// and passes it to the engine.
//
// Both engines run the function through writeRequest.runAndFlushTallies. If the function succeeds, that method flushes each [Tally] that
// the function has used. So a Tally's changes are written after the function and before the commit, in the same transaction.
//
// On SQLite:
//
//  1. sqliteEngine.submit rejects the write if the disk is full. Otherwise writeQueue.submit queues it, and the caller waits.
//  2. sqliteWriter.loop takes all queued writes as one batch. It never waits for more writes to arrive.
//  3. sqliteWriter.runBatch begins a transaction, and sqliteTransaction.runWrite runs each function and flushes its tallies inside a
//     savepoint. If all writes of the batch may repeat, the writer skips the savepoints, and runs the writes again with savepoints if one fails.
//  4. sqliteWriter.finishTransaction commits with one sync, calls the [AfterCommit] functions, and wakes each caller.
//
// On PostgreSQL the function runs on the caller's goroutine:
//
//  1. postgresWriter.write runs the next steps under the conflictRetrier, which repeats them after a conflict with another transaction.
//  2. postgresWriter.runAndCommit checks the lease. runWriteFunction then takes a free writeSession, runs the function in a SERIALIZABLE
//     transaction, and flushes its tallies.
//  3. If the function may repeat, the driver holds its statements back and speculates on their results. groupCommitter sends the held
//     statements of many writes in one transaction, and verifies the results. Any other function goes to postgresWriter.finishTransaction.
//     So does a function that may repeat, if it fails, uses [Freeing], has already sent statements, or has no statements held back.
//  4. In both cases postgresWriter.commit checks the lease again and commits. If the response is lost, resolveUnconfirmedCommit finds out
//     whether the commit took effect.
//
// A batch of event handlers is one write, whose parts can fail separately (postgres_parts.go).
//
// # Files
//
// For a module m on SQLite, the data dir has m.db with its journal (m.db-wal and m.db-shm), m.store and m.lock. The process that has the
// module open holds the operating system's lock on m.lock. The folder tmp is for data that does not fit into memory. No other code in the
// process may open m.db while the module is open, because closing that file would release SQLite's own locks. Open rejects a file that is
// damaged or belongs to another module, and leaves it unchanged. It checks a file for damage if the last process did not close it.
//
// m.store records which store the module uses, as a JSON object with module, store_id and since, and for PostgreSQL with server. If that
// store is missing, empty or replaced, Open fails and creates nothing, unless Params.NewStore is set. Open writes m.store after the database
// file is on disk; after a crash between the two, the next Open writes it. If m.store is unreadable, the module does not open. It is safe to
// remove m.store if m.db is the right file.
//
// # Copies
//
// [TakeCut] takes a [Snapshot] of several SQLite stores at one instant, from which package backup makes its copies. A [Follower] reads the
// pages that have changed, for the continuous backup and for moves. The functions in sqlite_offline.go work on files from outside a node.
package storage
