// Package pgdriver is a database/sql driver for PostgreSQL on top of pgx's connections. It does three things that pgx's own does not:
//
//   - What database/sql takes for a connection is a Session, which borrows a real one from a Pool for one transaction. So all modules of
//     a node share a few connections, each with its own schema.
//   - Nothing depends on the state of a server's session when a pooler such as PgBouncer is in between.
//   - Statements travel together: BEGIN and the settings with the first one, and in a transaction that guesses, all that return no rows.
package pgdriver
