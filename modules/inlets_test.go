package modules_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/broker"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

const (
	waitTimeout  = time.Minute
	pollInterval = 5 * time.Millisecond
)

type payment struct {
	Account string `json:"account"`
	N       int64  `json:"n"`
}

var (
	paid = contract.Topic[payment]{Name: "pay.settled", Schema: 1, Version: func(p payment) int64 { return p.N }, Key: func(p payment) string {
		if p.Account == "boom" {
			panic("no such account")
		}
		return p.Account
	}}
	refunded = contract.Topic[payment]{Name: "pay.refunded", Schema: 1}
	// audited has no subscriber.
	audited          = contract.Topic[payment]{Name: "pay.audited", Schema: 1}
	ledgerSubscriber = contract.Subscriber{Name: "pay.book", Topics: []contract.AnyTopic{paid, refunded}, Replayable: true}
)

// syncList is safe for concurrent use.
type syncList[T any] struct {
	mu    sync.Mutex
	items []T
}

func (l *syncList[T]) add(item T) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.items = append(l.items, item)
}

func (l *syncList[T]) len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.items)
}

func (l *syncList[T]) all() []T {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.items)
}

// ledger records the work of the module pay on all of its nodes.
type ledger struct {
	booked, watched syncList[payment]
	// attributes has the attributes of each booked payment.
	attributes syncList[map[string]string]
	// away makes the subscriber postpone its events.
	away atomic.Bool
}

func (l *ledger) module() modules.Module {
	handle := func(ctx context.Context, p payment) error {
		if l.away.Load() {
			return errAway
		}
		return storage.AfterCommit(ctx, func() {
			l.booked.add(p)
			l.attributes.add(events.AttributesOf(ctx))
		})
	}
	topics := []contract.AnyTopic{audited, paid, refunded}
	return modules.New(contract.Contract{Module: "pay", Topics: topics},
		modules.Inbound(topics...),
		modules.Database(nil),
		modules.Subscribe(ledgerSubscriber, modules.On(paid, handle), modules.On(refunded, handle)),
		modules.Watch(paid, func(_ context.Context, p payment) { l.watched.add(p) }))
}

// fakeSource is a broker whose messages the test stores itself.
type fakeSource struct {
	shared bool
	opened atomic.Int64
	// broken is the error of Open.
	broken atomic.Pointer[error]
	sink   atomic.Pointer[broker.Sink]
}

func (*fakeSource) String() string { return "queue payments" }
func (s *fakeSource) Shared() bool { return s.shared }

func (s *fakeSource) Open(broker.Env) (broker.Receiver, error) {
	s.opened.Add(1)
	if err := s.broken.Load(); err != nil {
		return nil, *err
	}
	return s, nil
}

func (s *fakeSource) Receive(ctx context.Context, sink broker.Sink) error {
	s.sink.Store(&sink)
	defer s.sink.Store(nil)
	sink.Connected()
	<-ctx.Done()
	return ctx.Err()
}

// nodeSetup describes how to start a node of the module pay.
type nodeSetup struct {
	ledger *ledger
	// dir is the data dir, and database the address of a server; both may be empty.
	dir, database string
	shared        bool
	change        func(*kernel.Placement)
}

// node runs the module pay with the inlet bank.
type node struct {
	*ledger
	host       *kernel.Host
	source     *fakeSource
	metrics    *prometheus.Registry
	logEntries syncList[string]
}

// Write records a line of the node's log.
func (n *node) Write(line []byte) (int, error) {
	n.logEntries.add(string(line))
	return len(line), nil
}

func (n *node) countInLog(text string) int {
	return strings.Count(strings.Join(n.logEntries.all(), ""), text)
}

var boots atomic.Int64

func wire(t testing.TB, s nodeSetup) (*node, error) {
	t.Helper()
	n := &node{ledger: s.ledger, source: &fakeSource{shared: s.shared}}
	if n.ledger == nil {
		n.ledger = new(ledger)
	}
	p := kernel.Placement{All: kernel.OpenAll(n.module()), Placed: []string{"pay"}, Delivery: model.DefaultSettings(), Inlets: []broker.Inlet{{
		Name: "bank", Module: "pay", Kind: "test", Source: n.source, Topic: paid.Name,
		Types: map[string]string{"refund": refunded.Name, "ping": ""},
	}}}
	if p.Delivery.MinFree = 0; s.change != nil {
		s.change(&p)
	}
	boot := fmt.Sprint("node", boots.Add(1))
	own := modules.Node{Name: boot, Version: "test", Boot: boot, DataDir: s.dir}
	if s.dir == "" {
		own.DataDir = t.TempDir()
	}
	if s.database != "" {
		config, err := postgres.Parse(s.database)
		require.NoError(t, err)
		own.Server = func(string) *moduledb.Server { return &moduledb.Server{Database: config} }
	}
	return n, p.Wire(slog.New(slog.NewTextHandler(n, nil)), wiring.ExportValues(own), wiring.Populate(&n.host), wiring.Export(func() prometheus.Registerer {
		n.metrics = prometheus.NewRegistry()
		return n.metrics
	}))
}

