package sqldriver

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"reflect"

	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/sqlite/sqliteconn"
)

// SQLiteWriteConn is the connection of SQLite's writer. It shares that connection with the queries of moduledb.Bind, and uses their
// sql.Conn only as the connection's lock.
type SQLiteWriteConn struct {
	shared *sql.Conn
	conn   *sqliteconn.Conn
}

// NewSQLiteWriteConn returns a Conn for the connection behind shared. The caller must call CloseStatements before it closes shared.
func NewSQLiteWriteConn(shared *sql.Conn) (*SQLiteWriteConn, error) {
	c := &SQLiteWriteConn{shared: shared}
	err := shared.Raw(func(conn any) error {
		c.conn = sqliteconn.New(conn.(portable.SQLiteConn))
		return nil
	})
	if err != nil {
		return nil, err
	}
	return c, nil
}

// withLock calls work with exclusive use of c.conn. A function that the program has registered with SQLite may panic in work. That panic
// must bypass sql.Conn.Raw, which would close the writer's only connection.
func (c *SQLiteWriteConn) withLock(work func() error) error {
	var panicValue any
	err := c.shared.Raw(func(any) error {
		defer func() {
			panicValue = recover()
			if panicValue != nil {
				_ = c.conn.CloseStatements() // the interrupted one would block the rollback
			}
		}()
		return work()
	})
	if panicValue != nil {
		panic(panicValue)
	}
	return err
}

func (c *SQLiteWriteConn) exec(ctx context.Context, text string, args []any) (result execResult, err error) {
	values, err := sqliteconn.ConvertArguments(args)
	if err != nil {
		return execResult{}, err
	}
	err = c.withLock(func() error {
		result, err = execSQLite(ctx, c.conn, text, values)
		return err
	})
	return result, err
}

// query buffers the whole result, because the transaction's next statement needs the connection.
func (c *SQLiteWriteConn) query(ctx context.Context, text string, args []any, _ int) (result *rows, err error) {
	values, err := sqliteconn.ConvertArguments(args)
	if err != nil {
		return nil, err
	}
	err = c.withLock(func() error {
		result, err = querySQLite(ctx, c.conn, text, values, noByteLimit)
		return err
	})
	return result, err
}

// CloseStatements closes the statements that c has prepared.
func (c *SQLiteWriteConn) CloseStatements() error { return c.withLock(c.conn.CloseStatements) }

type sqlitePool struct {
	conns     *sqliteconn.Pool
	awaitSync func(context.Context) error
}

// NewSQLitePool returns a Pool that lends the connections of conns. awaitSync waits until all visible commits are on disk.
func NewSQLitePool(conns *sqliteconn.Pool, awaitSync func(context.Context) error) Pool {
	return sqlitePool{conns, awaitSync}
}

func (p sqlitePool) borrow(ctx context.Context) (borrowedConn, error) {
	conn, err := p.conns.Borrow(ctx)
	if err != nil {
		return nil, err
	}
	return &sqliteReadConn{pool: p.conns, conn: conn, awaitSync: p.awaitSync}, nil
}

func (sqlitePool) reserveStream() (done func(), ok bool) { return func() {}, true }

// sqliteReadConn is a connection of a sqlitePool.
type sqliteReadConn struct {
	pool      *sqliteconn.Pool
	conn      *sqliteconn.Conn
	awaitSync func(context.Context) error
	// needsSnapshot is true in a transaction until its first statement runs.
	needsSnapshot bool
}

// takeSnapshotIfNeeded fixes what a transaction sees, and waits until that is on disk, because the caller can act on the result of any
// statement. It reads by itself, since a statement such as SELECT 1 would leave the snapshot to a later one.
func (c *sqliteReadConn) takeSnapshotIfNeeded(ctx context.Context) error {
	if !c.needsSnapshot {
		return nil
	}
	//nolint:contextcheck // the statement is not the caller's, and must not appear in its trace
	if _, err := c.conn.ExecContext(context.Background(), "PRAGMA schema_version", nil); err != nil {
		return err
	}
	if err := c.awaitSync(ctx); err != nil {
		return err
	}
	c.needsSnapshot = false
	return nil
}

