package outlets_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"
	"uuid"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"
	"go.uber.org/goleak"

	"holon/modules"
	"holon/modules/broker"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/messaging/outlets"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/delivery/relay"
	"holon/transport/runtime/testkit/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// sale is the event of the test module shop. The module subscribes to its own sales, and also sends them to the outlet far.
type sale struct {
	Key string `json:"key"`
	N   int64  `json:"n"`
}

func topic(name string) contract.Topic[sale] {
	return contract.Topic[sale]{Name: name, Schema: 1, Key: func(s sale) string { return s.Key }, Version: func(s sale) int64 { return s.N }}
}

var (
	sold, returned, audited = topic("shop.sold"), topic("shop.returned"), topic("shop.audited")
	books                   = contract.Subscriber{Name: "shop.books", Topics: []contract.AnyTopic{sold}}
)

const farOutlet = "outlet.far"

// shopFixture holds the data and the broker of the module shop. Each call of start runs a new node on them.
type shopFixture struct {
	dir, database string
	broker        fakeBroker
	// booked counts the events that the subscriber books has handled.
	booked atomic.Int64
}

func onSQLite(t testing.TB) *shopFixture { return &shopFixture{dir: t.TempDir()} }

func onPostgres(t testing.TB) *shopFixture {
	testenv.Slow(t)
	return &shopFixture{database: postgrestest.Database(t)}
}

func onBothEngines(t *testing.T, test func(*testing.T, *shopFixture)) {
	t.Parallel()
	t.Run("files", func(t *testing.T) { t.Parallel(); test(t, onSQLite(t)) })
	t.Run("server", func(t *testing.T) { testenv.SkipIfRace(t); t.Parallel(); test(t, onPostgres(t)) })
}

type node struct {
	*kernel.Host

	t       testing.TB
	log     logBuffer
	metrics *prometheus.Registry
	outbox  *events.Outbox
	sql     *moduledb.Queries[sqlconn.DBTX]
	stop    func()
}

func withoutOutlet(p *kernel.Placement) { p.Outlets = nil }

func (s *shopFixture) wire(t testing.TB, changes ...func(*kernel.Placement)) (*node, error) {
	n := &node{t: t, metrics: prometheus.NewRegistry()}
	schema := fstest.MapFS{"00001_sales.sql": {Data: []byte("-- +goose Up\nCREATE TABLE sales (id text PRIMARY KEY);\n")}}
	shop := modules.New(contract.Contract{Module: "shop", Major: 1, Topics: []contract.AnyTopic{sold, returned, audited}},
		modules.Public(sold, returned),
		modules.Database(schema),
		modules.Subscribe(books, modules.On(sold, func(context.Context, sale) error { s.booked.Add(1); return nil })),
		fx.Invoke(func(o *events.Outbox, db *moduledb.DB) {
			n.outbox, n.sql = o, moduledb.Bind(db, func(_ context.Context, db sqlconn.DBTX) (sqlconn.DBTX, error) { return db, nil })
		}))
	p := kernel.Placement{
		All: kernel.OpenAll(shop), Placed: []string{"shop"}, Delivery: model.DefaultSettings(),
		Outlets: []outlets.Destination{{Name: "far", Topics: []string{sold.Name}, Target: &s.broker}},
	}
	p.Delivery.MinFree, p.Delivery.Retry = 0, []time.Duration{time.Millisecond}
	for _, change := range changes {
		change(&p)
	}
	self := modules.Node{Name: "n1", Program: "test", Version: "1.2.3", Boot: uuid.New().String(), DataDir: s.dir}
	if s.database != "" {
		database, err := postgres.Parse(s.database)
		require.NoError(t, err)
		self.DataDir, self.Server = t.TempDir(), func(string) *moduledb.Server { return &moduledb.Server{Database: database} }
	}
	self.Dir = self.DataDir
	return n, p.Wire(slog.New(slog.NewTextHandler(&n.log, nil)), wiring.Populate(&n.Host), wiring.ExportValues(self),
		wiring.Export(func() prometheus.Registerer { return n.metrics }))
}

func (s *shopFixture) start(t testing.TB, changes ...func(*kernel.Placement)) *node {
	t.Helper()
	n, err := s.wire(t, changes...)
	require.NoError(t, err)
	require.NoError(t, n.StartModules(t.Context(), "shop"))
	n.stop = sync.OnceFunc(func() { require.NoError(t, n.StopModules(context.Background(), "shop")) })
	t.Cleanup(n.stop)
	return n
}

