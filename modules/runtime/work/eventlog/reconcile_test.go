package eventlog_test

import (
	"context"
	"log/slog"
	"maps"
	"os"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/sqlconn"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/consumer"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/delivery/reconcile"
	"holon/transport/runtime/testkit/eventstest"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/runtime/wake"
)

// part is the payload of order's events, and the row that billing stores for it.
type part struct {
	Key     string
	Version int64
}

var (
	changed = contract.Topic[part]{Name: "order.changed", Schema: 1,
		Key: func(p part) string { return p.Key }, Version: func(p part) int64 { return p.Version }}
	bills = contract.Subscriber{Name: "billing.bills", Topics: []contract.AnyTopic{changed}, Replayable: true, Forgets: true}
)

// modulePair is the module order, which publishes, and the module billing, which keeps a copy of order's data.
type modulePair struct {
	order, billing module
	box            *delivery.Outbox
	in             *consumer.Consumer
	local          *bus.Local
	metrics        *delivery.Metrics
}

// open opens both stores, and starts both modules.
func open(t *testing.T, order, billing string) *modulePair {
	t.Helper()
	f := openStores(t, order, billing)
	f.startConsumer(t)
	f.startOutbox(t, f.publisher())
	return f
}

func openStores(t *testing.T, order, billing string) *modulePair {
	t.Helper()
	return openModules(t, newModule(t, "order", order), newModule(t, "billing", billing))
}

func openModules(t *testing.T, order, billing module) *modulePair {
	t.Helper()
	f := &modulePair{order: order, billing: billing, local: bus.NewLocal()}
	require.NoError(t, f.order.db.Open(t.Context()))
	require.NoError(t, f.billing.db.Open(t.Context()))
	require.NoError(t, f.order.exec(t.Context(), `CREATE TABLE IF NOT EXISTS parts (key text PRIMARY KEY, version bigint)`))
	require.NoError(t, f.billing.exec(t.Context(), `CREATE TABLE IF NOT EXISTS parts (key text PRIMARY KEY, version bigint)`))
	var err error
	f.metrics, err = delivery.NewMetrics(prometheus.NewRegistry())
	require.NoError(t, err)
	return f
}

// publisher returns the publisher that reaches billing.
func (f *modulePair) publisher() eventstest.OneInstance {
	return eventstest.OneInstance{Local: f.local}
}

// startOutbox starts the order module's side with a publisher.
func (f *modulePair) startOutbox(t *testing.T, p model.Publisher) {
	t.Helper()
	var err error
	f.box, err = delivery.NewOutbox(delivery.OutboxParams{
		Module: "order", Topics: []contract.AnyTopic{changed}, Subscribers: []contract.Subscriber{bills}, Ports: f.order.Ports(),
		Publisher: p, Settings: model.DefaultSettings(), Free: func() (int64, error) { return 1 << 40, nil },
		Log: slog.New(slog.DiscardHandler), Metrics: f.metrics,
	})
	require.NoError(t, err)
	f.box.SetStateProvider(func(ctx context.Context, keys []string) (facts []contract.Fact, err error) {
		have := f.order.parts(t)
		for _, key := range keys {
			if version, is := have[key]; is {
				facts = append(facts, changed.Fact(part{key, version}))
			}
		}
		return facts, nil
	})
	require.NoError(t, f.box.Start(t.Context()))
}

// startConsumer starts the billing module's side.
func (f *modulePair) startConsumer(t *testing.T) {
	t.Helper()
	var err error
	f.in, err = delivery.NewConsumer(delivery.ConsumerParams{
		Module: "billing", Declared: []contract.Subscriber{bills}, Ports: f.billing.Ports(), Source: f.local, Settings: model.DefaultSettings(),
		Log: slog.New(slog.DiscardHandler), Metrics: f.metrics,
		Subscriptions: []delivery.Subscription{delivery.Subscribe(bills, delivery.On(changed, f.billing.upsertPart), delivery.Forget(f.billing.forget))},
	})
	require.NoError(t, err)
	require.NoError(t, f.in.Start(t.Context()))
}

func (f *modulePair) close(t *testing.T) {
	t.Helper()
	f.box.Stop()
	f.in.Stop()
	require.NoError(t, f.local.Close())
	require.NoError(t, f.order.db.Close(t.Context()))
	require.NoError(t, f.billing.db.Close(t.Context()))
}

