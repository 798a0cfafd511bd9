package postgres

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// The client gives up on a server that hangs, and the next statement uses another connection.
func TestServerThatHangs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c, err := Parse(postgrestest.Database(t))
	require.NoError(t, err)
	c.responseTimeout = time.Second
	db := c.Open(SessionOptions{Name: "test"}, 1)
	defer func() { require.NoError(t, db.Close()) }()
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	var pid int
	require.NoError(t, conn.QueryRowContext(t.Context(), "SELECT pg_backend_pid()").Scan(&pid))
	require.NoError(t, syscall.Kill(pid, syscall.SIGSTOP))
	defer func() { require.NoError(t, syscall.Kill(pid, syscall.SIGCONT)) }()
	_, err = conn.ExecContext(t.Context(), "SELECT 1")
	require.Equal(t, Unavailable, KindOf(err), "%v", err)
	_ = conn.Close() // the connection is broken
	_, err = db.ExecContext(t.Context(), "SELECT 1")
	require.NoError(t, err)
}

// An address that requires a writable server also works for read-only sessions.
func TestReadWriteAddressAllowsReadOnlySessions(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c, err := Parse(postgrestest.Database(t) + "?target_session_attrs=read-write")
	require.NoError(t, err)
	db := c.Open(SessionOptions{Name: "test", Reads: true}, 1)
	defer func() { require.NoError(t, db.Close()) }()
	require.NoError(t, db.PingContext(t.Context()))
}

func TestStatementTimeout(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c, err := Parse(postgrestest.Database(t))
	require.NoError(t, err)
	for limit, want := range map[time.Duration]string{0: "15s", time.Second: "1s", 2 * time.Minute: "2min"} {
		c := c.WithStatementTimeout(limit)
		db := c.Open(SessionOptions{Name: "test", Shared: true}, 1)
		var got string
		require.NoError(t, db.QueryRowContext(t.Context(), "SHOW statement_timeout").Scan(&got))
		require.NoError(t, db.Close())
		require.Equal(t, want, got)
		require.Greater(t, c.responseTimeout, limit, "the node waits for a statement that takes all its time")
	}
}