func (c *sqliteReadConn) exec(ctx context.Context, text string, args []any) (execResult, error) {
	if err := c.takeSnapshotIfNeeded(ctx); err != nil {
		return execResult{}, err
	}
	values, err := sqliteconn.ConvertArguments(args)
	if err != nil {
		return execResult{}, err
	}
	return execSQLite(ctx, c.conn, text, values)
}

func (c *sqliteReadConn) query(ctx context.Context, text string, args []any, maxBytes int) (*rows, error) {
	if err := c.takeSnapshotIfNeeded(ctx); err != nil {
		return nil, err
	}
	values, err := sqliteconn.ConvertArguments(args)
	if err != nil {
		return nil, err
	}
	return querySQLite(ctx, c.conn, text, values, maxBytes)
}

// withTx ignores the level, because SQLite's transactions satisfy every level.
func (c *sqliteReadConn) withTx(ctx context.Context, _ sql.IsolationLevel, fn func() error) error {
	tx, err := c.conn.BeginTx(ctx, driver.TxOptions{})
	if err != nil {
		return err
	}
	c.needsSnapshot = true
	return endTx(tx, fn())
}

func (c *sqliteReadConn) giveBack() { c.pool.Return(c.conn) }
func (c *sqliteReadConn) discard()  { c.pool.Discard(c.conn) }

func execSQLite(ctx context.Context, conn *sqliteconn.Conn, text string, args []driver.NamedValue) (execResult, error) {
	result, err := conn.ExecContext(ctx, text, args)
	if err != nil {
		return execResult{}, err
	}
	if result == nil { // the text has only comments
		return execResult{hasID: true}, nil
	}
	id, idErr := result.LastInsertId()
	changed, err := result.RowsAffected()
	return execResult{lastInsertID: id, rowsAffected: changed, hasID: idErr == nil}, err
}

func querySQLite(ctx context.Context, conn *sqliteconn.Conn, text string, args []driver.NamedValue, maxBytes int) (*rows, error) {
	source, err := conn.QueryContext(ctx, text, args)
	if err != nil {
		return nil, err
	}
	result := newSQLiteResult(ctx, source.(portable.SQLiteRows))
	return readRows(result, result, maxBytes)
}

// sqliteResult is the rowSource and the columnTypes of a query on SQLite.
type sqliteResult struct {
	driver.Rows
	ctx     context.Context
	names   []string
	columns []sqliteColumn
}

// sqliteColumn is a copy of a column's description. SQLite's driver derives that from the current row, and so forgets it at the next.
type sqliteColumn struct {
	typeName                  string
	scanType                  reflect.Type
	length                    int64
	hasLength                 bool
	isNullable, knowsNullable bool
}

func newSQLiteResult(ctx context.Context, source portable.SQLiteRows) *sqliteResult {
	r := &sqliteResult{Rows: source, ctx: ctx, names: source.Columns()}
	r.columns = make([]sqliteColumn, len(r.names))
	for i := range r.columns {
		c := &r.columns[i]
		c.typeName = source.ColumnTypeDatabaseTypeName(i)
		c.scanType = source.ColumnTypeScanType(i)
		c.length, c.hasLength = source.ColumnTypeLength(i)
		c.isNullable, c.knowsNullable = source.ColumnTypeNullable(i)
	}
	return r
}

// Next fails once the query's context has ended. SQLite's driver watches the context only until the first row.
func (r *sqliteResult) Next(into []driver.Value) error {
	if err := r.ctx.Err(); err != nil {
		return err
	}
	return r.Rows.Next(into)
}

func (r *sqliteResult) Columns() []string                       { return r.names }
func (r *sqliteResult) ColumnTypeDatabaseTypeName(i int) string { return r.columns[i].typeName }
func (r *sqliteResult) ColumnTypeScanType(i int) reflect.Type   { return r.columns[i].scanType }

func (r *sqliteResult) ColumnTypeLength(i int) (length int64, ok bool) {
	return r.columns[i].length, r.columns[i].hasLength
}

func (r *sqliteResult) ColumnTypeNullable(i int) (nullable, ok bool) {
	return r.columns[i].isNullable, r.columns[i].knowsNullable
}

// ColumnTypePrecisionScale reports that SQLite has no decimal sizes.
func (*sqliteResult) ColumnTypePrecisionScale(int) (precision, scale int64, ok bool) {
	return 0, 0, false
}
