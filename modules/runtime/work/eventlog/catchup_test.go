package eventlog_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/testkit/testenv"
)

// TestSubscriberOfALaterRelease checks that a new subscriber gets the events that earlier releases published, in order with its open
// deliveries.
func TestSubscriberOfALaterRelease(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		ctx := t.Context()
		topics, since := []string{created}, map[string]time.Time{created: time.Now().Add(-time.Minute)}
		lacks := func() bool {
			lacks, err := m.HasMissingDeliveries(ctx, counter, topics)
			require.NoError(t, err)
			return lacks
		}
		require.False(t, lacks())
		first, second := order(created, 1), order(created, 1)
		m.publish(t, ctx, first, mailer)
		m.publish(t, ctx, second, counter)
		require.True(t, lacks())
		n, err := m.CatchUp(ctx, counter, since)
		require.NoError(t, err)
		require.Equal(t, 1, n)
		require.False(t, lacks())
		var got []string
		for _, d := range m.open(t, ctx) {
			if d.Subscriber == counter {
				got = append(got, d.EventID)
			}
		}
		require.Equal(t, []string{first.ID, second.ID}, got)
	})
}

// TestEventThatIsLateForALaterSubscriber covers an event that got its id before others, but was committed after the search for missed
// events.
func TestEventThatIsLateForALaterSubscriber(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := postgresParams(t, "order")
	p.Dir = t.TempDir()
	m := moduleWith(t, p)
	ctx := t.Context()
	require.NoError(t, m.db.Open(ctx))
	t.Cleanup(func() { require.NoError(t, m.db.Close(context.WithoutCancel(ctx))) })
	lacks := func() bool {
		lacks, err := m.HasMissingDeliveries(ctx, counter, []string{created})
		require.NoError(t, err)
		return lacks
	}
	require.NoError(t, m.write(ctx, func(within context.Context) error {
		err := m.Append(within, order(created, 1), []string{mailer}, ignoreDeliveries)
		m.publish(t, ctx, order(created, 2), counter)
		require.False(t, lacks())
		return err
	}))
	require.True(t, lacks())
}

func TestRejoinAfterALongAbsence(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		ctx := t.Context()
		began, missed, err := m.Rejoin(ctx, counter, created, time.Hour)
		require.NoError(t, err)
		require.Zero(t, missed)
		m.publish(t, ctx, order(created, 1), counter)
		lacked := order(created, 2)
		m.publish(t, ctx, lacked, mailer)

		rejoin := func(after time.Duration) (since, missed time.Time) {
			eventlog.SetClock(m.Log, func() time.Time { return began.Add(after) })
			since, missed, err := m.Rejoin(ctx, counter, created, time.Hour)
			require.NoError(t, err)
			return since, missed
		}
		since, missed := rejoin(59 * time.Minute)
		require.Equal(t, began, since)
		require.Zero(t, missed)
		since, missed = rejoin(2 * time.Hour)
		require.Equal(t, began.Add(2*time.Hour), since)
		require.WithinDuration(t, lacked.Time, missed, time.Microsecond)
		since, missed = rejoin(4 * time.Hour)
		require.Equal(t, began.Add(2*time.Hour), since, "that is noted in the log")
		require.Zero(t, missed)
	})
}

// TestATopicThatOnlySomeReplicasHave checks that replicas without a topic do not advance an outlet's progress past the topic's events.
func TestATopicThatOnlySomeReplicasHave(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		const added = "order.added"
		ctx, since := t.Context(), make(map[string]time.Time)
		for _, topic := range []string{created, added} {
			from, _, err := m.Rejoin(ctx, counter, topic, time.Hour)
			require.NoError(t, err)
			since[topic] = from
		}
		m.publish(t, ctx, order(added, 1), mailer)
		eventlog.SetClock(m.Log, func() time.Time { return time.Now().Add(5 * time.Minute) })
		lacks := func(topics ...string) bool {
			lacks, err := m.HasMissingDeliveries(ctx, counter, topics)
			require.NoError(t, err)
			return lacks
		}
		require.False(t, lacks(created))
		require.True(t, lacks(created, added))
		n, err := m.CatchUp(ctx, counter, since)
		require.NoError(t, err)
		require.Equal(t, 1, n)
		require.False(t, lacks(created, added))
	})
}

