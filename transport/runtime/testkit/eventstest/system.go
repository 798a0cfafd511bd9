package eventstest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/consumer"
	"holon/transport/runtime/delivery/model"
)

// testEvent is the payload of every event in these tests.
type testEvent struct {
	Key     string `json:"key"`
	Version int64  `json:"version"`
}

var (
	sold   = newTestTopic("shop.sold")
	repaid = newTestTopic("shop.repaid")
	posted = newTestTopic("till.posted")

	ledger = contract.Subscriber{Name: "till.ledger", Topics: []contract.AnyTopic{sold, repaid}, Replayable: true}
)

func newTestTopic(name string) contract.Topic[testEvent] {
	return contract.Topic[testEvent]{Name: name, Schema: 1,
		Key: func(s testEvent) string { return s.Key }, Version: func(s testEvent) int64 { return s.Version }}
}

// testSystem is the system under test. It has two modules: "shop" publishes events, and "till" subscribes to them.
//
// For each event, till's handler publishes an event of its own in the same transaction. That second event names the first as its
// cause. So till's event log shows which events were handled, and how often.
type testSystem struct {
	setup      Setup
	settings   model.Settings
	local      *bus.Local
	dir        string
	shop, till Store
	// writeLock lets a simulated crash copy the database files while nothing is written. Every write holds it for reading, and the
	// crash holds it exclusively.
	writeLock *sync.RWMutex
	// handlerErr, if set, returns the error with which the subscriber's handler fails for an event.
	handlerErr func(testEvent) error
	// wrapPublisher and wrapLog, if set, wrap the publisher and the event log of the publishing module, to inject faults.
	wrapPublisher func(model.Publisher) model.Publisher
	wrapLog       func(model.LogPort) model.LogPort

	outboxes   []*delivery.Outbox
	tillOutbox *delivery.Outbox
	consumer   *consumer.Consumer
}

// newSystem opens both modules' stores. It starts nothing.
func newSystem(t *testing.T, s Setup) *testSystem {
	t.Helper()
	sys := &testSystem{setup: s, settings: model.DefaultSettings(), dir: t.TempDir(), writeLock: new(sync.RWMutex)}
	sys.settings.MinFree = 0
	sys.settings.Retry = []time.Duration{time.Millisecond, time.Millisecond, time.Millisecond, time.Millisecond, time.Millisecond}
	sys.openStores(t)
	return sys
}

func (sys *testSystem) openStores(t *testing.T) {
	t.Helper()
	sys.local = bus.NewLocal()
	t.Cleanup(func() { require.NoError(t, sys.local.Close()) })
	sys.shop, sys.till = copyableStore{sys.setup.Store(t, sys.dir, "shop"), sys.writeLock}, copyableStore{sys.setup.Store(t, sys.dir, "till"), sys.writeLock}
	sys.tillOutbox = sys.newOutbox(t, sys.till.Ports(), "till", posted)
	sys.resetOutbox(t)
}

// resetOutbox replaces the publishing module's outboxes with one new outbox. Call it after changing the test's settings, or its
// wrappers that inject faults.
func (sys *testSystem) resetOutbox(t *testing.T) {
	t.Helper()
	sys.outboxes = nil
	sys.addOutbox(t)
}

// addOutbox adds an outbox on the publishing module's event log, without starting it.
func (sys *testSystem) addOutbox(t *testing.T) {
	t.Helper()
	ports := sys.shop.Ports()
	if sys.wrapLog != nil {
		ports.Log = sys.wrapLog(ports.Log)
	}
	sys.outboxes = append(sys.outboxes, sys.newOutbox(t, ports, "shop", sold, repaid))
}

func (sys *testSystem) newOutbox(t *testing.T, ports *model.Ports, module string, topics ...contract.AnyTopic) *delivery.Outbox {
	t.Helper()
	var pub model.Publisher = OneInstance{sys.local}
	if sys.wrapPublisher != nil {
		pub = sys.wrapPublisher(pub)
	}
	o, err := delivery.NewOutbox(delivery.OutboxParams{
		Module: module, Topics: topics, Subscribers: []contract.Subscriber{ledger}, Ports: ports, Publisher: pub,
		Settings: sys.settings, Free: func() (int64, error) { return 1 << 40, nil }, Log: slog.New(slog.DiscardHandler),
		Metrics: newMetrics(t),
	})
	require.NoError(t, err)
	return o
}

