// Package db is the code that sqlc generates from the queries of package factors. Run `make generate` to update it.
package db
