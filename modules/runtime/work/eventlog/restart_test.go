package eventlog_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/consumer"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/eventstest"
	"holon/transport/runtime/testkit/testenv"
)

// restartingNode is a node whose modules order and billing stop and start. Each run has a new store, and a new outbox or consumer.
type restartingNode struct {
	boot     string
	registry *prometheus.Registry
	params   map[string]moduledb.Params
	local    *bus.Local
	clock    *delivery.Clock
	metrics  *delivery.Metrics
	// forgotten counts corrections, of which none is needed without a restore.
	forgotten atomic.Int64

	// calls is read-locked by publishers, and write-locked while order restarts.
	calls          sync.RWMutex
	order, billing module
	box            *delivery.Outbox
	in             *consumer.Consumer
}

func (n *restartingNode) open(t *testing.T, name string) module {
	t.Helper()
	m := moduleWith(t, n.params[name])
	require.NoError(t, m.db.Open(t.Context()))
	require.NoError(t, m.exec(t.Context(), `CREATE TABLE IF NOT EXISTS parts (key text PRIMARY KEY, version bigint)`))
	return m
}

func (n *restartingNode) startOrder(t *testing.T) {
	t.Helper()
	n.order = n.open(t, "order")
	settings := model.DefaultSettings()
	settings.Retry = nil // an attempt that counts parks its event
	var err error
	n.box, err = delivery.NewOutbox(delivery.OutboxParams{
		Module: "order", Topics: []contract.AnyTopic{changed}, Subscribers: []contract.Subscriber{bills}, Ports: n.order.Ports(),
		Publisher: bus.NewDirect(n.local, eventstest.NoCluster{}), Settings: settings, Free: func() (int64, error) { return 1 << 40, nil },
		Log: slog.New(slog.DiscardHandler), Metrics: n.metrics, Clock: n.clock, Boot: n.boot,
	})
	require.NoError(t, err)
	n.box.SetStateProvider(func(context.Context, []string) ([]contract.Fact, error) { return nil, nil })
	require.NoError(t, n.box.Start(t.Context()))
}

func (n *restartingNode) stopOrder(t *testing.T) {
	t.Helper()
	n.box.Stop()
	require.NoError(t, n.order.db.Close(t.Context()))
}

func (n *restartingNode) startBilling(t *testing.T) {
	t.Helper()
	billing := n.open(t, "billing")
	// A version that comes twice or out of order spoils the key for good.
	count := func(ctx context.Context, p part) error {
		return billing.exec(ctx, `INSERT INTO parts (key, version) VALUES ($1, $2) ON CONFLICT (key) DO UPDATE
			SET version = CASE WHEN parts.version + 1 = excluded.version THEN excluded.version ELSE -1 END`, p.Key, p.Version)
	}
	forget := func(ctx context.Context, keys []string) error {
		n.forgotten.Add(1)
		return billing.forget(ctx, keys)
	}
	in, err := delivery.NewConsumer(delivery.ConsumerParams{
		Module: "billing", Declared: []contract.Subscriber{bills}, Ports: billing.Ports(), Source: n.local, Settings: model.DefaultSettings(),
		Log: slog.New(slog.DiscardHandler), Metrics: n.metrics, Clock: n.clock,
		Subscriptions: []delivery.Subscription{delivery.Subscribe(bills, delivery.On(changed, count), delivery.Forget(forget))},
	})
	require.NoError(t, err)
	require.NoError(t, in.Start(t.Context()))
	n.billing, n.in = billing, in
	delivery.NewAdmin([]*delivery.Outbox{n.box}, nil).Wake("billing")
}

func (n *restartingNode) stopBilling(t *testing.T) {
	t.Helper()
	n.in.Stop()
	require.NoError(t, n.billing.db.Close(t.Context()))
}

func (n *restartingNode) publish(ctx context.Context, p part) error {
	n.calls.RLock()
	defer n.calls.RUnlock()
	return n.order.write(ctx, func(ctx context.Context) error {
		if err := n.order.upsertPart(ctx, p); err != nil {
			return err
		}
		return n.box.Publish(ctx, changed.Fact(p))
	})
}

// handled returns how many events billing has handled.
func (n *restartingNode) handled(t *testing.T) int {
	t.Helper()
	return n.billing.count(t, t.Context(), `SELECT count(*) FROM inbox`)
}