func (n *node) publish(facts ...contract.Fact) error {
	ctx, err := contract.ContextValue[string]{Name: "tenant"}.With(n.t.Context(), "must not leave")
	require.NoError(n.t, err)
	return n.sql.Write(ctx, func(ctx context.Context, _ sqlconn.DBTX) error {
		for _, f := range facts {
			if err := n.outbox.Publish(ctx, f); err != nil {
				return err
			}
		}
		return nil
	})
}

// sell publishes sales of one key, numbered from first to last.
func (n *node) sell(key string, first, last int64) {
	n.t.Helper()
	var facts []contract.Fact
	for _, i := range numbersBetween(first, last) {
		facts = append(facts, sold.Fact(sale{key, i}))
	}
	require.NoError(n.t, n.publish(facts...))
}

// sales returns sales numbered from first to last, spread over 200 keys.
func sales(first, last int64) (facts []contract.Fact) {
	for _, i := range numbersBetween(first, last) {
		facts = append(facts, sold.Fact(sale{fmt.Sprint(i % 200), i}))
	}
	return facts
}

func numbersBetween(first, last int64) (all []int64) {
	for i := first; i <= last; i++ {
		all = append(all, i)
	}
	return all
}

func (n *node) relayState() relay.RelayState {
	lines := n.Events().RelayStates()
	return lines[slices.IndexFunc(lines, func(l relay.RelayState) bool { return l.Subscriber == farOutlet })]
}

func (n *node) backlog(subscriber string) model.Backlog {
	all, err := n.Events().Backlog(n.t.Context())
	require.NoError(n.t, err)
	for _, b := range all {
		if b.Subscriber == subscriber {
			return b.Backlog
		}
	}
	return model.Backlog{}
}

// entries returns the outlet's deliveries in a state, by key.
func (n *node) entries(state model.State) map[string]model.Entry {
	list, err := n.Events().List(n.t.Context(), model.Filter{Subscriber: farOutlet, State: state})
	require.NoError(n.t, err)
	byKey := make(map[string]model.Entry)
	for _, e := range list {
		byKey[e.Event.Key] = e
	}
	return byKey
}

func (n *node) awaitDelivered(subscriber string) {
	n.t.Helper()
	await(n.t, func() bool { return n.backlog(subscriber).Open == 0 })
}

func await(t testing.TB, done func() bool) {
	t.Helper()
	require.Eventually(t, done, 2*time.Minute, 5*time.Millisecond)
}

type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// fakeBroker implements both broker.Target and broker.Sender.
type fakeBroker struct {
	opened, closed, sends atomic.Int64
	openErr               error

	mu sync.Mutex
	// respond computes the result of Send. If it is nil, Send confirms all events.
	respond  func(context.Context, []broker.Event) error
	received []broker.Event
}

func (*fakeBroker) String() string { return "fake" }

func (b *fakeBroker) Open(broker.Env) (broker.Sender, error) {
	b.opened.Add(1)
	return b, b.openErr
}

func (b *fakeBroker) Close() error {
	b.closed.Add(1)
	return nil
}

func (b *fakeBroker) Send(ctx context.Context, batch []broker.Event) error {
	b.mu.Lock()
	respond := b.respond
	b.mu.Unlock()
	b.sends.Add(1)
	if respond != nil {
		return respond(ctx, batch)
	}
	b.record(batch...)
	return nil
}

func (b *fakeBroker) record(batch ...broker.Event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.received = append(b.received, batch...)
}

func (b *fakeBroker) respondWith(respond func(context.Context, []broker.Event) error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.respond = respond
}

func (b *fakeBroker) failWith(err error) {
	b.respondWith(func(context.Context, []broker.Event) error { return err })
}

// failKeys gives the events of some keys an error, and confirms the others.
func (b *fakeBroker) failKeys(byKey map[string]error) {
	b.respondWith(func(_ context.Context, batch []broker.Event) error {
		errs := make([]error, len(batch))
		for i, e := range batch {
			if errs[i] = byKey[e.Key()]; errs[i] == nil {
				b.record(e)
			}
		}
		return broker.Results(errs)
	})
}

func (b *fakeBroker) events() []broker.Event {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.received)
}

// versions returns the numbers of a key's events in the order of arrival. The empty key selects all events.
func (b *fakeBroker) versions(key string) (all []int64) {
	for _, e := range b.events() {
		if key == "" || e.Key() == key {
			var n int64
			_, _ = fmt.Sscan(e.Attributes["keyversion"], &n)
			all = append(all, n)
		}
	}
	return all
}