func newMetrics(t *testing.T) *delivery.Metrics {
	t.Helper()
	m, err := delivery.NewMetrics(prometheus.NewRegistry())
	require.NoError(t, err)
	return m
}

// startConsumer starts the subscribing module's consumer, which runs until sys.stop or the end of the test.
func (sys *testSystem) startConsumer(t *testing.T) {
	t.Helper()
	in, err := delivery.NewConsumer(delivery.ConsumerParams{
		Module: "till", Declared: []contract.Subscriber{ledger},
		Subscriptions: []delivery.Subscription{delivery.Subscribe(ledger, delivery.On(sold, sys.recordHandledEvent), delivery.On(repaid, sys.recordHandledEvent))},
		Ports:         sys.till.Ports(), Source: sys.local, Settings: sys.settings, Log: slog.New(slog.DiscardHandler), Metrics: newMetrics(t),
	})
	require.NoError(t, err)
	require.NoError(t, in.Start(t.Context()))
	sys.consumer = in
	t.Cleanup(in.Stop)
}

// recordHandledEvent is the subscriber's handler. It records the event by publishing an event of its own. It writes first and may fail afterwards,
// so that a failure requires a rollback.
func (sys *testSystem) recordHandledEvent(ctx context.Context, s testEvent) error {
	if err := sys.tillOutbox.Publish(ctx, posted.Fact(s)); err != nil {
		return err
	}
	if sys.handlerErr != nil {
		return sys.handlerErr(s)
	}
	return nil
}

// startConsumerAndOutboxes starts the consumer and the outboxes.
func (sys *testSystem) startConsumerAndOutboxes(t *testing.T) {
	t.Helper()
	sys.startConsumer(t)
	sys.startOutboxes(t)
}

// startOutboxes starts the outboxes of the publishing module.
func (sys *testSystem) startOutboxes(t *testing.T) {
	t.Helper()
	for _, o := range sys.outboxes {
		require.NoError(t, o.Start(t.Context()))
		t.Cleanup(o.Stop)
	}
}

// stop stops the outboxes and then the consumer, as a node does.
func (sys *testSystem) stop() {
	for _, o := range sys.outboxes {
		o.Stop()
	}
	if sys.consumer != nil {
		sys.consumer.Stop()
		sys.consumer = nil
	}
}

// publish publishes events in one transaction. The transaction commits if txErr is nil, and is otherwise rolled back with that error.
func (sys *testSystem) publish(ctx context.Context, txErr error, facts ...contract.Fact) error {
	return sys.shop.Update(ctx, func(ctx context.Context) error {
		for _, f := range facts {
			if err := sys.outboxes[0].Publish(ctx, f); err != nil {
				return err
			}
		}
		return txErr
	})
}

// errRollBack makes publish roll its transaction back.
var errRollBack = errors.New("the test rolls the transaction back")

// publishAndCommit publishes events in one transaction, and commits it.
func (sys *testSystem) publishAndCommit(t *testing.T, facts ...contract.Fact) {
	t.Helper()
	require.NoError(t, sys.publish(t.Context(), nil, facts...))
}

// publishManyEvents publishes the given number of versions of each key, from several goroutines and on alternating topics.
func (sys *testSystem) publishManyEvents(t *testing.T, keys, versions int) {
	t.Helper()
	const sellers = 16
	var wg sync.WaitGroup
	for seller := range sellers {
		wg.Go(func() {
			for v := int64(1); v <= int64(versions); v++ {
				for k := seller; k < keys; k += sellers {
					topic := sold
					if v%2 == 0 {
						topic = repaid
					}
					if err := sys.publish(t.Context(), nil, topic.Fact(testEvent{Key: numberedKey(k), Version: v})); err != nil {
						t.Error(err)
						return
					}
				}
			}
		})
	}
	wg.Wait()
}

