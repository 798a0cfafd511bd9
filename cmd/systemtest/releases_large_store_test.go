package systemtest

import (
	"database/sql"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// TestUpgradeOfALargeStore upgrades a node of release 0.5 whose order module has 2 million events, under load and behind a socket
// that systemd would hold. No request may fail, and afterwards the search for a key must find its event.
func TestUpgradeOfALargeStore(t *testing.T) {
	testenv.LongProof(t)
	old := buildRelease(t, "0.5") // the last release without the index of keys
	for _, engine := range []string{"SQLite", "PostgreSQL"} {
		t.Run(engine, func(t *testing.T) {
			dir, socket := t.TempDir(), openSocket(t)
			var database string
			var flags []string
			if engine == "PostgreSQL" {
				database = directDatabase(t)
				runBinary(t, old, "db", "init", database)
				flags = []string{"--database", database}
			}
			begin := func(path string) *process {
				p := launchWith(t, dir, func(c *exec.Cmd) {
					c.Path = path
					socket.passAs("http")(c)
				}, flags...)
				p.AwaitStarted()
				return p
			}
			begin(old).Stop()
			insertWeekOfEvents(t, dir, database)
			node := begin(old)
			load := newLoad(t, streamLoad, socket.URL)
			node.AwaitEventsDelivered()
			load.start()
			load.awaitOrders(1000)
			t.Logf("before the upgrade: %s", load)

			began := time.Now()
			node.Stop()
			node = begin(reminderBinary(t))
			load.awaitOrders(100)
			load.stop()
			load.requireNoFailures()
			t.Logf("up to %s after the stop: %s", time.Since(began).Round(time.Millisecond), load)

			load.start()
			require.Eventually(t, func() bool {
				return node.CountInOutput("built an index")+node.CountInOutput("indexed the keys of events") > 0
			}, 10*time.Minute, 100*time.Millisecond)
			t.Logf("until the index is ready, %s after the stop: %s", time.Since(began).Round(time.Millisecond), load)
			load.requireNoFailures()

			began = time.Now()
			found := string(node.RunCommand("events", "ls", "--key", "k7919", "--output", "json"))
			t.Logf("the search for a key takes %s", time.Since(began).Round(time.Millisecond))
			require.Equal(t, 1, strings.Count(found, `"k7919"`), found)
			load.requireExact(node)
		})
	}
}

// insertWeekOfEvents adds 2 million events without subscribers to the order module, from six days. Their keys are not in the order of their ids.
// database is empty for SQLite.
func insertWeekOfEvents(t *testing.T, dir, database string) {
	t.Helper()
	statement := func(table, id, data string) string {
		return fmt.Sprintf(`WITH RECURSIVE numbers (i) AS (SELECT CAST(1 AS bigint) UNION ALL SELECT i + 1 FROM numbers WHERE i < 2000000)
			INSERT INTO %s (id, topic, key, version, schema, time, trace, cause, subscribers, data)
			SELECT %s, 'order.archived', 'k' || (i * 7919 %% 2000003), 1, 1, ms * 1000, '%s', '', '', %s
			FROM (SELECT i, %d + i * 250 AS ms FROM numbers) AS times`, table, id, strings.Repeat("0", 55), data, time.Now().AddDate(0, 0, -6).UnixMilli())
	}
	if database != "" {
		const id = `(lpad(to_hex(ms), 12, '0') || '70008000000000000000')::uuid::text`
		runSQL(t, database, statement(`"order".events`, id, `repeat('x', 165)::bytea`), `VACUUM ANALYZE "order".events`, `CHECKPOINT`)
		return
	}
	db, err := sql.Open("sqlite", filepath.Join(dir, "order.db"))
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), statement(`events`, `printf('%08x-%04x-7000-8000-000000000000', ms >> 16, ms & 65535)`, `zeroblob(165)`))
	require.NoError(t, err)
	require.NoError(t, db.Close())
}
