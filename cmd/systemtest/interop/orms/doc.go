// Package orms tests storage.SQL with GORM and sqlx, on SQLite and on PostgreSQL. docs/sql.md shows the code of open_test.go.
package orms