// TestModulesRestartUnderTraffic restarts the publishing and the consuming module in turns, while events are published and metrics
// gathered.
func TestModulesRestartUnderTraffic(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	t.Run("file", func(t *testing.T) {
		t.Parallel()
		newRestarting(t, "a", sqliteParams("order"), sqliteParams("billing")).underTraffic(t, 10)
	})
	t.Run("server", func(t *testing.T) {
		t.Parallel()
		newRestarting(t, "a", postgresParams(t, "order"), postgresParams(t, "billing")).underTraffic(t, 3)
	})
	// The hash chooses one of the two nodes to deliver, so each restarts once. A node that joins others waits a second.
	for _, boots := range [][2]string{{"a", "b"}, {"b", "a"}} {
		t.Run("node "+boots[0]+" of two", func(t *testing.T) {
			t.Parallel()
			order, billing := postgresParams(t, "order"), sqliteParams("billing")
			n, other := newRestarting(t, boots[0], order, billing), newRestarting(t, boots[1], order, billing)
			other.local = n.local
			other.startOrder(t)
			defer other.stopOrder(t)
			n.underTraffic(t, 1)
		})
	}
}

// TestModuleIsRestoredInARunningNode puts an earlier copy of one module's data back between two of its runs.
func TestModuleIsRestoredInARunningNode(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, name := range []string{"order", "billing"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				n := newRestarting(t, "a", sqliteParams("order"), sqliteParams("billing"))
				n.startOrder(t)
				defer n.stopOrder(t)
				n.startBilling(t)
				defer n.stopBilling(t)
				stop, start := n.stopOrder, n.startOrder
				if name == "billing" {
					stop, start = n.stopBilling, n.startBilling
				}
				change := func(key string) {
					require.NoError(t, n.publish(t.Context(), part{key, 1}))
					<-time.After(time.Minute)
					require.Equal(t, n.order.parts(t), n.billing.parts(t))
				}
				change("before the backup")
				p, backup := n.params[name], t.TempDir()
				stop(t)
				require.NoError(t, os.CopyFS(backup, os.DirFS(p.Dir)))
				start(t)
				change("after the backup")
				stop(t)
				p.Dir = backup
				n.params[name] = p
				start(t)
				change("after the restore")
			})
		})
	}
}

func sqliteParams(name string) moduledb.Params {
	return moduledb.Params{Module: name, Migrations: schema, Log: slog.New(slog.DiscardHandler)}
}

func newRestarting(t *testing.T, boot string, order, billing moduledb.Params) *restartingNode {
	t.Helper()
	order.Dir, billing.Dir = t.TempDir(), t.TempDir()
	n := &restartingNode{
		boot: boot, params: map[string]moduledb.Params{"order": order, "billing": billing}, local: bus.NewLocal(),
		clock: delivery.NewClock(slog.New(slog.DiscardHandler)), registry: prometheus.NewPedanticRegistry(),
	}
	var err error
	n.metrics, err = delivery.NewMetrics(n.registry)
	require.NoError(t, err)
	return n
}

func (n *restartingNode) underTraffic(t *testing.T, restarts int) {
	t.Helper()
	if testenv.Proving() {
		restarts *= 10
	}
	n.startOrder(t)
	defer n.stopOrder(t)
	n.startBilling(t)
	defer n.stopBilling(t)

	running, stop := context.WithCancel(t.Context())
	var traffic sync.WaitGroup
	defer traffic.Wait()
	defer stop()
	repeat := func(do func(i int64) error) {
		traffic.Go(func() {
			for i, tick := int64(0), time.Tick(2*time.Millisecond); running.Err() == nil; i++ {
				if err := do(i); err != nil {
					t.Error(err)
					return
				}
				<-tick
			}
		})
	}
	repeat(func(int64) error { _, err := n.registry.Gather(); return err })
	const keys = 50 // for each publisher: the events of one key take a transaction each
	for announcer := range 2 {
		repeat(func(i int64) error {
			return n.publish(t.Context(), part{fmt.Sprint(announcer, "/", i%keys), 1 + i/keys})
		})
	}
	flow := func() {
		before := n.handled(t)
		require.Eventually(t, func() bool { return n.handled(t) > before }, time.Minute, time.Millisecond)
	}
	for range restarts {
		flow()
		n.stopBilling(t)
		n.startBilling(t)
		flow()
		func() {
			n.calls.Lock()
			defer n.calls.Unlock()
			n.stopOrder(t)
			n.startOrder(t)
		}()
	}
	flow()
	stop()
	traffic.Wait()

	require.Eventually(t, func() bool { return len(n.order.open(t, t.Context())) == 0 }, time.Minute, time.Millisecond)
	require.Empty(t, n.order.list(t, t.Context(), model.Filter{State: model.Parked}))
	require.Equal(t, n.order.parts(t), n.billing.parts(t))
	require.Zero(t, n.forgotten.Load())
}
