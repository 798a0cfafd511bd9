package sqldriver

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"reflect"
)

// Conn is one of the module's database connections. The writer's is a [SQLiteWriteConn] or a [PostgresConn], and a [Pool] lends the
// others. Each calls the database's driver directly, because the statement has already passed database/sql.
type Conn interface {
	exec(ctx context.Context, text string, args []any) (execResult, error)
	// query buffers about maxBytes of the result. If further rows remain, they occupy the connection until the result is closed.
	query(ctx context.Context, text string, args []any, maxBytes int) (*rows, error)
}

// Pool lends the module's read-only connections. It comes from [NewSQLitePool] or [NewPostgresPool].
type Pool interface {
	borrow(context.Context) (borrowedConn, error)
	// reserveStream requests permission to keep a connection while a caller reads a large result. If it is granted, the caller must
	// call done afterwards. On PostgreSQL the number of such results is limited, because the modules of a node share connections.
	reserveStream() (done func(), ok bool)
}

// borrowedConn is a connection of a Pool. Its borrower must call either giveBack or discard, once.
type borrowedConn interface {
	Conn
	// withTx runs fn in a transaction, which it commits if fn returns nil.
	withTx(ctx context.Context, level sql.IsolationLevel, fn func() error) error
	giveBack()
	discard()
}

// runOnPool runs a statement on a connection of pool. A large result keeps that connection until it is closed.
func runOnPool(ctx context.Context, pool Pool, c *statementCall) error {
	conn, err := pool.borrow(ctx)
	if err != nil {
		return err
	}
	hasPanicked := true
	defer func() {
		if hasPanicked { // for example in the Value method of an argument, which leaves the connection in an unknown state
			conn.discard()
		}
	}()
	err = c.runOn(ctx, conn, readAheadBytes)
	hasPanicked = false
	if c.rows.isStreaming() {
		c.rows.source = borrowedSource{c.rows.source, conn}
	} else {
		conn.giveBack()
	}
	return err
}

// borrowedSource gives its connection back when it is closed.
type borrowedSource struct {
	rowSource
	conn borrowedConn
}

func (s borrowedSource) Close() error {
	defer s.conn.giveBack()
	return s.rowSource.Close()
}

// endTx commits tx if workErr is nil, and otherwise rolls it back.
func endTx(tx driver.Tx, workErr error) error {
	if workErr != nil {
		_ = tx.Rollback() // nothing was written
		return workErr
	}
	return tx.Commit()
}

// rowSource reads the rows of a result from the database, as driver.Rows does.
type rowSource interface {
	Next(into []driver.Value) error
	Close() error
}

// columnTypes describes the columns of a result, with the optional methods of driver.Rows. It stays valid after the result is closed.
type columnTypes interface {
	Columns() []string
	ColumnTypeDatabaseTypeName(i int) string
	ColumnTypeScanType(i int) reflect.Type
	ColumnTypeLength(i int) (length int64, ok bool)
	ColumnTypeNullable(i int) (nullable, ok bool)
	ColumnTypePrecisionScale(i int) (precision, scale int64, ok bool)
}