func numberedKey(k int) string { return fmt.Sprintf("key-%04d", k) }

// awaitDelivered waits until the publishing module has no waiting or retrying delivery.
func (sys *testSystem) awaitDelivered(t *testing.T, within time.Duration) {
	t.Helper()
	require.Eventually(t, func() bool {
		open, err := sys.shop.Ports().Log.Open(t.Context(), 0, 1)
		require.NoError(t, err)
		return len(open) == 0
	}, within, 5*time.Millisecond, "events wait for ever")
}

// testingT is a *testing.T or a *rapid.T.
type testingT interface {
	require.TestingT
	Helper()
	Context() context.Context
}

// handledEvents returns the subscriber's event log, which has one event for each event that the subscriber has handled.
// publishedEvents returns the publisher's event log.
func (sys *testSystem) handledEvents(t testingT) []model.Event   { return readLog(t, sys.till) }
func (sys *testSystem) publishedEvents(t testingT) []model.Event { return readLog(t, sys.shop) }

// readLog returns the events of a log in the order in which they were written.
func readLog(t testingT, store Store) []model.Event {
	t.Helper()
	var all []model.Event
	for after := "0"; ; {
		page, err := store.Ports().Admin.Tail(t.Context(), after, 1000)
		require.NoError(t, err)
		if len(page) == 0 {
			return all
		}
		all = append(all, page...)
		after = page[len(page)-1].ID
	}
}

// entriesInState returns the publishing module's deliveries that are in the given state.
func (sys *testSystem) entriesInState(t *testing.T, state model.State) []model.Entry {
	t.Helper()
	entries, err := sys.shop.Ports().Admin.List(t.Context(), model.Filter{State: state})
	require.NoError(t, err)
	return entries
}

// awaitExactlyOnce waits until no delivery is waiting or retrying. It then requires that each published event was handled exactly
// once, and that nothing else was handled.
func (sys *testSystem) awaitExactlyOnce(t *testing.T) {
	t.Helper()
	sys.awaitDelivered(t, waitTimeout)
	times := make(map[string]int)
	for _, p := range sys.handledEvents(t) {
		times[p.Cause]++
	}
	for _, s := range sys.publishedEvents(t) {
		require.Equal(t, 1, times[s.ID], "postings of %s version %d", s.Key, s.Version)
		delete(times, s.ID)
	}
	require.Empty(t, times, "postings of sales that were never committed")
}

// requireKeyOrder requires that the events of each key were handled in the order of their versions.
func (sys *testSystem) requireKeyOrder(t *testing.T) {
	t.Helper()
	last := make(map[string]int64)
	for _, p := range sys.handledEvents(t) {
		require.Greater(t, p.Version, last[p.Key], "%s is out of order", p.Key)
		last[p.Key] = p.Version
	}
}

// logDeliveryLag logs the time from publishing to handling the events. It asserts nothing, because a limit would fail on a busy machine.
func (sys *testSystem) logDeliveryLag(t *testing.T) {
	t.Helper()
	sold := make(map[string]time.Time)
	for _, s := range sys.publishedEvents(t) {
		sold[s.ID] = s.Time
	}
	var lags []time.Duration
	for _, p := range sys.handledEvents(t) {
		lags = append(lags, p.Time.Sub(sold[p.Cause]))
	}
	slices.Sort(lags)
	if n := len(lags); n > 0 {
		t.Logf("lag of %d events: p50 %s, p99 %s, longest %s", n, lags[n/2], lags[n*99/100], lags[n-1])
	}
}

// runToCompletion runs the system after a crash, and requires that every published event is handled exactly once.
func (sys *testSystem) runToCompletion(t *testing.T) {
	t.Helper()
	sys.startConsumerAndOutboxes(t)
	sys.awaitExactlyOnce(t)
	sys.requireKeyOrder(t)
}

