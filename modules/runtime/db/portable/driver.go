package portable

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"time"

	"modernc.org/sqlite"

	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/db/unfit"
)

// WrapConnector wraps SQLite's own connector, so that its connections have the results of PostgreSQL for the module's statements.
func (m Module) WrapConnector(c driver.Connector) driver.Connector { return connector{c, m} }

type connector struct {
	driver.Connector
	module Module
}

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	inner, err := assertTypeOrClose[SQLiteConn](c.Connector.Connect(ctx))
	if err != nil {
		return nil, err
	}
	return conn{inner, c.module}, nil
}

// These interfaces list the methods of SQLite's driver that database/sql and package moduledb use. The wrappers embed them.
type (
	SQLiteConn interface {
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
	SQLiteStmt interface {
		driver.Stmt
		driver.StmtExecContext
		driver.StmtQueryContext
	}
	SQLiteRows interface {
		driver.RowsColumnTypeDatabaseTypeName
		driver.RowsColumnTypeLength
		driver.RowsColumnTypeNullable
		driver.RowsColumnTypePrecisionScale
		driver.RowsColumnTypeScanType
	}
)

// assertTypeOrClose converts a value from SQLite's driver to the interface T, and passes err through. It closes a value that does not
// implement T.
func assertTypeOrClose[T any](value interface{ Close() error }, err error) (T, error) {
	full, ok := value.(T)
	if err == nil && !ok {
		_ = value.Close() // the error below is more useful
		err = fmt.Errorf("the driver's %T is not a %v", value, reflect.TypeFor[T]())
	}
	return full, err
}

// conn translates the statements of an SQLite connection, and converts their arguments and results.
type conn struct {
	SQLiteConn
	module Module
}

// selectDefinition implements a catalog. A temporary table hides another of its name.
const selectDefinition = `SELECT sql FROM sqlite_temp_schema WHERE name = ?1 COLLATE NOCASE AND type IN ('table', 'view')
	UNION ALL SELECT sql FROM sqlite_schema WHERE name = ?1 COLLATE NOCASE AND type IN ('table', 'view')`

// translate reads the definitions through the connection itself, so that it sees those of its open transaction.
func (c conn) translate(ctx context.Context, statement string) (translation, error) {
	return c.module.translate(statement, func(name string) (string, error) {
		rows, err := c.SQLiteConn.QueryContext(ctx, selectDefinition, []driver.NamedValue{{Ordinal: 1, Value: name}})
		if err != nil {
			return "", err
		}
		row := []driver.Value{""}
		if err = rows.Next(row); errors.Is(err, io.EOF) {
			err = nil
		}
		return textOf(row[0]), errors.Join(err, rows.Close())
	})
}

// splitScript returns the statements of a script, or nil if the SQL has only one.
func splitScript(sql string) []string {
	if !strings.Contains(strings.TrimRight(sql, "; \t\r\n"), ";") {
		return nil
	}
	if statements := sqlscan.Statements(sql); len(statements) > 1 {
		return statements
	}
	return nil
}

// lastStatement returns the translated SQL and the arguments of the last statement of a script. It first runs the others, because the
// translation depends on the tables that they create.
func (c conn) lastStatement(ctx context.Context, sql string, args []driver.NamedValue) (string, []driver.NamedValue, error) {
	if statements := splitScript(sql); statements != nil {
		sql = statements[len(statements)-1]
		for _, statement := range statements[:len(statements)-1] {
			if _, err := c.ExecContext(ctx, statement, args); err != nil {
				return "", nil, err
			}
		}
	}
	t, err := c.translate(ctx, sql)
	if err != nil {
		return "", nil, err
	}
	args, err = t.convertArguments(args)
	return t.sql, args, err
}

func (c conn) ExecContext(ctx context.Context, sql string, args []driver.NamedValue) (driver.Result, error) {
	sql, args, err := c.lastStatement(ctx, sql, args)
	if err != nil {
		return nil, err
	}
	return c.SQLiteConn.ExecContext(ctx, sql, args)
}

func (c conn) QueryContext(ctx context.Context, sql string, args []driver.NamedValue) (driver.Rows, error) {
	sql, args, err := c.lastStatement(ctx, sql, args)
	if err != nil {
		return nil, err
	}
	return wrapRows(c.SQLiteConn.QueryContext(ctx, sql, args))
}

func (c conn) PrepareContext(ctx context.Context, sql string) (driver.Stmt, error) {
	if splitScript(sql) != nil {
		inner, err := c.SQLiteConn.PrepareContext(ctx, sql)
		return script{inner, c, sql}, err
	}
	t, err := c.translate(ctx, sql)
	if err != nil {
		return nil, err
	}
	inner, err := assertTypeOrClose[SQLiteStmt](c.SQLiteConn.PrepareContext(ctx, t.sql))
	if err != nil {
		return nil, err
	}
	return stmt{inner, t}, nil
}

// script is a prepared script. It is translated each time that it runs.
type script struct {
	driver.Stmt
	conn conn
	sql  string
}

func (s script) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return s.conn.ExecContext(ctx, s.sql, args)
}

func (s script) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return s.conn.QueryContext(ctx, s.sql, args)
}

// stmt is one prepared statement.
type stmt struct {
	SQLiteStmt
	translation translation
}

func (s stmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	args, err := s.translation.convertArguments(args)
	if err != nil {
		return nil, err
	}
	return s.SQLiteStmt.ExecContext(ctx, args)
}

func (s stmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	args, err := s.translation.convertArguments(args)
	if err != nil {
		return nil, err
	}
	return wrapRows(s.SQLiteStmt.QueryContext(ctx, args))
}

// convertArguments returns the arguments in the stored forms of their parameters' types. A time has its stored form in any place.
func (t translation) convertArguments(args []driver.NamedValue) ([]driver.NamedValue, error) {
	args = slices.Clone(args)
	for i, arg := range args {
		p := t.parameters[arg.Ordinal]
		converted, err := arg.Value, error(nil)
		if p.isEnforced {
			converted, err = p.convertArgument(arg.Value)
		}
		switch {
		case err != nil && p.target != "":
			return nil, unfit.Refusal(err, p.target, p.String())
		case err != nil:
			converted = arg.Value
		}
		if at, isTime := converted.(time.Time); isTime {
			if converted, err = FormatTime(at); err != nil {
				return nil, unfit.Refusal(unfit.YearOutOfRange, "an argument", "timestamptz")
			}
		}
		args[i].Value = converted
	}
	return args, nil
}
