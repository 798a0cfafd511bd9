// Package sqldriver is the database/sql driver behind storage.SQL. It is machinery of package storage: module authors see only the
// sql.DB.
//
// It is the top layer of storage's three drivers, and opens no database connection itself. It passes each statement to the module's
// readers or writer. Those use package pgdriver on PostgreSQL (postgres.go). On SQLite they use SQLite's own driver through
// database/sql (database.go), and package portable may wrap that driver.
//
// A [Handle] connects one [Store] to database/sql (handle.go, conn.go), and routes statements as follows:
//   - A statement whose context belongs to a write function runs in that function's transaction, a [StoreTx] (storetx.go). BeginTx
//     sets a savepoint there.
//   - Any other statement becomes one read or one write of the store. Its keywords decide which (statement.go).
//   - Outside of a write function, BeginTx starts a transaction that stays open until Commit or Rollback (toplevel.go). On PostgreSQL, its
//     statements are replayed after a conflict (replay.go).
//
// A query reads its result into memory before it returns (rows.go), so open rows never block the writer. Only a large result from a
// reader is streamed.
//
// The cost of this layer is that results are copied once more.
//
// # Transactions
//
// A top-level BeginTx starts a write function that waits for Commit or Rollback. So the transaction can publish events and share a commit
// like any other write. The cost is that on SQLite it delays the results of the writes that share its commit.
//
// The driver sets all savepoints itself, even for a SAVEPOINT statement, because a rollback must also drop the events that wait for the
// commit.
//
// On PostgreSQL, BeginTx is SERIALIZABLE, because READ COMMITTED would lose updates that SQLite keeps. GORM puts each write into such a
// transaction, and the driver cannot run GORM's code again after a conflict. So the driver sends the statements again, and continues if
// their results are the same. The cost is that a transaction that has received a generated id or published an event can still fail as
// Unavailable (503). storage.Transact avoids that, because it runs its function again.
package sqldriver
