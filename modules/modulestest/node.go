package modulestest

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/internal/clients"
	"holon/modules/internal/wiring"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/web"
)

// Node is a node in the test's own process, with a data dir that is gone after the test.
type Node struct {
	// API is the public HTTP handler, nil where the gateway is not among the modules.
	API *web.API
	// Metrics is where the metrics of a node that has all its modules together are read.
	Metrics *prometheus.Registry
	Dir     string
	// Database is the address of the node's PostgreSQL database, "" in a mode with files.
	Database string

	t      *testing.T
	placed []modules.Module
	// units are its parts: one, or one for each module and one without any.
	units []*unit
	// caller is whose clients a test asks.
	caller *rpc.Dispatcher
}

// Option changes a node before it starts.
type Option func(*config)

type config struct {
	dir            string
	log            *slog.Logger
	settings       map[string]func(any)
	elsewhere      []modules.Module
	delivery       []func(*events.Settings)
	together       bool
	alsoOnPostgres bool
	// database is Node.Database.
	database string
}

// Dir keeps the node's data in a folder of the test's, to start another node on it. On PostgreSQL, nodes with the same folder get the
// same database, until the test that started the first one ends.
func Dir(dir string) Option { return func(c *config) { c.dir = dir } }

// Log shows the node's log, which is otherwise discarded.
func Log(l *slog.Logger) Option { return func(c *config) { c.log = l } }

// Settings changes the settings of a module; S is the type its Settings function returns.
func Settings[S any](module string, change func(S)) Option {
	return func(c *config) { c.settings[module] = func(s any) { change(s.(S)) } }
}

// Delivery changes how events are delivered.
func Delivery(change func(*events.Settings)) Option {
	return func(c *config) { c.delivery = append(c.delivery, change) }
}

// Together leaves out the modes that give each module a node of its own, for what a node says of itself.
func Together() Option { return func(c *config) { c.together = true } }

// AlsoOnPostgres has Each run the test once more, on PostgreSQL: see [Mode.OnPostgres]. -short leaves that run out.
func AlsoOnPostgres() Option { return func(c *config) { c.alsoOnPostgres = true } }

// Elsewhere adds modules that the binary has and this node does not run: their clients and surfaces are there, and
// nobody behind them.
func Elsewhere(m ...modules.Module) Option {
	return func(c *config) { c.elsewhere = append(c.elsewhere, m...) }
}

// Start runs the modules until the test ends or Stop: on one node, or on one each where the mode says so.
func Start(t *testing.T, mode Mode, placed []modules.Module, options ...Option) *Node {
	t.Helper()
	c := config{dir: t.TempDir(), log: slog.New(slog.DiscardHandler), settings: make(map[string]func(any))}
	for _, o := range options {
		o(&c)
	}
	if mode.postgres || allOnPostgres(t) {
		c.database = databaseOf(t, c.dir)
	}
	n := &Node{t: t, placed: placed, Dir: c.dir, Database: c.database}
	t.Cleanup(n.Stop)
	if mode.apart {
		n.apart(&c)
	} else {
		n.units = []*unit{newUnit(t, &c, placed, modules.Names(placed), mode.strict, nil)}
		n.caller, n.Metrics = n.units[0].dispatcher, n.units[0].metrics
	}
	for name := range c.settings {
		require.True(t, slices.ContainsFunc(placed, func(m modules.Module) bool { return m.Name == name && m.Settings != nil }),
			"settings of module %s, which is not placed or has none", name)
	}
	for _, u := range n.units {
		if u.api != nil {
			n.API = u.api
		}
	}
	n.start()
	return n
}

// start has all parts listen, and starts each after those that it needs.
func (n *Node) start() {
	for _, u := range n.units {
		require.NoError(n.t, u.listen())
	}
	for _, u := range n.inOrder() {
		require.NoError(n.t, u.start(n.t.Context()))
	}
}

// Stop ends the node; it may be called early and again.
func (n *Node) Stop() {
	var errs []error
	for _, u := range slices.Backward(n.inOrder()) {
		errs = append(errs, u.stop())
	}
	for _, u := range n.units {
		errs = append(errs, u.hangUp())
	}
	require.NoError(n.t, errors.Join(errs...))
}

// inOrder returns the parts that run modules, in the order of a start.
func (n *Node) inOrder() (units []*unit) {
	if len(n.units) <= 1 {
		return n.units
	}
	for _, name := range wiring.Order(modules.Names(n.placed), func(name string) []string {
		m := n.placed[slices.IndexFunc(n.placed, func(m modules.Module) bool { return m.Name == name })]
		return slices.Concat(m.Needs, m.Uses)
	}) {
		units = append(units, n.unit(name))
	}
	return units
}

// Restart stops a module and starts a new run of it on the same data, as holon restart does.
func (n *Node) Restart(t *testing.T, module string) {
	t.Helper()
	host := n.unit(module).host
	require.NoError(t, host.CanRestart(module))
	require.NoError(t, host.StopModules(t.Context(), module))
	require.NoError(t, host.StartModules(t.Context(), module))
}

// Events is the desk of a node that has all its modules together.
func (n *Node) Events() *events.Office {
	n.t.Helper()
	require.Len(n.t, n.units, 1, "each part has its own")
	return n.units[0].host.Events()
}

// Settled waits until every event that was announced has had its effect and has been heard by its watchers; parked ones are not waited for.
func (n *Node) Settled(t *testing.T) {
	t.Helper()
	require.Eventually(t, func() bool {
		var left, entered uint64
		for _, u := range n.units {
			left += u.hub.Left()
		}
		open := slices.ContainsFunc(n.units, func(u *unit) bool {
			backlog, err := u.host.Events().Backlog(t.Context())
			require.NoError(t, err)
			return slices.ContainsFunc(backlog, func(b events.ModuleBacklog) bool { return b.Open > 0 })
		})
		for _, u := range n.units {
			entered += u.hub.Entered()
		}
		return !open && left == entered
	}, settledWithin, settledLook, "events wait for ever")
}

// How long Settled waits, and how often it looks.
const (
	settledWithin = 30 * time.Second
	settledLook   = 10 * time.Millisecond
)

// Withdraw makes a module unavailable, as if no node ran it; Serve brings it back.
func (n *Node) Withdraw(module string) { n.unit(module).host.Withdraw(module) }

// Serve undoes Withdraw.
func (n *Node) Serve(module string) {
	u := n.unit(module)
	u.dispatcher.Serve(module)
	u.adapter.Serve(module)
}

// unit returns the part that runs a module; any, when none does.
func (n *Node) unit(module string) *unit {
	for _, u := range n.units {
		if slices.Contains(u.placed, module) {
			return u
		}
	}
	return n.units[0]
}

// Client returns a module's service as the caller sees it. S is any interface of the contract.
func Client[S any](n *Node, module string, caller contract.Caller) S {
	n.t.Helper()
	for _, m := range n.placed {
		if m.Name == module {
			client := clients.Constructors{Client: m.Client, Base: m.BaseClient}.Make(reflect.TypeFor[S](), n.caller.For(caller))
			require.True(n.t, client.IsValid(), "module %s has no client that is a %v", module, reflect.TypeFor[S]())
			return client.Interface().(S)
		}
	}
	require.FailNow(n.t, "module is not placed", module)
	panic("unreachable")
}

// As is the test's context with a principal, which is what the gateway would have made of a token.
func As(t *testing.T, subject string, roles ...string) context.Context {
	t.Helper()
	return contract.WithPrincipal(t.Context(), contract.Principal{Subject: subject, Roles: roles})
}
