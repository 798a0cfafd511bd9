package rowsecurity

import (
	"database/sql/driver"
	"errors"
	"fmt"
	"reflect"

	"modernc.org/libc"
	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"
)

// SQLite's driver neither tells a function its connection, nor lets a connection turn the file's triggers off. So this file reads two of the
// driver's private fields. With a version of the driver that lacks them, no module with tenants starts.

// handle is a connection of SQLite's C interface.
type handle struct {
	db uintptr
	// thread identifies the connection while it is open.
	thread uintptr
}

var threadField, hasThreadField = reflect.TypeFor[sqlite.FunctionContext]().FieldByName("tls")

// handleOf takes a connection of the driver itself, without any wrapper.
func handleOf(conn driver.Conn) (handle, error) {
	fields := reflect.ValueOf(conn).Elem()
	db, thread := fields.FieldByName("db"), fields.FieldByName("tls")
	if db.Kind() != reflect.Uintptr || thread.Kind() != reflect.Pointer || !hasThreadField {
		return handle{}, errors.New("holon cannot enforce policies with this version of modernc.org/sqlite: use that of holon's go.mod")
	}
	return handle{db: uintptr(db.Uint()), thread: thread.Pointer()}, nil
}

// threadOf returns the thread of the handle on which a function is called.
func threadOf(ctx *sqlite.FunctionContext) uintptr {
	return reflect.ValueOf(ctx).Elem().FieldByIndex(threadField.Index).Pointer()
}

// keepOnlyTemporaryTriggers turns the triggers of the file off for this connection.
func (h handle) keepOnlyTemporaryTriggers() error {
	thread := libc.NewTLS()
	defer thread.Close()
	arguments := libc.NewVaList(int32(0), uintptr(0))
	defer libc.Xfree(thread, arguments)
	if code := sqlite3.Xsqlite3_db_config(thread, h.db, sqlite3.SQLITE_DBCONFIG_ENABLE_TRIGGER, arguments); code != sqlite3.SQLITE_OK {
		return fmt.Errorf("turn the file's triggers off: SQLite's result is %d", code)
	}
	return nil
}
