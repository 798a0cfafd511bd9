package eventlog_test

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// These tests check that the statements which skip the old part of a table still find all work.

// openReplicas opens a module twice on one PostgreSQL database.
func openReplicas(t *testing.T) (a, b module) {
	t.Helper()
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	return openReplica(t, address), openReplica(t, address)
}

func openReplica(t *testing.T, address string) module {
	t.Helper()
	p := databaseParams(t, "order", address)
	p.Dir = t.TempDir()
	m := moduleWith(t, p)
	require.NoError(t, m.db.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, m.db.Close(context.WithoutCancel(t.Context()))) })
	return m
}

// raiseFloors does what a running node does within a few seconds, and returns its last heartbeat and count.
func (m module) raiseFloors(t *testing.T, node string) (h model.Heartbeat, backlog []model.Backlog) {
	t.Helper()
	var err error
	for range 3 {
		if m.db.Shared() {
			h, err = m.Heartbeat(t.Context(), node, time.Minute)
			require.NoError(t, err)
		}
		backlog, err = m.Backlog(t.Context())
		require.NoError(t, err)
	}
	return h, backlog
}

// TestParkedWorkBelowTheFloor changes parked deliveries on one node, after another node has summed them up.
func TestParkedWorkBelowTheFloor(t *testing.T) {
	a, b := openReplicas(t)
	ctx := t.Context()
	all := a.fill(t, ctx, 4, mailer)
	a.saveOutcomes(t, ctx, model.Parked, ids(all)...)
	requireBacklog := func(open, parked int) {
		t.Helper()
		polled, _, err := b.Poll(ctx, model.Poll{Subscriber: mailer, Shards: []int64{model.ShardOf(all[0].Key)}, Limit: 10})
		require.NoError(t, err)
		require.Len(t, polled, open)
		first, err := b.Backlog(ctx)
		require.NoError(t, err)
		_, later := b.raiseFloors(t, "b")
		for _, backlog := range [][]model.Backlog{first, later} {
			require.Len(t, backlog, 1)
			require.Equal(t, [2]int{open, parked}, [2]int{backlog[0].Open, backlog[0].Parked})
		}
	}
	requireBacklog(0, 4)

	_, _, err := a.Retry(ctx, model.Filter{ID: all[0].EventID}, model.RetryRules{})
	require.NoError(t, err)
	requireBacklog(1, 3)
	a.saveOutcomes(t, ctx, model.Parked, all[0].ID)
	requireBacklog(0, 4)
	_, err = a.Drop(ctx, model.Filter{ID: all[3].EventID})
	require.NoError(t, err)
	requireBacklog(0, 3)
	_, err = a.Drop(ctx, model.Filter{ID: all[0].EventID})
	require.NoError(t, err)
	requireBacklog(0, 2)
	b.saveOutcomes(t, ctx, model.Delivered, all[1].ID) // both nodes had sent it
	requireBacklog(0, 1)
}

// TestBacklogAboveAFullFloor has more open deliveries than the floor lists, between parked ones.
func TestBacklogAboveAFullFloor(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		all := ids(m.fill(t, t.Context(), 2600, mailer))
		m.saveOutcomes(t, t.Context(), model.Parked, append(all[:1100:1100], all[2500:]...)...)
		for _, open := range [][]int64{all[1100:2500], all[1700:2500], all[2499:2500]} {
			m.saveOutcomes(t, t.Context(), model.Delivered, all[1100:2500-len(open)]...)
			_, backlog := m.raiseFloors(t, "a")
			require.Equal(t, [2]int{len(open), 1200}, [2]int{backlog[0].Open, backlog[0].Parked})
			require.Equal(t, open, ids(m.open(t, t.Context())))
		}
	})
}

