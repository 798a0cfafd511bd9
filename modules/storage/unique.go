package storage

import (
	"errors"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"modernc.org/sqlite"
)

// UniqueKey names the primary key or unique index that err has violated, in the same form on both engines. It returns the table and the
// columns in lower case, as in "users(email)" or "follows(follower, followed)". For an index on an expression it returns the name of the
// index. It returns "" if IsUnique(err) is false.
func UniqueKey(err error) string {
	if !IsUnique(err) {
		return ""
	}
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		if found := serverKey.FindStringSubmatch(e.Detail); found != nil {
			return strings.ToLower(e.TableName + "(" + strings.ReplaceAll(found[1], `"`, "") + ")")
		}
		return strings.ToLower(e.ConstraintName)
	}
	e, _ := errors.AsType[*sqlite.Error](err)
	found := fileKey.FindStringSubmatch(strings.ToLower(e.Error()))
	switch {
	case found == nil:
		return e.Error()
	case found[1] != "":
		return found[1]
	}
	table, columns := found[2], found[3]
	return table + "(" + strings.ReplaceAll(columns, ", "+table+".", ", ") + ")"
}

var (
	// serverKey finds the columns in `Key (a, "order")=(1, 2) already exists.`, in any language of the server.
	serverKey = regexp.MustCompile(`^[^(]*\(((?:[\pL\d_$]+|"[^"]+")(?:, (?:[\pL\d_$]+|"[^"]+"))*)\)=\(`)
	// fileKey finds the index, or the table and the columns, in `unique constraint failed: t.a, t.b (2067)`.
	fileKey = regexp.MustCompile(`unique constraint failed: (?:index '(.+)'|([^.]+)\.(.+)) \(\d+\)`)
)
