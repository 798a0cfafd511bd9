package eventlog_test

import (
	"database/sql"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// idleServer is a database with a node that publishes events, and delivers none.
type idleServer struct {
	application
	node relay
}

func newIdleServer(t *testing.T, address string) idleServer {
	t.Helper()
	s := idleServer{application: application{address: address, params: databaseParams(t, "order", address)}}
	s.node = startRelay(t, s.params, newSubscriberSide())
	s.node.out.Stop()
	var err error
	s.DB, err = sql.Open("pgx", address)
	require.NoError(t, err)
	t.Cleanup(func() { s.Close() })
	s.exec(t, `CREATE TABLE "order".counters (key text PRIMARY KEY, n bigint)`)
	return s
}

func (s idleServer) exec(t *testing.T, statement string) {
	t.Helper()
	_, err := s.ExecContext(t.Context(), statement)
	require.NoError(t, err)
}

// publish adds events of one key to the log, and as many of another key to the staged events.
func (s idleServer) publish(t *testing.T, count int) {
	t.Helper()
	for range count {
		require.NoError(t, s.node.count(t.Context(), "direct", 0))
		require.NoError(t, s.count(t.Context(), "staged", (*sql.Tx).Commit))
	}
}

// skipIDs advances the sequences, as events do that were delivered long ago.
const skipIDs = `SELECT setval('"order".delivery_ids', %[1]d), setval('"order".holon_staged_seq_seq', %[1]d)`

// TestReplicatedEventsKeepTheirPlace writes to the new server without a start, as a node does that only reconnects. Without the sequences
// of the old server, the new events would collide with the waiting ones, or overtake them.
func TestReplicatedEventsKeepTheirPlace(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	source := newIdleServer(t, postgrestest.Start(t, "wal_level=logical").Database(t))
	target := newIdleServer(t, postgrestest.Start(t).Database(t))
	requireSameSequences := func() {
		const query = `SELECT d.last_value || ' ' || s.last_value FROM "order".delivery_ids d, "order".holon_staged_seq_seq s`
		var want, got string
		require.NoError(t, source.QueryRowContext(t.Context(), query).Scan(&want))
		require.NoError(t, target.QueryRowContext(t.Context(), query).Scan(&got))
		require.Equal(t, want, got)
	}
	source.publish(t, 2)
	source.exec(t, `CREATE PUBLICATION log FOR TABLE "order".events, "order".deliveries, "order".holon_staged, "order".counters`)
	target.exec(t, `CREATE SUBSCRIPTION log CONNECTION '`+source.address+`' PUBLICATION log`)
	target.await(t, `bool_and(srsubstate IN ('s', 'r')) FROM pg_subscription_rel`)
	requireSameSequences()

	source.exec(t, fmt.Sprintf(skipIDs, 100))
	source.publish(t, 2)
	source.exec(t, `UPDATE "order".deliveries SET id = nextval('"order".delivery_ids') WHERE id = 102`) // as a retry does
	source.exec(t, `UPDATE "order".deliveries SET attempts = 1 WHERE id = 1`)
	target.await(t, `max(attempts) = 1 FROM "order".deliveries`)
	requireSameSequences()
	target.exec(t, `DROP SUBSCRIPTION log`)

	target.publish(t, 2)
	side := newSubscriberSide()
	startRelay(t, target.params, side, wasStaged)
	target.requireInOrder(t, side, 12)
}

// TestStartRaisesTheSequences has rows that were copied without their sequences, and without firing a trigger.
func TestStartRaisesTheSequences(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, release := range map[string]string{
		"this release": `SELECT`,
		"release 0.5": `ALTER SEQUENCE "order".delivery_ids OWNED BY NONE; DROP FUNCTION "order".holon_raise_sequence CASCADE;
			DELETE FROM "order".eventlog_version WHERE version_id = 9; SELECT setval('"order".eventlog_version_id_seq', 1, false)`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newIdleServer(t, postgrestest.Database(t))
			s.exec(t, fmt.Sprintf(skipIDs, 100))
			s.publish(t, 2)
			s.exec(t, fmt.Sprintf(skipIDs, 1))
			s.exec(t, release)

			s.params.Dir = t.TempDir()
			started := moduleWith(t, s.params)
			require.NoError(t, started.db.Open(t.Context()))
			require.NoError(t, started.db.Close(t.Context()))
			s.publish(t, 2)
			side := newSubscriberSide()
			startRelay(t, s.params, side, wasStaged)
			s.requireInOrder(t, side, 8)
		})
	}
}
