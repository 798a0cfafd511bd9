// Package db is the code that sqlc generates from the order module's queries. Only package store uses it.
package db

//go:generate go run github.com/sqlc-dev/sqlc/cmd/sqlc@v1.31.1 generate -f ../sqlc.yaml