// TestOverdueTimerBelowTheFloor sets a timer for a past time. Its own node must see it, and so must the other once that node has gone.
func TestOverdueTimerBelowTheFloor(t *testing.T) {
	a, b := openReplicas(t)
	b.raiseFloors(t, "b")
	a.raiseFloors(t, "a")
	b.raiseFloors(t, "b")
	timer := model.Timer{Topic: paid, Key: "1", Due: time.Now().Add(-time.Hour).UTC().Truncate(time.Second), Data: []byte("{}")}
	require.NoError(t, b.write(t.Context(), func(ctx context.Context) error { return b.SetTimer(ctx, timer, func() {}) }))
	requireSees := func(m module, node string) {
		t.Helper()
		h, _ := m.raiseFloors(t, node)
		require.Equal(t, timer.Due, h.NextTimer)
		due, _, err := m.DueTimers(t.Context(), []string{paid}, time.Now(), 10)
		require.NoError(t, err)
		require.Len(t, due, 1)
	}
	requireSees(b, "b")
	_, err := b.Heartbeat(t.Context(), "b", 0)
	require.NoError(t, err)
	requireSees(a, "a")

	_, err = a.MoveTimer(t.Context(), paid, "1", time.Time{})
	require.NoError(t, err)
	a.raiseFloors(t, "a")
	require.NoError(t, b.write(t.Context(), func(ctx context.Context) error { return b.SetTimer(ctx, timer, func() {}) }))
	requireSees(a, "a") // although b has set it without a lease
}

func TestEndOfALeaseDeletesExpiredOnes(t *testing.T) {
	a, b := openReplicas(t)
	ctx := t.Context()
	b.raiseFloors(t, "b")
	require.NoError(t, a.exec(ctx, `INSERT INTO relays (node, until) VALUES ('crashed', now() - interval '1 hour')`))
	require.NoError(t, a.EndLease(ctx, "a"))
	require.Equal(t, 1, a.count(t, ctx, `SELECT count(*) FROM relays WHERE until > now()`))
	require.Equal(t, 2, a.count(t, ctx, `SELECT count(*) FROM relays`))
}

// TestStagedEventCommitsAfterLaterOnes keeps a transaction open while a later event is moved, and the floor is raised.
func TestStagedEventCommitsAfterLaterOnes(t *testing.T) {
	a := newApplication(t, "")
	m := openReplica(t, a.address)
	requireMoved := func(want int) {
		t.Helper()
		m.raiseFloors(t, "a")
		moved, err := m.Ports().Staging.MoveToLog(t.Context(), []string{wasStaged.Name}, 10,
			func(*model.Event) []string { return nil }, func(*model.Event, []model.Delivery) {})
		require.NoError(t, err)
		require.Equal(t, want, moved)
	}
	late := a.begin(t, sql.LevelReadCommitted, wasStaged.Fact(part{"late", 1}))
	require.NoError(t, a.begin(t, sql.LevelReadCommitted, wasStaged.Fact(part{"early", 1})).Commit())
	requireMoved(1)
	requireMoved(0)
	require.NoError(t, late.Commit())
	requireMoved(1)

	requireMoved(0)
	_, err := a.ExecContext(t.Context(), `TRUNCATE "order".holon_staged RESTART IDENTITY`)
	require.NoError(t, err)
	require.NoError(t, a.begin(t, sql.LevelReadCommitted, wasStaged.Fact(part{"again", 1})).Commit())
	requireMoved(1)
}

// TestReplayBetweenBatchesOfRetention replays an event that retention has already selected.
func TestReplayBetweenBatchesOfRetention(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		ctx, cutoff := t.Context(), time.Now().Add(time.Minute)
		m.fill(t, ctx, 1500)
		deleted, err := m.Forget(ctx, cutoff, 100)
		require.NoError(t, err)
		replayed, err := m.Replay(ctx, mailer, "again", []string{created}, model.Filter{Key: "order-700"}, ignoreDeliveries)
		require.NoError(t, err)
		require.Equal(t, 1, replayed)
		for deleted == 100 {
			deleted, err = m.Forget(ctx, cutoff, 100)
			require.NoError(t, err)
		}
		require.Equal(t, 1, m.count(t, ctx, `SELECT count(*) FROM events`))
		require.Equal(t, 1, m.count(t, ctx, `SELECT count(*) FROM events WHERE key = 'order-700'`))
	})
}

// TestNewSubscriberOfALongLog has missed events in several of the ranges in which the log is searched.
func TestNewSubscriberOfALongLog(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		ctx, since := t.Context(), map[string]time.Time{paid: time.Now()}
		for i := range 2 {
			m.fill(t, ctx, 2100)
			m.publish(t, ctx, order(paid, i))
		}
		lacks, err := m.HasMissingDeliveries(ctx, counter, []string{paid})
		require.NoError(t, err)
		require.True(t, lacks)
		for _, want := range []int{2, 0} {
			created, err := m.CatchUp(ctx, counter, since)
			require.NoError(t, err)
			require.Equal(t, want, created)
		}
		lacks, err = m.HasMissingDeliveries(ctx, counter, []string{paid})
		require.NoError(t, err)
		require.False(t, lacks)
	})
}
