package sqlitefile

import (
	"context"
	"database/sql"
	"errors"
	"regexp"
	"slices"
	"sort"
	"strings"

	"modernc.org/sqlite"
	codes "modernc.org/sqlite/lib"

	"holon/modules/runtime/db/sqlrows"
)

var syntaxErrorPattern = regexp.MustCompile(`syntax error|unrecognized token`)

// LinesBeforeSyntaxError returns how many lines of the last statement precede the syntax error that it has failed with. The statements have
// run in order on db. ok is false if failure is no syntax error of SQLite, or cannot be repeated.
//
// SQLite's driver does not report the position. So the function looks for the shortest beginning of the statement that has the same error.
// It runs the statements in memory, on an empty copy of db's schema, because SQLite's parser stops at an unknown table.
func LinesBeforeSyntaxError(ctx context.Context, db *sql.DB, statements []string, failure error) (count int, ok bool) {
	want, isSQLite := errors.AsType[*sqlite.Error](failure)
	if !isSQLite || !syntaxErrorPattern.MatchString(want.Error()) {
		return 0, false
	}
	var setup []string
	var definition string
	const selectSchema = `SELECT sql FROM sqlite_schema WHERE sql IS NOT NULL ORDER BY rowid`
	if sqlrows.ForEach(ctx, db, selectSchema, nil, []any{&definition}, func() { setup = append(setup, definition) }) != nil {
		return 0, false
	}
	last := len(statements) - 1
	lines := slices.Collect(strings.Lines(statements[last]))
	err := withMemoryDatabase(ctx, func(conn *sql.Conn) {
		for _, statement := range slices.Concat(setup, statements[:last], []string{"SAVEPOINT attempt"}) {
			_, _ = conn.ExecContext(ctx, statement) // it may need rows, or be in the schema already
		}
		count = sort.Search(len(lines), func(i int) bool {
			_, err := conn.ExecContext(ctx, "ROLLBACK TO attempt;"+strings.Join(lines[:i+1], ""))
			return err != nil && err.Error() == want.Error()
		})
	})
	return count, err == nil && count < len(lines)
}

// withMemoryDatabase calls use with a connection to a new database in memory. ATTACH and VACUUM INTO fail there, so no file can change.
func withMemoryDatabase(ctx context.Context, use func(*sql.Conn)) error {
	return WithPool("file::memory:", func(pool *sql.DB) error {
		conn, err := pool.Conn(ctx)
		if err != nil {
			return err
		}
		if _, err = sqlite.Limit(conn, codes.SQLITE_LIMIT_ATTACHED, 0); err == nil {
			use(conn)
		}
		return errors.Join(err, conn.Close())
	})
}
