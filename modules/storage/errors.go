package storage

import (
	"errors"

	"github.com/jackc/pgx/v5/pgconn"

	"holon/modules/runtime/db/pg"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/sqlite"
)

// IsUnique reports whether err is a violation of a primary key or a unique index.
func IsUnique(err error) bool {
	return postgres.IsUniqueViolation(err) || sqlite.IsUnique(err)
}

// UniqueKey names the primary key or unique index that err has violated, in the same form on both engines. It returns the table and the
// columns in lower case, as in "users(email)" or "follows(follower, followed)". For an index on an expression it returns the name of the
// index. It returns "" if IsUnique(err) is false.
func UniqueKey(err error) string {
	if !IsUnique(err) {
		return ""
	}
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return pg.UniqueKey(e)
	}
	return sqlite.UniqueKey(err)
}
