// Package sqldriver is the database/sql driver behind storage.SQL. Its connections hold nothing: each statement is passed on to the
// module's own readers or to its writer.
//
//   - A statement whose context belongs to a write function runs on that function's connection (run.go). Begin sets a savepoint there.
//   - Any other statement is one read or one write of the store (handle.go). Its words decide which (statement.go).
//   - Begin outside of a write function starts one, which waits for Commit or Rollback (held.go). On PostgreSQL its statements are
//     sent again after a conflict (replay.go).
//
// Results are read into memory before a query returns (rows.go), so open rows never hold the writer. Only a large result of a reader
// is streamed.
package sqldriver
