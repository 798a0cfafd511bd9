package sqliteconn

import (
	"context"
	"database/sql/driver"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"modernc.org/sqlite"

	"holon/modules/runtime/db/connpool"
	"holon/modules/runtime/db/portable"
)

// countingConnector counts what its connections do.
type countingConnector struct {
	driver.Connector
	compiled       map[string]int
	opened, closed int
}

func (c *countingConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	c.opened++
	return countingConn{conn.(portable.SQLiteConn), c}, nil
}

type countingConn struct {
	portable.SQLiteConn
	counts *countingConnector
}

func (c countingConn) PrepareContext(ctx context.Context, text string) (driver.Stmt, error) {
	c.counts.compiled[text]++
	return c.SQLiteConn.PrepareContext(ctx, text)
}

func (c countingConn) Close() error {
	c.counts.closed++
	return c.SQLiteConn.Close()
}

func newCountedPool(t *testing.T, size int) (*Pool, *countingConnector) {
	inner, err := sqlite.NewConnector(filepath.Join(t.TempDir(), "test.db"))
	require.NoError(t, err)
	counts := &countingConnector{Connector: inner, compiled: make(map[string]int)}
	pool := NewPool(counts, size)
	t.Cleanup(func() { require.NoError(t, pool.Close()) })
	return pool, counts
}

func TestStatementsAreCompiledOnce(t *testing.T) {
	pool, counts := newCountedPool(t, 1)
	ctx := t.Context()
	long := "SELECT 1" + strings.Repeat(" ", MaxCachedTextBytes)
	prepared, err := pool.DB.PrepareContext(ctx, long)
	require.NoError(t, err)
	var n int
	for i := range 3 * MaxCachedStatements {
		text := fmt.Sprint("SELECT ", i)
		for range 2 {
			require.NoError(t, pool.DB.QueryRowContext(ctx, text).Scan(&n))
			require.Equal(t, i, n)
		}
		require.Equal(t, 1, counts.compiled[text])
	}
	require.NoError(t, prepared.QueryRowContext(ctx).Scan(&n))
	require.Equal(t, 1, counts.compiled[long], "a prepared statement outlasts any number of others")

	require.NoError(t, prepared.Close())
	require.NoError(t, pool.DB.QueryRowContext(ctx, "SELECT -1").Scan(&n))
	conn, err := pool.Borrow(ctx)
	require.NoError(t, err)
	defer pool.Return(conn)
	require.Len(t, conn.statements, MaxCachedStatements)
}

func TestPrepareChecksTheSQL(t *testing.T) {
	pool, _ := newCountedPool(t, 1)
	_, err := pool.DB.PrepareContext(t.Context(), "SELECT * FROM missing")
	require.ErrorContains(t, err, "no such table")
	require.ErrorContains(t, pool.DB.QueryRowContext(t.Context(), "SELECT * FROM missing").Err(), "no such table")
	var n int
	require.NoError(t, pool.DB.QueryRowContext(t.Context(), "SELECT 1").Scan(&n), "the only connection has come back")
}

func TestCloseReachesEveryConnection(t *testing.T) {
	pool, counts := newCountedPool(t, 2)
	late, err := pool.Borrow(t.Context())
	require.NoError(t, err)
	var n int
	require.NoError(t, pool.DB.QueryRowContext(t.Context(), "SELECT 1").Scan(&n))
	require.NoError(t, pool.Close())
	require.Equal(t, 1, counts.closed)
	pool.Return(late)
	require.Equal(t, 2, counts.opened)
	require.Equal(t, 2, counts.closed)
	_, err = pool.Borrow(t.Context())
	require.ErrorIs(t, err, connpool.ErrClosed)
}
