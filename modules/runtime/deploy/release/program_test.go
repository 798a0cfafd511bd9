package release_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/broker"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/messaging/outlets"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// site runs the releases of a program on the same data, one after the other.
type site struct {
	t       *testing.T
	dir     string
	server  *moduledb.Server
	accept  []string
	inlets  []broker.Inlet
	outlets []outlets.Destination
	// placed names the modules of the node. If it is nil, the node has all.
	placed []string
	// warnings receives the log of the next release, if it is set.
	warnings io.Writer

	*node
}

// node has the values of the program's first module.
type node struct {
	host   *kernel.Host
	db     *sql.DB
	outbox *delivery.Outbox
	runs   *steps.Store
}

func onEachEngine(t *testing.T, test func(*testing.T, *site)) {
	t.Helper()
	testenv.Slow(t)
	for _, engine := range []string{"sqlite", "postgres"} {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			s := &site{t: t, dir: t.TempDir()}
			if engine == "postgres" {
				database, err := postgres.Parse(postgrestest.Database(t))
				require.NoError(t, err)
				s.server = &moduledb.Server{Database: database, Writers: 1}
			}
			t.Cleanup(s.stop)
			test(t, s)
		})
	}
}

// replica returns another node's view of the site.
func (s *site) replica() *site {
	other := &site{t: s.t, dir: s.t.TempDir(), server: s.server}
	s.t.Cleanup(other.stop)
	return other
}

func (s *site) wire(version string, all []modules.Module) (n *node, placed []string) {
	s.t.Helper()
	type flows struct {
		fx.In

		Runs *steps.Store `optional:"true"`
	}
	n = new(node)
	all = slices.Clone(all)
	all[0] = all[0].With(fx.Invoke(func(db *sql.DB, o *delivery.Outbox, f flows) { n.db, n.outbox, n.runs = db, o, f.Runs }))
	p := kernel.Placement{All: kernel.OpenAll(all...), Placed: s.placed, Delivery: model.DefaultSettings(), Accept: s.accept, Inlets: s.inlets, Outlets: s.outlets}
	p.Delivery.MinFree = 0
	if p.Placed == nil {
		p.Placed = kernel.Names(kernel.OpenAll(all...))
	}
	own := modules.Node{Name: uuid.New().String(), Boot: uuid.New().String(), Version: version, DataDir: s.dir}
	own.Server = func(string) *moduledb.Server { return s.server }
	log := slog.New(slog.NewTextHandler(cmp.Or(s.warnings, io.Discard), &slog.HandlerOptions{Level: slog.LevelWarn}))
	newMetrics := func() prometheus.Registerer { return prometheus.NewRegistry() }
	require.NoError(s.t, p.Wire(log, wiring.ExportValues(own), wiring.Populate(&n.host), wiring.Export(newMetrics)))
	return n, p.Placed
}

func (s *site) stop() {
	if s.node != nil {
		require.NoError(s.t, s.host.StopModules(context.WithoutCancel(s.t.Context()), s.host.Placed()...))
		s.node = nil
	}
}

// deploy replaces the running release, and returns the names for which that is refused. It uses up s.accept.
func (s *site) deploy(version string, all ...modules.Module) (refused string) {
	s.t.Helper()
	s.stop()
	n, placed := s.wire(version, all)
	s.accept = nil
	err := n.host.StartModules(s.t.Context(), placed...)
	if e, ok := errors.AsType[*release.RefusedError](err); ok {
		return cmp.Or(e.AcceptableNames(), e.Findings[0].Name) // some cannot be accepted
	}
	require.NoError(s.t, err)
	s.node = n
	return ""
}

// check returns the level, the name and the counts of each finding that holon does not handle.
func (s *site) check(version string, all ...modules.Module) string {
	s.t.Helper()
	n, _ := s.wire(version, all)
	report, err := n.host.CheckStores(s.t.Context())
	require.NoError(s.t, err)
	for _, db := range n.host.Stores() {
		require.NoError(s.t, db.Close(s.t.Context()))
	}
	var found []string
	for _, f := range report.Findings {
		if f.Level != release.Handled {
			found = append(found, fmt.Sprint(f.Level, " ", f.Name, strings.TrimPrefix(f.Text(), f.Change)))
		}
	}
	return strings.Join(found, "; ")
}

func (s *site) write(ctx context.Context, fn func(context.Context) error) {
	s.t.Helper()
	require.NoError(s.t, storage.Transact(ctx, s.db, fn))
}

func (s *site) publish(ctx context.Context, f contract.Fact) {
	s.t.Helper()
	s.write(ctx, func(ctx context.Context) error { return s.outbox.Publish(ctx, f) })
}

func (s *site) setTimer(ctx context.Context, f contract.Fact) {
	s.t.Helper()
	s.write(ctx, func(ctx context.Context) error { return s.outbox.PublishAt(ctx, time.Now().Add(time.Hour), f) })
}

// awaitRows waits until a FROM clause has the given number of rows.
func (s *site) awaitRows(want int, from string) {
	s.t.Helper()
	require.Eventually(s.t, func() bool {
		var count int
		err := s.db.QueryRowContext(s.t.Context(), `SELECT count(*) FROM `+from).Scan(&count)
		return err == nil && count == want
	}, time.Minute, 5*time.Millisecond, from)
}

func (s *site) awaitRuns(want int, status steps.Status) {
	s.t.Helper()
	s.awaitRows(want, `holon_flow_runs WHERE status = '`+string(status)+`'`)
	s.awaitRows(0, `deliveries`)
}

type invoice struct{ Number string }

func byNumber(i invoice) string { return i.Number }

func topicOf[E any](name string, key func(E) string) contract.Topic[E] {
	return contract.Topic[E]{Name: name, Schema: 1, Key: key}
}

func moduleOf(name string, topics ...contract.AnyTopic) modules.Module {
	return modules.New(contract.Contract{Module: name, Major: 1, Topics: topics}, modules.Database(nil))
}

// postpone is a handler whose events keep waiting.
func postpone(context.Context, invoice) error { return status.New(status.Unavailable, "", "closed") }

// billing is a module whose flow waits for a payment.
type billing[In, Event any] struct {
	modules.Module
	collect steps.Flow[In]
	paid    contract.Topic[Event]
}

func newBilling[In, Event any](key func(In) string, signalKey func(Event) string) (b billing[In, Event]) {
	b.collect = steps.Flow[In]{Name: "bill.collect", Key: key}
	b.paid = topicOf("bill.paid", func(Event) string { return "all" })
	b.Module = moduleOf("bill", b.paid).With(modules.Flow(b.collect, func(r *steps.Run, _ In) error {
		_, err := steps.Await(r, b.paid, time.Hour)
		return err
	}, modules.Signal(b.paid, signalKey)))
	return b
}

func (b billing[In, Event]) start(ctx context.Context, s *site, input In) (started bool) {
	s.t.Helper()
	s.write(ctx, func(ctx context.Context) (err error) {
		started, err = b.collect.Start(ctx, s.runs, input)
		return err
	})
	return started
}

// withTopic returns a copy of m whose contract has one more topic.
func withTopic(m modules.Module, topic contract.AnyTopic) modules.Module {
	opened := kernel.Open(m)
	opened.Contract.Topics = append(slices.Clip(opened.Contract.Topics), topic)
	return modules.Module(kernel.Seal(opened))
}