// backlog counts the publishing module's unfinished deliveries to its only subscriber.
func (sys *testSystem) backlog(t testingT) model.Backlog {
	t.Helper()
	backlog, err := sys.shop.Ports().Log.Backlog(t.Context())
	require.NoError(t, err)
	require.LessOrEqual(t, len(backlog), 1)
	return cmp.Or(backlog...)
}

// awaitHandledCount waits until the subscriber has handled the given number of events.
func (sys *testSystem) awaitHandledCount(t *testing.T, count int) {
	t.Helper()
	require.Eventually(t, func() bool { return len(sys.handledEvents(t)) == count }, waitTimeout, time.Millisecond)
}

// copyableStore wraps a store so that a test can copy its files consistently. Each write holds a read lock. The test takes the write
// lock while it copies the files.
type copyableStore struct {
	Store
	writeLock *sync.RWMutex
}

func (s copyableStore) lock() (unlock func()) {
	s.writeLock.RLock()
	return s.writeLock.RUnlock
}

func (s copyableStore) Update(ctx context.Context, fn func(context.Context) error) error {
	defer s.lock()()
	return s.Store.Update(ctx, fn)
}

func (s copyableStore) Ports() *model.Ports {
	p := s.Store.Ports()
	locked := lockedPorts{p.Log, p.Admin, p.Inbox, s.lock}
	p.Log = locked
	p.Admin = locked
	p.Inbox = locked
	return p
}

// lockedPorts are the ports of a copyableStore that write.
type lockedPorts struct {
	model.LogPort
	model.AdminPort
	model.InboxPort
	lock func() (unlock func())
}

func (s lockedPorts) HandleOne(ctx context.Context, r model.Receipt, fn func(context.Context) error) (bool, error) {
	defer s.lock()()
	return s.InboxPort.HandleOne(ctx, r, fn)
}

func (s lockedPorts) HandleBatch(ctx context.Context, effects []*model.Effect) error {
	defer s.lock()()
	return s.InboxPort.HandleBatch(ctx, effects)
}

func (s lockedPorts) SaveOutcomes(ctx context.Context, outcomes []model.Outcome) error {
	defer s.lock()()
	return s.LogPort.SaveOutcomes(ctx, outcomes)
}

func (s lockedPorts) Forget(ctx context.Context, before time.Time, limit int) (int, error) {
	defer s.lock()()
	return s.LogPort.Forget(ctx, before, limit)
}

func (s lockedPorts) ForgetReceipts(ctx context.Context, before time.Time, limit int) (int, error) {
	defer s.lock()()
	return s.InboxPort.ForgetReceipts(ctx, before, limit)
}

func (s lockedPorts) Retry(ctx context.Context, f model.Filter, rules model.RetryRules) ([]model.Delivery, []model.Overtaken, error) {
	defer s.lock()()
	return s.AdminPort.Retry(ctx, f, rules)
}

func (s lockedPorts) Drop(ctx context.Context, f model.Filter) ([]int64, error) {
	defer s.lock()()
	return s.AdminPort.Drop(ctx, f)
}

func (s lockedPorts) Replay(
	ctx context.Context, subscriber, replay string, topics []string, f model.Filter, committed func([]model.Delivery),
) (int, error) {
	defer s.lock()()
	return s.AdminPort.Replay(ctx, subscriber, replay, topics, f, committed)
}

// simulateCrash simulates killing the process now. It returns a new system on a copy of the database files, opened but not started. The old
// system keeps running, but the test ignores it.
func (sys *testSystem) simulateCrash(t *testing.T) *testSystem {
	t.Helper()
	sys.writeLock.Lock()
	defer sys.writeLock.Unlock()
	return sys.copyFiles(t)
}

// copyFiles returns a new system on a copy of the database files. The caller must ensure that nothing is being written.
func (sys *testSystem) copyFiles(t *testing.T) *testSystem {
	t.Helper()
	next := &testSystem{setup: sys.setup, settings: sys.settings, dir: t.TempDir(), writeLock: new(sync.RWMutex)}
	sys.shop.Image(t, next.dir)
	sys.till.Image(t, next.dir)
	next.openStores(t)
	return next
}
