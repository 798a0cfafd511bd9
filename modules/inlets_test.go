package modules_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/broker"
	"holon/modules/modulestest/testenv"
	"holon/modules/storage"
	"holon/modules/storage/postgres"
	"holon/modules/storage/postgres/postgrestest"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
)

const (
	within = 30 * time.Second
	look   = 5 * time.Millisecond
)

type payment struct {
	Account string `json:"account"`
	N       int64  `json:"n"`
}

var (
	settled = contract.Topic[payment]{Name: "pay.settled", Schema: 1, Version: func(p payment) int64 { return p.N }, Key: func(p payment) string {
		if p.Account == "boom" {
			panic("no such account")
		}
		return p.Account
	}}
	refunded = contract.Topic[payment]{Name: "pay.refunded", Schema: 1}
	// audited has no subscriber.
	audited = contract.Topic[payment]{Name: "pay.audited", Schema: 1}
	book    = contract.Subscriber{Name: "pay.book", Topics: []contract.AnyTopic{settled, refunded}, Replayable: true}
)

// list is safe for concurrent use.
type list[T any] struct {
	mu    sync.Mutex
	items []T
}

func (l *list[T]) add(item T) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.items = append(l.items, item)
}

func (l *list[T]) len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.items)
}

func (l *list[T]) all() []T {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.items)
}

// ledger has what the module pay has done, on all of its nodes.
type ledger struct {
	booked, watched list[payment]
	// away makes the subscriber postpone its events.
	away atomic.Bool
}

func (l *ledger) module() modules.Module {
	handle := func(ctx context.Context, p payment) error {
		if l.away.Load() {
			return errAway
		}
		return storage.AfterCommit(ctx, func() { l.booked.add(p) })
	}
	topics := []contract.AnyTopic{audited, settled, refunded}
	return modules.Module{
		Name: "pay", Contract: contract.Contract{Topics: topics}, Inbound: topics,
		Subscribers: []contract.Subscriber{book}, Watches: []contract.AnyTopic{settled},
		Offer: fx.Options(
			modules.Storage(func() (fs.FS, error) { return fstest.MapFS{}, nil }),
			modules.Subscriptions(func() []events.Subscription {
				return []events.Subscription{events.Subscribe(book, events.On(settled, handle), events.On(refunded, handle))}
			}),
			modules.Watches(func() []events.Watcher {
				return []events.Watcher{events.Watch(settled, func(_ context.Context, p payment) { l.watched.add(p) })}
			}),
		),
	}
}

// source is a broker whose messages the test stores itself.
type source struct {
	shared bool
	opened atomic.Int64
	// broken is the error of Open.
	broken atomic.Pointer[error]
	sink   atomic.Pointer[broker.Sink]
}

func (*source) String() string { return "queue payments" }
func (s *source) Shared() bool { return s.shared }

func (s *source) Open(broker.Env) (broker.Receiver, error) {
	s.opened.Add(1)
	if err := s.broken.Load(); err != nil {
		return nil, *err
	}
	return s, nil
}

func (s *source) Receive(ctx context.Context, sink broker.Sink) error {
	s.sink.Store(&sink)
	defer s.sink.Store(nil)
	sink.Connected()
	<-ctx.Done()
	return ctx.Err()
}

// setup says how to start a node of the module pay.
type setup struct {
	ledger *ledger
	// dir is the data dir, and database the address of a server; both may be empty.
	dir, database string
	shared        bool
	change        func(*modules.Placement)
}

// node runs the module pay with the inlet bank.
type node struct {
	*ledger
	host    *modules.Host
	source  *source
	metrics *prometheus.Registry
	lines   list[string]
}

// Write takes a line of the node's log.
func (n *node) Write(line []byte) (int, error) {
	n.lines.add(string(line))
	return len(line), nil
}

func (n *node) logged(text string) int { return strings.Count(strings.Join(n.lines.all(), ""), text) }

var boots atomic.Int64

func wire(t testing.TB, s setup) (*node, error) {
	t.Helper()
	n := &node{ledger: s.ledger, source: &source{shared: s.shared}}
	if n.ledger == nil {
		n.ledger = new(ledger)
	}
	p := modules.Placement{All: []modules.Module{n.module()}, Placed: []string{"pay"}, Delivery: events.DefaultSettings(), Inlets: []broker.Inlet{{
		Name: "bank", Module: "pay", Kind: "test", Source: n.source, Topic: settled.Name,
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
		own.Server = func(string) *storage.Server { return &storage.Server{Database: config} }
	}
	return n, p.Wire(slog.New(slog.NewTextHandler(n, nil)), fx.Supply(own), fx.Populate(&n.host), fx.Provide(func() prometheus.Registerer {
		n.metrics = prometheus.NewRegistry()
		return n.metrics
	}))
}

func start(t testing.TB, s setup) *node {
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

// onBoth runs a test on a file and on PostgreSQL.
func onBoth(t *testing.T, test func(t *testing.T, s setup)) {
	t.Helper()
	t.Parallel()
	t.Run("file", func(t *testing.T) {
		t.Parallel()
		test(t, setup{shared: true})
	})
	t.Run("postgres", func(t *testing.T) {
		testenv.SkipIfShort(t)
		testenv.SkipIfRace(t)
		t.Parallel()
		test(t, setup{shared: true, database: postgrestest.Database(t)})
	})
}

func (n *node) state() modules.InletState { return n.host.Inlets()[0] }

// counts are stored, repeated, parked and ignored.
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

func (n *node) await(t testing.TB, state string) modules.InletState {
	t.Helper()
	require.Eventually(t, func() bool { return n.state().State == state }, within, look, "the inlet is not %s", state)
	return n.state()
}

func (n *node) sink(t testing.TB) broker.Sink {
	t.Helper()
	require.Eventually(t, func() bool { return n.source.sink.Load() != nil }, within, look)
	return *n.source.sink.Load()
}

func (n *node) store(t testing.TB, batch ...broker.Message) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	require.NoError(t, n.sink(t).Store(ctx, batch), n.state().Reason)
}

// settle waits until no delivery is open.
func (n *node) settle(t testing.TB) {
	t.Helper()
	require.Eventually(t, func() bool {
		backlog, err := n.host.Events().Backlog(t.Context())
		return err == nil && !slices.ContainsFunc(backlog, func(b events.ModuleBacklog) bool { return b.Open > 0 })
	}, within, look)
}

// entries returns the deliveries, the oldest first.
func (n *node) entries(t testing.TB, state events.State) []events.Entry {
	t.Helper()
	entries, err := n.host.Events().List(t.Context(), events.Filter{State: state, Limit: 100})
	require.NoError(t, err)
	slices.Reverse(entries)
	return entries
}

func (n *node) payload(t testing.TB, e events.Entry) string {
	t.Helper()
	event, _, err := n.host.Events().Event(t.Context(), e.Event.ID)
	require.NoError(t, err)
	return string(event.Data)
}

// plain is a message in plain JSON.
func plain(id, account string, n int) broker.Message {
	return broker.Message{ID: id, Body: fmt.Appendf(nil, `{"account": %q, "n": %d}`, account, n)}
}

// cloud is a CloudEvent in binary mode.
func cloud(source, id, typ, data string) broker.Message {
	return broker.Message{Body: []byte(data), Attributes: map[string]string{"specversion": "1.0", "source": source, "id": id, "type": typ}}
}

var (
	errBroken = errors.New("password_file: no such file")
	errAway   = status.New(status.Unavailable, "", "the ledger is away")
)
