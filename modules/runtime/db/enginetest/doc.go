// Package enginetest has only tests. They check, through package moduledb, what SQLite and PostgreSQL must do alike: writes, the module's
// *sql.DB, portable columns and restarts. Begin at write_test.go.
package enginetest
