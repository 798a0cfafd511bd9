// Package orms tests that GORM and sqlx work on storage.SQL, with SQLite and with PostgreSQL. It covers queries, transactions, and
// events that are published in those transactions. It also tests events.PublishIn on their own pools, and on those of lib/pq and pgx.
// Run `go test` in this folder; PostgreSQL must be installed. docs/data.md shows the code of open_test.go.
package orms
