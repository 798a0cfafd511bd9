// Package sqldriver is the database/sql driver behind moduledb.SQL. It is machinery of package moduledb: module authors see only the
// sql.DB.
//
// It is the top layer of storage's three drivers, and opens no database connection itself. It passes each statement to the module's
// readers or writer. It calls their drivers directly (database.go), so that a statement passes database/sql only once. Those are
// package pgdriver on PostgreSQL (postgres.go), and SQLite's own driver behind package sqliteconn (sqlite.go).
//
// A [Handle] connects one [Store] to database/sql (handle.go, conn.go), and routes statements as follows:
//   - A statement whose context belongs to a write function runs in that function's transaction, a [StoreTx] (storetx.go). BeginTx
//     sets a savepoint there.
//   - Any other statement becomes one read or one write of the store. Its keywords decide which (statement.go).
//   - Outside of a write function, BeginTx starts a transaction that stays open until Commit or Rollback (toplevel.go). On PostgreSQL, its
//     first statement is repeated after a conflict (conflict.go).
//   - On PostgreSQL, the statements of a sql.Conn take the same routes, but all reach one server session (session.go).
//
// A query reads its result into memory, or streams it if it is large (rows.go). docs/reference/transactions.md has the rules for results,
// savepoints and conflicts.
//
// The cost of this layer is that results are copied once more.
package sqldriver
