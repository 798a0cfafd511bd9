// Package db is the code that sqlc makes of the queries of package links; `make generate` writes it anew.
package db