// upsertPart keeps the newest version.
func (m module) upsertPart(ctx context.Context, p part) error {
	return m.exec(ctx, `INSERT INTO parts (key, version) VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET version = excluded.version
		WHERE parts.version < excluded.version`, p.Key, p.Version)
}

func (m module) forget(ctx context.Context, keys []string) error {
	for _, key := range keys {
		if err := m.exec(ctx, `DELETE FROM parts WHERE key = $1`, key); err != nil {
			return err
		}
	}
	return nil
}

func (m module) parts(t require.TestingT) map[string]int64 {
	out := make(map[string]int64)
	require.NoError(t, m.sql.Read(context.Background(), func(ctx context.Context, db sqlconn.DBTX) error {
		rows, err := db.QueryContext(ctx, `SELECT key, version FROM parts`)
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
			var p part
			if err := rows.Scan(&p.Key, &p.Version); err != nil {
				return err
			}
			out[p.Key] = p.Version
		}
		return rows.Err()
	}))
	return out
}

// change publishes a new version of some parts, and waits until billing has it.
func (f *modulePair) change(t *testing.T, version int64, keys ...string) {
	t.Helper()
	f.publish(t, version, keys...)
	f.awaitAgreement(t)
}

// publish publishes a new version of some parts.
func (f *modulePair) publish(t *testing.T, version int64, keys ...string) {
	t.Helper()
	require.NoError(t, f.order.write(t.Context(), func(ctx context.Context) error {
		for _, key := range keys {
			if err := f.order.upsertPart(ctx, part{key, version}); err != nil {
				return err
			}
			if err := f.box.Publish(ctx, changed.Fact(part{key, version})); err != nil {
				return err
			}
		}
		return nil
	}))
}

// awaitAgreement waits until billing's copy is correct, and checks that no delivery is open then.
func (f *modulePair) awaitAgreement(t *testing.T) {
	t.Helper()
	// The limit is short, because the relay compares again after a minute anyway.
	require.Eventually(t, func() bool {
		open, err := f.order.Open(t.Context(), 0, 1)
		return err == nil && len(open) == 0 && maps.Equal(f.order.parts(t), f.billing.parts(t))
	}, 30*time.Second, 5*time.Millisecond, "billing has another picture than order")
}

// TestNotComparedYet restores billing, which handles a new event before it is compared with the log. The events that billing had
// missed must still arrive, from a later run of order.
func TestNotComparedYet(t *testing.T) {
	t.Parallel()
	order, billing, kept := t.TempDir(), t.TempDir(), t.TempDir()
	f := open(t, order, billing)
	f.change(t, 1, "a")
	f.close(t)
	require.NoError(t, os.CopyFS(kept, os.DirFS(billing)))
	f = open(t, order, billing)
	f.change(t, 1, "missed")
	f.close(t)

	f = openStores(t, order, kept)
	f.startConsumer(t)
	f.startOutbox(t, publishOnly{f.local})
	require.NoError(t, f.order.write(t.Context(), func(ctx context.Context) error {
		if err := f.order.upsertPart(ctx, part{"new", 1}); err != nil {
			return err
		}
		return f.box.Publish(ctx, changed.Fact(part{"new", 1}))
	}))
	require.Eventually(t, func() bool { return f.billing.parts(t)["new"] == 1 }, time.Minute, 5*time.Millisecond)
	require.NotContains(t, f.billing.parts(t), "missed")
	f.box.Stop()
	f.startOutbox(t, f.publisher())
	f.awaitAgreement(t)
	f.close(t)
}

// TestDroppedStaysDropped checks that a reconciliation does not repeat a delivery that an operator has dropped.
func TestDroppedStaysDropped(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		var all []model.Delivery
		for n := range 2 {
			require.NoError(t, m.write(t.Context(), func(ctx context.Context) error {
				return m.Append(ctx, order(created, n), []string{mailer, counter}, func(d []model.Delivery) { all = append(all, d...) })
			}))
		}
		require.Len(t, all, 4)
		dropped, err := m.Drop(t.Context(), model.Filter{Subscriber: mailer, ID: all[0].EventID})
		require.NoError(t, err)
		require.Len(t, dropped, 1)
		var taken []model.Outcome
		for _, d := range all {
			taken = append(taken, model.Outcome{ID: d.ID, State: model.Delivered})
		}
		require.NoError(t, m.SaveOutcomes(t.Context(), taken))
		require.NoError(t, m.RecordStart(t.Context()))
		for subscriber, want := range map[string]int{mailer: 1, counter: 2} {
			done, err := m.Delivered(t.Context(), subscriber, "", time.Now().Add(-time.Hour), 10)
			require.NoError(t, err)
			require.Len(t, done, want, subscriber)
			done, err = m.Delivered(t.Context(), subscriber, "", time.Now().Add(time.Hour), 10)
			require.NoError(t, err)
			require.Empty(t, done, "there may be no receipts of older ones")
		}
	})
}

