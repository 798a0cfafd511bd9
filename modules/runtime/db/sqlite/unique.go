package sqlite

import (
	"errors"
	"regexp"
	"strings"

	"modernc.org/sqlite"
	codes "modernc.org/sqlite/lib"

	"holon/modules/runtime/db/sqlite/sqlitefile"
)

// keyPattern finds the index, or the table and the columns, in `unique constraint failed: t.a, t.b (2067)`.
var keyPattern = regexp.MustCompile(`unique constraint failed: (?:index '(.+)'|([^.]+)\.(.+)) \(\d+\)`)

// IsUnique reports whether err is SQLite's error for a violated primary key or unique index.
func IsUnique(err error) bool {
	switch sqlitefile.ExtendedResultCode(err) {
	case codes.SQLITE_CONSTRAINT_UNIQUE, codes.SQLITE_CONSTRAINT_PRIMARYKEY, codes.SQLITE_CONSTRAINT_ROWID:
		return true
	}
	return false
}

// UniqueKey names the key of a unique violation, as storage.UniqueKey describes. IsUnique(err) must be true.
func UniqueKey(err error) string {
	e, _ := errors.AsType[*sqlite.Error](err)
	found := keyPattern.FindStringSubmatch(strings.ToLower(e.Error()))
	switch {
	case found == nil:
		return e.Error()
	case found[1] != "":
		return found[1]
	}
	table, columns := found[2], found[3]
	return table + "(" + strings.ReplaceAll(columns, ", "+table+".", ", ") + ")"
}
