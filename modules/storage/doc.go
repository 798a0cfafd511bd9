// Package storage gives a module its own database: an SQLite file, or a schema on a PostgreSQL server. Begin with [SQL], which returns a
// *sql.DB, and [Transact]; or use [Bind] for prepared queries, such as sqlc's. docs/data.md shows how to use them.
//
// holon leaves data on several nodes to PostgreSQL, and has no replication of its own. PostgreSQL has solved the hard problems, and teams
// know how to run it. The cost is one more server to operate, which a single node never needs, and a network round trip to the data.
//
// A commit is durable, only one process opens an SQLite file, and a full disk causes an error but never a loss. The package does not
// interpret the stored data, and builds no queries.
//
// # Names for module authors
//
// Module authors need only these names. All other names are holon's machinery.
//   - [DB] is the module's database. [DB.Shared] means "on PostgreSQL", where several nodes can share the module's data.
//   - [SQL] returns the database as a *sql.DB, also for GORM and sqlx.
//   - [Transact] runs a function in a transaction, and [InTx] publishes events in a transaction from BeginTx.
//   - [TransactAt] takes an isolation level. [ExecOne] changes exactly one row, and saves round trips on PostgreSQL.
//   - [AfterCommit] runs a function after the commit.
//   - [UniqueKey] and [IsUnique] recognize a violated unique key.
//   - [Bind], [DBTX] and [Queries] provide prepared queries instead of a *sql.DB. [Queries.Read] runs them read-only, [Queries.Write] in a
//     new transaction, and [Queries.Within] in the context's transaction.
//   - [As] and [Rows] put a module's own store interface over prepared queries.
//   - [Queries.MayRepeat] makes writes cheaper on SQLite.
//   - [NewTally] and [Tally] collect changes, and write them once at the end of a transaction.
//
// # Rules for write functions
//
// Each write function has its own outcome, even if it shares a transaction: one that fails or panics is rolled back alone. A write that
// has returned nil is on disk, and visible to every read that starts afterwards.
//
// On SQLite a write function runs on a goroutine of this package, and blocks all other writes of its module. It must wait for nothing but
// its own statements, must not keep the queries that it was given, and must close the rows that it opens. A deferred foreign key or a
// ROLLBACK clause can fail a whole transaction. So in a module that uses either, each write has its own transaction and its own sync.
//
// # Migrations
//
// Migrations are goose's SQL files, in UTF-8 or in UTF-16 with a byte order mark. CRLF line ends work too. A node warns of each SQL file
// that it does not run because of the file's name or folder.
//
// If the migrations have a subfolder "postgres", PostgreSQL gets only the files in that subfolder, and a node warns of each number that the
// subfolder lacks. A pending migration with a lower number than an applied one normally stops the start. With that subfolder the migration
// runs late and logs a warning, unless SQLite would run it with foreign keys off.
//
// Each migration, and then the module, begins with holon's settings. So a PRAGMA, a SET or a temporary table lasts until the end of its
// file. Behind a pooler, a SET ends with its transaction, which in a NO TRANSACTION file is a single statement.
//
// On PostgreSQL, other nodes keep running during a migration:
//   - A migration waits at most 0.5 s for a lock, and then tries again later. The log names the transactions that block it. Once the
//     migration has locked a table, it keeps the lock until it ends.
//   - A NO TRANSACTION migration begins when the transactions that use the schema have ended, and then waits for locks without a limit. If
//     an interrupted CREATE INDEX CONCURRENTLY has left an invalid index, the migration builds the index again.
//   - A migration that is marked "+holon breaks older releases" waits until no node without that migration has a lease on the schema. The
//     log names the nodes to stop. Afterwards an older node exits with 65 at its start. An older node that was cut off from the server
//     responds to writes with 503.
//
// On PostgreSQL, names are looked up in the module's schema first, and then in the server's search_path. If a name after IF EXISTS would
// match an object of another schema, the migration sees only the module's schema. So DROP TABLE IF EXISTS users cannot drop another
// application's table. At each start, a node warns of tables that its migrations have created outside the module's schema.
//
// # Foreign keys in migrations
//
// ON DELETE and ON UPDATE act during a migration on both engines. The exception is an SQLite migration that contains DROP TABLE, REPLACE,
// PRAGMA legacy_alter_table or PRAGMA foreign_keys = OFF. Such a migration runs with foreign keys off, so that rebuilding a table keeps the
// rows that refer to it. So delete a table's rows or change their primary keys in one file, and rebuild the table in another file. To
// delete referenced rows and insert them again without any action, put PRAGMA foreign_keys = OFF into the file.
//
// A migration that would leave rows that refer to nothing is rolled back, so the previous release still starts. On SQLite, later migrations
// of the same start may repair those rows, and then commit together with that migration.
//
// To be able to roll back, SQLite runs even a NO TRANSACTION file in a transaction. The exception is a file with VACUUM, ATTACH, or a
// PRAGMA that may need to run outside a transaction. If such a file leaves rows that refer to nothing, no release starts, and the error
// contains SQL that repairs the rows.
//
// # Structure
//
// A store is one module's database, with an id that it keeps for life. A [DB] opens a store for one run of its module (db.go). The DB holds
// everything that is the same on both databases: the bound queries (queries.go), the migrations (migrationSet), the store's identity
// (storeIDTracker) and the metrics. It leaves the rest to an engine (engine.go).
//
// The kernel calls [New], [DB.Claim], [DB.Validate], [DB.Open], [DB.RecordHome] and [DB.Close], in that order. Close releases the lock or
// the lease and unregisters the metrics, so the module's next run can open a new DB at once, in the same process. The cost is that the
// module's storage counters start at 0 with each run. On PostgreSQL, Close also replaces the connections of the node's pool, because any of
// them may still show the module's name. Other modules reconnect, and none of their transactions fails.
//
// sqliteEngine is in the files sqlite_*.go. At Open, sqliteFileSetup checks or creates the sqliteFile, and sqliteMigrator migrates it. Then
// sqliteWriter runs all writes, and a pool of connections serves the reads. Between its transactions the writer runs the checkpointer, the
// freeSpaceWatcher and the vacuumer, which keep the files small.
//
// postgresEngine is in the files postgres_*.go. At Open, postgresSchemaSetup checks or creates the postgresSchema, and postgresMigrator migrates it
// under the migrationLock. The node then holds a schemaLease for as long as it may write. postgresWriter runs the writes.
//
// Tools that need no DB are in the folder internal: disk (locks, syncs and free space), sqlitefile (connections and checks) and wal (the
// pages that commits write).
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
//     savepoint. If all writes of the batch may repeat, the writer skips the savepoints, and if one fails, runs the others again with savepoints.
//  4. sqliteWriter.finishTransaction commits with one sync, calls the [AfterCommit] functions, and wakes each caller.
//
// On PostgreSQL the function runs on the caller's goroutine:
//
//  1. postgresWriter.write runs the next steps under the conflictRetrier, which repeats them after a conflict with another transaction.
//  2. postgresWriter.runAndCommit checks the lease, and begins a transaction on a free writeSession. runWriteFunction runs the function,
//     and flushes its tallies.
//  3. The driver sends each statement at once, except those of [ExecOne] and holon's own writes. If it has sent none, groupCommitter sends
//     the statements of many writes in one transaction. Any other write goes to postgresWriter.finishTransaction. So does a write that
//     fails, waits or is slow in its group; its function does not run again for that.
//  4. In both cases postgresWriter.commit checks the lease again and commits. If the response is lost, resolveUnconfirmedCommit finds out
//     whether the commit took effect.
//
// A batch of event handlers is one write, whose parts can fail separately (parts.go). If a handler could notice the others or leave
// something to them, the batch is rolled back before the next handler begins. For the next 30 s, each handler has its own transaction.
//
// On PostgreSQL, the driver holds back the statements of each handler that only writes. It sends the statements after one savepoint, and
// sends them again without a part whose data the server rejects. So such a failure makes no other handler run again. A handler that has
// read or has used a Tally cannot be left out, so its failure fails the batch.
//
// The rejected handler runs again, and then gets the error. After a conflict or a timeout, all handlers of the batch run again, and for the
// next 1 to 30 s each statement is sent at once. A query or a call of RowsAffected in a handler waits for the server, and gets the true
// result. Such handlers, and slow statements, run in eight small transactions at once, unless most of those transactions change the same
// rows.
//
// # Durability and disk space on SQLite
//
// The database runs in WAL mode with synchronous=FULL. Writes are still fast, because a batch of writes shares one sync.
//
// SQLite starts its journal (the write-ahead log) from the beginning only at a moment without reads. If the journal has grown beyond 16
// MiB, the writer waits briefly for the older reads, and restarts the journal. It waits 400 ms at most, so the journal can still grow if
// longer reads always overlap. The writer returns free pages to the disk in steps of 5 ms.
//
// A full disk fails the health check, which makes the node not ready, because the node cannot do its work. The node still serves reads. The
// cost is that a load balancer that polls /readyz sends no reads either. The setting data.min_free refuses writes with 507 long before
// that, while the node is still ready.
//
// # Isolation and concurrency on PostgreSQL
//
// A module's transactions are SERIALIZABLE unless it requests another level, because code that was tested on SQLite relies on a single
// order of all writes. At a weaker level, a customer could place an order while another transaction deletes that customer. The cost is
// that a write function may run more than once. holon's bookkeeping ignores the module's level: [Freeing] and the reads of
// [BindReadCommitted] use READ COMMITTED, and the rest is SERIALIZABLE.
//
// Even a read of one statement is a READ ONLY transaction at the module's level. Otherwise the read could see a state that no order of the
// writes explains, and a SELECT could write. BEGIN and COMMIT travel in the statement's round trip, and cost about a tenth of the reads
// per second.
//
// A plain statement of a write function costs a round trip, because its caller may act on its count or its error. groupCommitter describes
// how up to 128 writes with ExecOne share a commit. The metric holon_storage_retries_total and `holon describe` count the functions that
// ran again.
//
// By default a module runs 16 write functions at once. A batch of event handlers and the relay's bookkeeping do not queue behind other
// writes. They also get connections first, until they hold half of the node's pool. So requests cannot starve the delivery of events.
//
// A node commits only while its lease on the schema is valid. A lease lasts 12 s from its last renewal. Migrations that break older
// releases, and `holon db copy`, wait until no lease is left. The server's list of sessions cannot replace the leases: with a shared pool
// or a pooler, that list does not show which nodes use a schema.
//
// # Commits on PostgreSQL
//
// A write stores its events with the commit, when it already holds its locks. An event gets its id then, so the ids for one event key
// ascend in the order of the commits.
//
// An event also proves a commit. If the response to COMMIT is lost, the commit may still be on its way. So the node first waits for the
// transaction's advisory lock, which the server releases when the transaction ends. The node then inserts the same event id again, and
// rolls back. A unique violation means that the transaction was committed. Without such a proof, the outcome stays unknown.
//
// Visible data is not always safe from a failover. PostgreSQL shows a commit that the synchronous standby lacks, once the wait for the
// standby is cancelled or the primary restarts. It reports a cancelled wait as success with a warning, which holon treats as an unknown
// outcome. So a write returns a result that rests on what it has read only after the standby has confirmed a later commit.
//
// PostgreSQL does not wait for the standby if a transaction has written nothing. A write that has changed no row therefore commits a shared
// row lock. After a function's error, and after a proof, that lock gets a transaction of its own on the same connection. The cost is that a
// refused write takes one more round trip. Refused writes, and writes that change nothing, also wait while the standby is down.
//
// # Files
//
// For a module m on SQLite, the data dir has m.db with its journal (m.db-wal and m.db-shm), m.store and m.lock. The process that has the
// module open holds the operating system's lock on m.lock. The folder tmp is for data that does not fit into memory. No other code in the
// process may open m.db while the module is open, because closing that file would release SQLite's own locks. Open rejects a file that is
// damaged or belongs to another module, and leaves it unchanged. It checks a file for damage if the last process did not close it.
//
// A node cannot know whether only the process died or the whole machine, so that check runs after every unclean stop, before anything
// writes. The cost is that such a start takes seconds for each gigabyte. sqliteFile.checkAfterCrash lists the damage that the check misses.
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
