package portable

import (
	"context"
	"database/sql/driver"
	"fmt"
	"reflect"
	"time"

	"modernc.org/sqlite"
)

// Wrap returns SQLite connections that take and return the Go values that the server's do.
func Wrap(c driver.Connector) driver.Connector { return connector{c} }

type connector struct{ driver.Connector }

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	inner, err := as[sqliteConn](c.Connector.Connect(ctx))
	if err != nil {
		return nil, err
	}
	return conn{inner}, nil
}

// What database/sql and package storage use of SQLite's driver.
type (
	sqliteConn interface {
		driver.Conn
		driver.ConnBeginTx
		driver.ConnPrepareContext
		driver.ExecerContext
		driver.QueryerContext
		driver.Pinger
		driver.SessionResetter
		driver.Validator
		sqlite.HookRegisterer
	}
	sqliteStmt interface {
		driver.Stmt
		driver.StmtExecContext
		driver.StmtQueryContext
	}
	sqliteRows interface {
		driver.RowsColumnTypeDatabaseTypeName
		driver.RowsColumnTypeLength
		driver.RowsColumnTypeNullable
		driver.RowsColumnTypePrecisionScale
		driver.RowsColumnTypeScanType
	}
)

// as returns what the driver has made with all of its methods.
func as[T any](made interface{ Close() error }, err error) (T, error) {
	full, ok := made.(T)
	if err == nil && !ok {
		_ = made.Close() // the error below says more
		err = fmt.Errorf("the driver's %T is not a %v", made, reflect.TypeFor[T]())
	}
	return full, err
}

type conn struct{ sqliteConn }

// CheckNamedValue writes times as a file keeps them, also those behind a pointer or a driver.Valuer.
func (conn) CheckNamedValue(v *driver.NamedValue) (err error) {
	v.Value, err = driver.DefaultParameterConverter.ConvertValue(v.Value)
	if t, is := v.Value.(time.Time); is {
		v.Value, err = FormatTime(t)
	}
	return err
}

func (c conn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	inner, err := as[sqliteStmt](c.sqliteConn.PrepareContext(ctx, adaptCasts(query)))
	if err != nil {
		return nil, err
	}
	return stmt{inner}, nil
}

func (c conn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	return wrapRows(c.sqliteConn.QueryContext(ctx, adaptCasts(query), args))
}

func (c conn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	return c.sqliteConn.ExecContext(ctx, adaptCasts(query), args)
}

type stmt struct{ sqliteStmt }

func (s stmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return wrapRows(s.sqliteStmt.QueryContext(ctx, args))
}
