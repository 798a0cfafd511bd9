//go:build linux

package systemtest

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// TestDeadConnectionsAreClosed checks that PostgreSQL ends a node's sessions within a minute after its machine disappears without
// closing them.
func TestDeadConnectionsAreClosed(t *testing.T) {
	testenv.LongProof(t)
	t.Parallel()
	t.Run("behind a proxy that acknowledges keepalives", func(t *testing.T) {
		t.Parallel()
		database := directDatabase(t)
		initDatabase(t, database)
		link := postgrestest.StartLink(t, database, 0)
		node := start(t, t.TempDir(), "--database", link.Address)
		startLoad(t, burstLoad(), node.URL).awaitOrders(150)
		link.Silence()
		node.Kill()
		requireSessionsEnd(t, sessionPIDs(t, database))
	})
	t.Run("with packets dropped", func(t *testing.T) {
		t.Parallel()
		onMachine(t, func(m *machine) {
			database, folder := postgrestest.Start(t).Database(t), t.TempDir()
			runBinary(t, binary, "db", "init", database)
			m.run("a", folder, "--database", database)
			m.awaitMembers(folder, "a", "a")
			const web = "127.0.0.1:8080"
			_, ada := m.signUp(web)
			m.expect(web, 201, "POST", "/orders", ada, oneBookOrder)
			require.NoError(t, m.running["a"].Freeze())
			sessions := sessionPIDs(t, database)

			fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_DGRAM, 0)
			require.NoError(t, err)
			defer syscall.Close(fd)
			require.NoError(t, setInterfaceFlags(fd, "lo", 0)) // takes down loopback in the test's own network
			m.stop("a", syscall.SIGKILL)
			requireSessionsEnd(t, sessions)
		})
	})
}

// sessionPIDs returns the ids of the PostgreSQL processes that serve the other clients of a database.
func sessionPIDs(t *testing.T, database string) (pids []int) {
	t.Helper()
	db := openDatabase(t, database)
	db.SetMaxIdleConns(0)
	rows, err := db.QueryContext(t.Context(),
		"SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()")
	require.NoError(t, err)
	defer rows.Close()
	for rows.Next() {
		var pid int
		require.NoError(t, rows.Scan(&pid))
		pids = append(pids, pid)
	}
	require.NoError(t, rows.Err())
	require.NotEmpty(t, pids)
	return pids
}

func requireSessionsEnd(t *testing.T, pids []int) {
	t.Helper()
	began := time.Now()
	for _, pid := range pids {
		require.Eventually(t, func() bool { return syscall.Kill(pid, 0) != nil }, time.Minute-time.Since(began), 10*time.Millisecond,
			"a session is still there after a minute")
	}
	t.Logf("%d sessions ended within %s", len(pids), time.Since(began).Round(time.Second))
}
