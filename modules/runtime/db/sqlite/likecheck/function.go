package likecheck

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"reflect"
	"sync"
	"sync/atomic"
	"unsafe"

	"modernc.org/libc"
	sqlite3 "modernc.org/sqlite/lib"
)

// This file uses SQLite's C interface. The driver can only add a function to all connections of the process, which would include those in
// production and those of the program's own code.

var (
	// checkers holds the *Checker of each registered function by a number, because C memory cannot hold a Go pointer.
	checkers      sync.Map
	lastCheckerID atomic.Uintptr
)

// replaceLike makes a new connection of SQLite's driver use the function like. It does nothing if the program has replaced like() itself,
// or is built with a driver that keeps its handle elsewhere.
func replaceLike(ctx context.Context, conn driver.Conn, c *Checker) error {
	handle := reflect.Indirect(reflect.ValueOf(conn)).FieldByName("db")
	if handle.Kind() != reflect.Uintptr {
		return nil
	}
	if isReplaced, err := hasOwnLike(ctx, conn); err != nil || isReplaced {
		return err
	}
	tls := libc.NewTLS()
	defer tls.Close()
	for _, argumentCount := range []int32{2, 3} { // without and with ESCAPE
		id := lastCheckerID.Add(1)
		checkers.Store(id, c)
		code := withCString(tls, "like", func(name uintptr) int32 {
			const flags = sqlite3.SQLITE_UTF8 | sqlite3.SQLITE_DETERMINISTIC | sqlite3.SQLITE_INNOCUOUS
			return sqlite3.Xsqlite3_create_function_v2(tls, uintptr(handle.Uint()), name, argumentCount, flags, id, cFunction(like), 0, 0, cFunction(forgetChecker))
		})
		if code != sqlite3.SQLITE_OK {
			return fmt.Errorf("replace like(): SQLite's result code is %d", code)
		}
	}
	return nil
}

// hasOwnLike reports whether the program has registered a function like() with the driver.
func hasOwnLike(ctx context.Context, conn driver.Conn) (bool, error) {
	rows, err := conn.(driver.QueryerContext).QueryContext(ctx, `SELECT 1 FROM pragma_function_list WHERE name = 'like' AND NOT builtin`, nil)
	if err != nil {
		return false, err
	}
	err = rows.Next(make([]driver.Value, 1))
	if errors.Is(err, io.EOF) {
		return false, rows.Close()
	}
	return true, errors.Join(err, rows.Close())
}

// cFunction returns a declared function in the form in which the translated C code calls it. It must not get a closure, which could be freed.
func cFunction[F any](f F) uintptr { return *(*uintptr)(unsafe.Pointer(&f)) }

// forgetChecker is called by SQLite when a connection no longer has the function.
func forgetChecker(_ *libc.TLS, id uintptr) { checkers.Delete(id) }

// like implements like(pattern, text) and like(pattern, text, escape), with the results and errors of SQLite's own function. Returning
// without a result yields NULL.
func like(tls *libc.TLS, call uintptr, argumentCount int32, arguments uintptr) {
	argument := func(i uintptr) uintptr { return libc.AtomicLoadPUintptr(arguments + i*unsafe.Sizeof(arguments)) }
	pattern := argument(0)
	text := argument(1)
	textType := sqlite3.Xsqlite3_value_type(tls, text)
	if textType == sqlite3.SQLITE_BLOB || sqlite3.Xsqlite3_value_type(tls, pattern) == sqlite3.SQLITE_BLOB {
		sqlite3.Xsqlite3_result_int(tls, call, 0)
		return
	}
	maxPatternSize := sqlite3.Xsqlite3_limit(tls, sqlite3.Xsqlite3_context_db_handle(tls, call), sqlite3.SQLITE_LIMIT_LIKE_PATTERN_LENGTH, -1)
	if sqlite3.Xsqlite3_value_bytes(tls, pattern) > maxPatternSize {
		fail(tls, call, "LIKE or GLOB pattern too complex")
		return
	}
	c := comparison{tls: tls, isNumber: textType == sqlite3.SQLITE_INTEGER || textType == sqlite3.SQLITE_FLOAT}
	if argumentCount == 3 {
		if sqlite3.Xsqlite3_value_type(tls, argument(2)) == sqlite3.SQLITE_NULL {
			return
		}
		escape := []rune(libc.GoString(sqlite3.Xsqlite3_value_text(tls, argument(2))))
		if len(escape) != 1 {
			fail(tls, call, "ESCAPE expression must be a single character")
			return
		}
		c.escape = escape[0]
	}
	c.pattern = sqlite3.Xsqlite3_value_text(tls, pattern)
	c.text = sqlite3.Xsqlite3_value_text(tls, text)
	if c.pattern == 0 || c.text == 0 {
		return
	}
	matches := c.matchesOnSQLite()
	sqlite3.Xsqlite3_result_int(tls, call, libc.Bool32(matches))
	if d, found := c.findDifference(matches); found {
		checker, _ := checkers.Load(sqlite3.Xsqlite3_user_data(tls, call))
		checker.(*Checker).report(statementOf(tls, call), d)
	}
}

// statementOf returns the text of the statement that has called a function.
func statementOf(tls *libc.TLS, call uintptr) string {
	statement := libc.AtomicLoadPUintptr(call + unsafe.Offsetof(sqlite3.Tsqlite3_context{}.FpVdbe))
	return libc.GoString(sqlite3.Xsqlite3_sql(tls, statement))
}

// fail makes a call of a function end with an error.
func fail(tls *libc.TLS, call uintptr, message string) {
	withCString(tls, message, func(message uintptr) int32 {
		sqlite3.Xsqlite3_result_error(tls, call, message, -1)
		return 0
	})
}