func startInletNode(t testing.TB, s nodeSetup) *node {
	t.Helper()
	n, err := wire(t, s)
	require.NoError(t, err)
	require.NoError(t, n.host.StartModules(t.Context(), "pay"))
	t.Cleanup(func() { n.stop(t) })
	return n
}

func (n *node) stop(t testing.TB) {
	t.Helper()
	require.NoError(t, n.host.StopModules(context.WithoutCancel(t.Context()), "pay"))
}

// onBothEngines runs a test on SQLite and on PostgreSQL.
func onBothEngines(t *testing.T, test func(t *testing.T, s nodeSetup)) {
	t.Helper()
	t.Parallel()
	t.Run("file", func(t *testing.T) {
		t.Parallel()
		test(t, nodeSetup{shared: true})
	})
	t.Run("postgres", func(t *testing.T) {
		testenv.Slow(t)
		testenv.SkipIfRace(t)
		t.Parallel()
		test(t, nodeSetup{shared: true, database: postgrestest.Database(t)})
	})
}

func (n *node) state() kernel.InletState { return n.host.Inlets()[0] }

// counts returns the numbers of stored, repeated, parked and ignored messages.
func (n *node) counts() [4]int64 {
	s := n.state()
	return [4]int64{s.Stored, s.Repeated, s.Parked, s.Ignored}
}

// metric returns the values of a counter or a gauge by their labels.
func (n *node) metric(t *testing.T, name string) map[string]float64 {
	t.Helper()
	families, err := n.metrics.Gather()
	require.NoError(t, err)
	values := make(map[string]float64)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			var labels []string
			for _, l := range m.GetLabel() {
				labels = append(labels, l.GetValue())
			}
			if f.GetName() == name {
				values[strings.Join(labels, " ")] = m.GetCounter().GetValue() + m.GetGauge().GetValue()
			}
		}
	}
	return values
}

func (n *node) awaitState(t testing.TB, state string) kernel.InletState {
	t.Helper()
	require.Eventually(t, func() bool { return n.state().State == state }, waitTimeout, pollInterval, "the inlet is not %s", state)
	return n.state()
}

func (n *node) sink(t testing.TB) broker.Sink {
	t.Helper()
	require.Eventually(t, func() bool { return n.source.sink.Load() != nil }, waitTimeout, pollInterval)
	return *n.source.sink.Load()
}

func (n *node) store(t testing.TB, batch ...broker.Message) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	require.NoError(t, n.sink(t).Store(ctx, batch), n.state().Reason)
}

// awaitDeliveries waits until no delivery is open.
func (n *node) awaitDeliveries(t testing.TB) {
	t.Helper()
	require.Eventually(t, func() bool {
		backlog, err := n.host.Events().Backlog(t.Context())
		return err == nil && !slices.ContainsFunc(backlog, func(b delivery.ModuleBacklog) bool { return b.Open > 0 })
	}, waitTimeout, pollInterval)
}

// entries returns the deliveries, the oldest first.
func (n *node) entries(t testing.TB, state model.State) []model.Entry {
	t.Helper()
	entries, err := n.host.Events().List(t.Context(), model.Filter{State: state, Limit: 100})
	require.NoError(t, err)
	slices.Reverse(entries)
	return entries
}

func (n *node) payload(t testing.TB, e model.Entry) string {
	t.Helper()
	event, _, err := n.host.Events().Event(t.Context(), e.Event.ID)
	require.NoError(t, err)
	return string(event.Data)
}

// plainMessage is a message in plain JSON.
func plainMessage(id, account string, n int) broker.Message {
	return broker.Message{ID: id, Body: fmt.Appendf(nil, `{"account": %q, "n": %d}`, account, n)}
}

// cloudEvent is a CloudEvent in binary mode.
func cloudEvent(source, id, typ, data string) broker.Message {
	return broker.Message{Body: []byte(data), Attributes: map[string]string{"specversion": "1.0", "source": source, "id": id, "type": typ}}
}

var (
	errBroken = errors.New("password_file: no such file")
	errAway   = status.New(status.Unavailable, "", "the ledger is away")
)
