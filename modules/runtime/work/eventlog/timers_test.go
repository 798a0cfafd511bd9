package eventlog_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// TestTimerSetAgainAsItFires sets a timer for the same time again after it was read as due. The timer must fire with the last payload.
func TestTimerSetAgainAsItFires(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		at := time.Now().Add(-time.Second).Truncate(time.Microsecond)
		set := func(version int64) {
			require.NoError(t, m.write(t.Context(), func(ctx context.Context) error {
				return m.SetTimer(ctx, model.Timer{Topic: created, Key: "a", Due: at, Version: version, Data: fmt.Append(nil, version)}, func() {})
			}))
		}
		set(1)
		due, _, err := m.DueTimers(t.Context(), []string{created}, time.Now(), 10)
		require.NoError(t, err)
		set(2)
		var fired []string
		require.NoError(t, m.Fire(t.Context(), due, func(_ context.Context, timer model.Timer) error {
			fired = append(fired, fmt.Sprint(timer.Version, ":", string(timer.Data)))
			return nil
		}))
		require.Equal(t, []string{"2:2"}, fired)
	})
}

// countingSubscriber is a subscriber that counts, and cannot be corrected.
var countingSubscriber = contract.Subscriber{Name: "billing.tallies", Topics: []contract.AnyTopic{changed}}

// openCounting opens a modulePair in which billing counts the events of each key.
func openCounting(t *testing.T, order, billing string) (*modulePair, *delivery.Admin) {
	t.Helper()
	f := openStores(t, order, billing)
	count := func(ctx context.Context, p part) error {
		return f.billing.exec(ctx, `INSERT INTO parts (key, version) VALUES ($1, 1) ON CONFLICT (key) DO UPDATE SET version = version + 1`, p.Key)
	}
	var err error
	subscribers, log := []contract.Subscriber{countingSubscriber}, slog.New(slog.DiscardHandler)
	f.in, err = delivery.NewConsumer(delivery.ConsumerParams{
		Module: "billing", Declared: subscribers, Ports: f.billing.Ports(), Source: f.local, Settings: model.DefaultSettings(), Log: log,
		Metrics: f.metrics, Subscriptions: []delivery.Subscription{delivery.Subscribe(countingSubscriber, delivery.On(changed, count))},
	})
	require.NoError(t, err)
	f.box, err = delivery.NewOutbox(delivery.OutboxParams{
		Module: "order", Topics: []contract.AnyTopic{changed}, Subscribers: subscribers, Ports: f.order.Ports(), Publisher: f.publisher(),
		Settings: model.DefaultSettings(), Free: f.order.db.Free, Log: log, Metrics: f.metrics,
	})
	require.NoError(t, err)
	office := delivery.NewAdmin([]*delivery.Outbox{f.box}, subscribers)
	require.NoError(t, f.in.Start(t.Context()))
	require.NoError(t, f.box.Start(t.Context()))
	return f, office
}

// TestRestoredTimerHasOneEffect restores a module without its subscriber, from a backup with a timer that has fired since.
func TestRestoredTimerHasOneEffect(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, statements := range map[string][]string{
		"of this release": nil,
		"of a release without ids": {
			"ALTER TABLE timers DROP COLUMN id", "ALTER TABLE events DROP COLUMN timer", "DELETE FROM eventlog_version WHERE version_id = 5",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			order, billing, backup := t.TempDir(), t.TempDir(), t.TempDir()
			f, office := openCounting(t, order, billing)
			at := time.Now().Add(time.Hour)
			set := func() {
				require.NoError(t, f.order.write(t.Context(), func(ctx context.Context) error { return f.box.PublishAt(ctx, at, changed.Fact(part{"a", 1})) }))
			}
			fire := func() int64 {
				require.NoError(t, office.MoveTimer(t.Context(), changed.Name, "a", time.Now()))
				// The limit is short, because the outbox looks for due timers after a minute anyway.
				require.Eventually(t, func() bool {
					return f.order.count(t, t.Context(), "SELECT (SELECT count(*) FROM timers) + (SELECT count(*) FROM deliveries)") == 0
				}, 30*time.Second, 5*time.Millisecond)
				return f.billing.parts(t)["a"]
			}
			set()
			f.box.Stop()
			for _, s := range statements {
				require.NoError(t, f.order.exec(t.Context(), s))
			}
			f.close(t)
			require.NoError(t, os.CopyFS(backup, os.DirFS(order)))

			f, office = openCounting(t, order, billing)
			require.EqualValues(t, 1, fire())
			require.NoError(t, f.billing.sql.Read(t.Context(), func(ctx context.Context, db sqlconn.DBTX) error {
				n, err := eventlog.HandledAfter(ctx, db, countingSubscriber.Name, "")
				require.Equal(t, 1, n, "the receipt of the timer is no event")
				return err
			}))
			f.close(t)

			f, office = openCounting(t, backup, billing)
			require.EqualValues(t, 1, fire(), "the timer of the backup")
			set()
			require.EqualValues(t, 2, fire(), "another timer, though with the same key, time and payload")
			f.close(t)
		})
	}
}
