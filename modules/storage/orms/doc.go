// Package orms tests storage.SQL with GORM and sqlx, on SQLite and on PostgreSQL. It is a Go module of its own, so that programs do not
// depend on either library. docs/sql.md shows the code of open_test.go.
package orms
