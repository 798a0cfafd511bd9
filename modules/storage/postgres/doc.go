// Package postgres is what package storage knows of a PostgreSQL server: how to connect to it, what its errors mean for a
// caller, and how a database is made ready for the modules of a program.
//
// Each module has a schema of its own, which comes first in its search path. So SQL names tables as it does in a file of the
// module's own.
package postgres
