// Package db is the code that sqlc makes of the module's queries. Only the store uses it.
package db