// TestBackupsOfTwoTimes restores two stores from backups of different times, one after the other. Billing's copy must be correct each
// time, whichever backup is newer.
func TestBackupsOfTwoTimes(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, older := range []string{"order", "billing"} {
		t.Run(older+" is older", func(t *testing.T) {
			t.Parallel()
			dirs := map[string]string{"order": t.TempDir(), "billing": t.TempDir()}
			f := open(t, dirs["order"], dirs["billing"])
			f.change(t, 1, "a", "b", "c")
			f.close(t)
			kept := t.TempDir()
			require.NoError(t, os.CopyFS(kept, os.DirFS(dirs[older])))

			f = open(t, dirs["order"], dirs["billing"])
			f.change(t, 2, "b")
			f.change(t, 1, "d")
			f.change(t, 3, "b")
			f.close(t)

			dirs[older] = kept
			for range 3 {
				f = open(t, dirs["order"], dirs["billing"])
				f.awaitAgreement(t) // billing's copy is not read again, because a correction that the last stop interrupted may be running
				if older == "order" {
					require.Equal(t, map[string]int64{"a": 1, "b": 1, "c": 1}, f.order.parts(t))
				} else {
					require.Equal(t, map[string]int64{"a": 1, "b": 3, "c": 1, "d": 1}, f.order.parts(t))
				}
				f.close(t)
			}
			f = open(t, dirs["order"], dirs["billing"])
			f.change(t, 4, "b", "e")
			f.close(t)
		})
	}
}

// slowComparison is a publisher whose requests about lost events wait until proceed is closed.
type slowComparison struct {
	model.Publisher
	proceed, waiting chan struct{}
	// forgotten has the keys that the subscriber was told to forget.
	forgotten *[]string
}

func (s slowComparison) Query(ctx context.Context, subscriber string, req model.ReconcileRequest) (model.ReconcileResponse, error) {
	if len(req.Gaps) > 0 {
		wake.Notify(s.waiting)
		select {
		case <-s.proceed:
		case <-ctx.Done():
		}
	}
	*s.forgotten = append(*s.forgotten, req.Forget...)
	return s.Publisher.Query(ctx, subscriber, req)
}

// New events are delivered during a long comparison, which an operator can see. A key that gets a new event before its correction ends
// up right too.
func TestDeliveriesDuringAComparison(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	order, billing, backup := t.TempDir(), t.TempDir(), t.TempDir()
	f := open(t, order, billing)
	f.change(t, 1, "a")
	f.close(t)
	require.NoError(t, os.CopyFS(backup, os.DirFS(order)))
	f = open(t, order, billing)
	f.change(t, 5, "a", "lost")
	f.close(t)

	f = openStores(t, backup, billing)
	f.startConsumer(t)
	publisher := slowComparison{f.publisher(), make(chan struct{}), make(chan struct{}, 1), new([]string)}
	f.startOutbox(t, publisher)
	<-publisher.waiting // the comparison has read the gaps, and the newest has no end yet
	f.publish(t, 2, "a", "new")
	require.Eventually(t, func() bool { return f.billing.parts(t)["new"] == 2 }, time.Minute, 5*time.Millisecond)
	require.Equal(t, map[string]int64{"a": 5, "lost": 5, "new": 2}, f.billing.parts(t))
	comparison := func() *reconcile.Comparison {
		backlog, err := delivery.NewAdmin([]*delivery.Outbox{f.box}, nil).Backlog(t.Context())
		require.NoError(t, err)
		return backlog[0].Comparison
	}
	require.Contains(t, comparison().Step, "step 1 of 2")

	close(publisher.proceed)
	f.awaitAgreement(t)
	// The limit is short, because the relay compares again after a minute anyway.
	require.Eventually(t, func() bool { return comparison() == nil }, 30*time.Second, 5*time.Millisecond)
	f.close(t)
	require.ElementsMatch(t, []string{"a", "lost"}, *publisher.forgotten, "a new event is not taken for a lost one")
}
