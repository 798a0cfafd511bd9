// Package storage gives a module its own database: an SQLite file, or a schema on a PostgreSQL server. Declare the database with
// modules.Database, take a *sql.DB in a constructor, and write with [Transact] and [ExecOne]. docs/data.md shows how.
//
// A commit is durable, only one process opens an SQLite file, and a full disk causes an error but never a loss. The package does not
// interpret the stored data, and builds no queries.
//
//   - [Transact] runs a function in a transaction, and [InTx] publishes events in a transaction from BeginTx.
//   - [TransactAt] takes an isolation level.
//   - [ExecOne] changes exactly one row, and saves round trips on PostgreSQL. [OneRow] does so for sqlc.
//   - [Select] reads all rows of a query, and [Containing] makes the pattern of a search.
//   - [AfterCommit] runs a function after the commit.
//   - [UniqueKey] and [IsUnique] recognize a violated unique key.
//   - [DB] tells the engine, and [SQL] returns its *sql.DB.
//   - [NewTally] and [Tally] collect changes, and write them once at the end of a transaction.
//
// # Rules for write functions
//
// Each write function has its own outcome, even if it shares a commit: one that fails or panics is rolled back alone. A write that
// has returned nil is on disk, and visible to every read that starts afterwards.
//
// On SQLite a write function runs on a goroutine of this package, and blocks all other writes of its module. It must wait for nothing but
// its own statements, and must close the rows that it opens. Each write commits before the next begins, unless the module declares
// modules.SharedCommits. Several commits may share a sync, so a write function can read data that is not on disk yet. Its caller gets the
// result after the sync.
//
// The exact rules are in docs/reference/transactions.md, docs/reference/migrations.md and docs/reference/engines.md. The workings
// begin at modules/runtime/db/moduledb.
package storage
