// Package postgres connects package moduledb to a PostgreSQL server.
//
//   - [Parse] turns a connection string into a [Config] as libpq does (address.go, parameters.go, hosts.go, tls.go).
//   - [Config.Open] opens a pool of sessions on the driver in internal/pgdriver (open.go, session.go).
//   - [KindOf] and its relatives classify the server's errors (errors.go).
//   - [Prepare] creates the role, the database and the schemas of a program (prepare.go).
//
// Each module has its own schema, which comes first in the search path of the module's sessions. A module's SQL therefore names its
// tables in the same way as on SQLite.
//
// docs/reference/postgres-connections.md lists the differences from libpq.
package postgres
