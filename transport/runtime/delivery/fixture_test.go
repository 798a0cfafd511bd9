package delivery_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/consumer"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/testkit/eventstest"
)

// sale is the payload of shop's two topics. Till handles a sale by publishing it again as a posting.
type sale struct {
	Key     string `json:"key"`
	Version int64  `json:"version"`
	Note    string `json:"note,omitempty"`
}

var (
	sold   = topicOf("shop.sold")
	repaid = topicOf("shop.repaid")
	posted = topicOf("till.posted")

	ledger = contract.Subscriber{Name: "till.ledger", Topics: []contract.AnyTopic{sold, repaid}, Replayable: true}
	mirror = contract.Subscriber{Name: "archive.mirror", Topics: []contract.AnyTopic{posted}}
)

func topicOf(name string) contract.Topic[sale] {
	return contract.Topic[sale]{Name: name, Schema: 3,
		Key: func(s sale) string { return s.Key }, Version: func(s sale) int64 { return s.Version }}
}

// fixture is the module shop with its outbox, and the module till with its consumer. Tests change the fields before they call build.
type fixture struct {
	shop, till *module
	local      *bus.Local
	logs       *logRecorder
	registry   *prometheus.Registry
	metrics    *delivery.Metrics
	settings   model.Settings
	inbox      func(model.InboxPort) model.InboxPort // wraps till's inbox; may be nil
	// log, publisher and subscribers are the parameters of shop's outbox.
	log         eventLog
	publisher   model.Publisher
	subscribers []contract.Subscriber
	free        func() (int64, error)
	reusable    func() int64
	slowWrites  func(time.Duration)
	clock       *delivery.Clock
	tracer      trace.TracerProvider
	// tenant is the name of the tenant's context value, or empty.
	tenant tenancy.Name
	// stopTimeout is how long till's consumer waits for handlers when it stops. Zero keeps the default.
	stopTimeout time.Duration
	// sharesCommits lets till's handlers share transactions.
	sharesCommits bool
	// handle is till's handler. The default is post.
	handle func(ctx context.Context, s sale) error

	outbox, tillOutbox *delivery.Outbox
	consumer           *consumer.Consumer
}

// eventLog has the ports of shop that tests replace.
type eventLog interface {
	model.LogPort
	model.AdminPort
}

// newFixture opens the stores, and builds nothing yet.
func newFixture(t *testing.T) *fixture {
	t.Helper()
	dir := t.TempDir()
	h := &fixture{
		shop: openModule(t, dir, "shop"), till: openModule(t, dir, "till"), local: bus.NewLocal(), logs: &logRecorder{},
		registry: prometheus.NewPedanticRegistry(), settings: model.DefaultSettings(),
		subscribers: []contract.Subscriber{ledger, mirror}, free: func() (int64, error) { return 1 << 40, nil },
	}
	t.Cleanup(func() { require.NoError(t, h.local.Close()) })
	h.log, h.publisher, h.handle = h.shop, eventstest.OneInstance{Local: h.local}, h.post
	h.settings.Retry = []time.Duration{time.Second, 10 * time.Second}
	var err error
	h.metrics, err = delivery.NewMetrics(h.registry)
	require.NoError(t, err)
	return h
}

// build creates the outboxes and the consumer.
func (h *fixture) build(t *testing.T) {
	t.Helper()
	var err error
	h.outbox, err = delivery.NewOutbox(h.outboxParams())
	require.NoError(t, err)
	p := h.outboxParams()
	p.Module, p.Topics, p.Ports = "till", []contract.AnyTopic{posted}, h.till.Ports()
	h.tillOutbox, err = delivery.NewOutbox(p)
	require.NoError(t, err)
	h.consumer, err = delivery.NewConsumer(h.consumerParams())
	require.NoError(t, err)
}

func (h *fixture) outboxParams() delivery.OutboxParams {
	ports := h.shop.Ports()
	ports.Log = h.log
	ports.Admin = h.log
	return delivery.OutboxParams{
		Module: "shop", Topics: []contract.AnyTopic{sold, repaid}, Subscribers: h.subscribers, Ports: ports,
		Publisher: h.publisher, Settings: h.settings, Free: h.free, Reusable: h.reusable, Log: slog.New(h.logs), Metrics: h.metrics,
		Clock: h.clock, Release: "0.9.0", SlowWrites: h.slowWrites, Tenant: h.tenant,
	}
}

func (h *fixture) consumerParams() delivery.ConsumerParams {
	handle := func(ctx context.Context, s sale) error { return h.handle(ctx, s) }
	ports := h.till.Ports()
	if h.inbox != nil {
		ports.Inbox = h.inbox(ports.Inbox)
	}
	return delivery.ConsumerParams{
		Module: "till", Declared: []contract.Subscriber{ledger},
		Subscriptions: []delivery.Subscription{delivery.Subscribe(ledger, delivery.On(sold, handle), delivery.On(repaid, handle))},
		Ports:         ports, Source: h.local, Settings: h.settings, Log: slog.New(h.logs), Metrics: h.metrics,
		Clock: h.clock, Tracer: h.tracer, SharedCommits: h.sharesCommits,
	}
}

// post is till's handler.
func (h *fixture) post(ctx context.Context, s sale) error {
	return h.tillOutbox.Publish(ctx, posted.Fact(s))
}

// startConsumer starts the consumer.
func (h *fixture) startConsumer(t *testing.T) {
	t.Helper()
	require.NoError(t, h.consumer.Start(t.Context()))
	t.Cleanup(h.consumer.Stop)
}

// startOutbox starts shop's outbox.
func (h *fixture) startOutbox(t *testing.T) {
	t.Helper()
	require.NoError(t, h.outbox.Start(t.Context()))
	t.Cleanup(h.outbox.Stop)
}

// run builds and starts the consumer and shop's outbox.
func (h *fixture) run(t *testing.T) {
	t.Helper()
	h.build(t)
	h.startConsumer(t)
	h.startOutbox(t)
}

// sell publishes sales in one transaction.
func (h *fixture) sell(t *testing.T, sales ...sale) {
	t.Helper()
	require.NoError(t, h.publish(t.Context(), sold, sales...))
}

func (h *fixture) publish(ctx context.Context, topic contract.Topic[sale], sales ...sale) error {
	return h.shop.Update(ctx, func(ctx context.Context) error {
		for _, s := range sales {
			if err := h.outbox.Publish(ctx, topic.Fact(s)); err != nil {
				return err
			}
		}
		return nil
	})
}

// postings returns till's ledger in the order it was written.
func (h *fixture) postings(t *testing.T) []model.Event {
	t.Helper()
	all, err := h.till.Tail(t.Context(), "0", 1<<20)
	require.NoError(t, err)
	return all
}

// sales returns shop's log.
func (h *fixture) sales(t *testing.T) []model.Event {
	t.Helper()
	all, err := h.shop.Tail(t.Context(), "0", 1<<20)
	require.NoError(t, err)
	return all
}

// entries lists shop's deliveries in a state.
func (h *fixture) entries(t *testing.T, state model.State) []model.Entry {
	t.Helper()
	entries, err := h.shop.List(t.Context(), model.Filter{State: state})
	require.NoError(t, err)
	return entries
}

// bubble runs a test on a fake clock, which advances whenever all goroutines are blocked.
func bubble(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, test)
}

// advance advances the fake clock, and waits until all goroutines are blocked again.
func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// saveTime is the longest time until the result of a delivery is saved.
const saveTime = 50 * time.Millisecond
