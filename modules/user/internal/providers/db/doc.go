// Package db is the code that sqlc generates from the queries of package providers. Run `make generate` to update it.
package db
