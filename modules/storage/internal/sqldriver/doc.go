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
//   - On PostgreSQL, the statements of a sql.Conn take the same routes, but all reach one server session (session.go).
//
// A query reads its result into memory before it returns (rows.go). So open rows never block the writer, and a caller can run other
// statements while it loops over rows. Outside a transaction, a result of more than 1 MiB is streamed instead. A module streams at most
// four results at a time, and streams use at most half of a node's connections to PostgreSQL. Further results are read into memory
// completely. On PostgreSQL a transaction streams too, until its next statement, and a stream must end within database_timeout.
//
// The cost of this layer is that results are copied once more.
//
// # Transactions
//
// The transaction of a top-level BeginTx runs as a write function. So the transaction can publish events and share a commit like any
// other write. The cost is that on SQLite it delays the results of the writes that share its commit.
//
// The driver sets all savepoints itself, even for a SAVEPOINT statement, because a rollback must also drop the events that wait for the
// commit. SAVEPOINT, RELEASE and ROLLBACK TO work inside a transaction, but BEGIN, COMMIT and ROLLBACK as statements are errors.
//
// With the option ReadOnly, BeginTx uses a read connection, and keeps no writer waiting.
//
// If the caller neither commits nor rolls back, the driver rolls back when the context ends, after 10 s without a statement, or when the
// module stops. If the forgotten transaction is nested in another transaction, the outer transaction fails. Using a transaction's context
// after the transaction has ended is an error.
//
// On PostgreSQL, the default is SERIALIZABLE, because READ COMMITTED would lose updates that SQLite keeps. GORM puts each write into a
// transaction, and the driver cannot run GORM's code again after a conflict. So the driver sends the statements again, and continues if
// their results are the same. Otherwise the transaction fails as Unavailable (503), with the reason storage_busy. A conflict has that
// result in these cases:
//   - A row that the transaction has read has changed, or the transaction has received a generated id.
//   - The caller has used storage.InTx, or a statement has failed.
//   - An argument was an array.
//   - The statements and their results exceed 1 MiB.
//
// storage.Transact avoids these failures, because it runs its function again.
//
// # GORM and sqlx
//
// GORM's SQLite dialect needs no cgo on this driver. GORM's Transaction works, also nested. A Create with associations receives ids before
// its last statement, so it can fail after a conflict: 1 to 3 % did, with eight writers at full speed. Inside storage.Transact it runs
// again instead. Build the struct inside that function, because GORM writes the ids into the struct. GORM's option TranslateError would
// hide the database's error from storage.UniqueKey.
//
// The methods of sqlx that take no context never join a transaction of the module. Pass the field DB of a sqlx.DB to storage.Transact.
package sqldriver