// TestTopicOfACanaryThatIsAway lets an older replica publish a topic and search the log, while the only replica that subscribes to that
// topic is away.
func TestTopicOfACanaryThatIsAway(t *testing.T) {
	older, canary := openReplicas(t)
	ctx, began := t.Context(), time.Now().Add(-time.Minute)
	lacks := func(m module, after time.Duration, topics ...string) bool {
		eventlog.SetClock(m.Log, func() time.Time { return time.Now().Add(after) })
		lacks, err := m.HasMissingDeliveries(ctx, counter, topics)
		require.NoError(t, err)
		return lacks
	}
	older.publish(t, ctx, order(created, 1), counter)
	require.False(t, lacks(older, 5*time.Minute, created))
	require.False(t, lacks(canary, 0, created, paid))

	older.publish(t, ctx, order(paid, 1))
	require.False(t, lacks(older, 5*time.Minute, created))
	require.True(t, lacks(canary, 5*time.Minute, created, paid))
	n, err := canary.CatchUp(ctx, counter, map[string]time.Time{created: began, paid: began})
	require.NoError(t, err)
	require.Equal(t, 1, n)

	older.publish(t, ctx, order(paid, 2))
	require.False(t, lacks(older, time.Hour, created))
	require.False(t, lacks(canary, time.Hour, created, paid), "a topic that was left out for long")
}

// TestCatchUpLeavesOtherKeysAlone checks that deliveries keep their ids, and relays their queues, unless a key's order needs a change.
func TestCatchUpLeavesOtherKeysAlone(t *testing.T) {
	m, _ := openReplicas(t)
	ctx := t.Context()
	m.publish(t, ctx, order(created, 1))
	other := m.publish(t, ctx, order(created, 2), counter)
	before, _ := m.raiseFloors(t, "a")
	n, err := m.CatchUp(ctx, counter, map[string]time.Time{created: time.Now().Add(-time.Minute)})
	require.NoError(t, err)
	require.Equal(t, 1, n)
	after, _ := m.raiseFloors(t, "a")
	require.Equal(t, before.Revision, after.Revision)
	require.Equal(t, other[0].ID, m.open(t, ctx)[0].ID)
}

// TestCatchUpLetsWritersPass checks that a catch-up which cannot get its lock does not keep publishers blocked.
func TestCatchUpLetsWritersPass(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		if !m.db.Shared() {
			t.Skip("a file has one writer")
		}
		ctx := t.Context()
		_, _, err := m.Rejoin(ctx, counter, created, time.Hour)
		require.NoError(t, err)
		m.publish(t, ctx, order(created, 1), mailer)
		since := map[string]time.Time{created: time.Now().Add(-time.Minute)}
		caughtUp := make(chan error, 1)
		require.NoError(t, m.write(ctx, func(holding context.Context) error {
			db, err := m.sql.Within(holding)
			require.NoError(t, err)
			var n int
			require.NoError(t, db.QueryRowContext(holding, `WITH none AS (DELETE FROM deliveries WHERE id < 0 RETURNING id) SELECT count(*) FROM none`).Scan(&n))
			n, err = m.CatchUp(ctx, "stock.count", since)
			require.NoError(t, err, "only an outlet needs the lock")
			require.Equal(t, 1, n)
			go func() {
				_, err := m.CatchUp(ctx, counter, since)
				caughtUp <- err
			}()
			require.Eventually(t, func() bool {
				return m.count(t, ctx, `SELECT count(*) FROM pg_locks WHERE NOT granted AND relation = 'deliveries'::regclass
					AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`) > 0
			}, time.Minute, 5*time.Millisecond)
			m.publish(t, ctx, order(created, 2), counter)
			require.Empty(t, caughtUp)
			return nil
		}))
		require.NoError(t, <-caughtUp)
	})
}
