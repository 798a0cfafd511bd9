package postgres

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

func TestSessionTransactions(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ctx := t.Context()
	c, err := Parse(postgrestest.Database(t))
	require.NoError(t, err)
	db := c.Open(SessionOptions{Name: "test"}, 1)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	conn, err := db.Conn(ctx)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, conn.Close()) })
	s := Session{Conn: conn}

	require.NoError(t, s.Begin(false))
	_, err = s.ExecContext(ctx, "CREATE TABLE t (n bigint)")
	require.NoError(t, err)
	require.NoError(t, s.Commit(ctx, []CommitStatement{{SQL: "INSERT INTO t VALUES (1)"}}))

	require.NoError(t, s.Begin(true))
	_, err = s.ExecContext(ctx, "INSERT INTO t VALUES (2)")
	require.NoError(t, err)
	require.NoError(t, s.Rollback(ctx))

	var sum int64
	require.NoError(t, s.QueryRowContext(ctx, "SELECT sum(n)::bigint FROM t").Scan(&sum))
	require.EqualValues(t, 1, sum)
}
