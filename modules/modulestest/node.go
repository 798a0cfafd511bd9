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
	"holon/modules/broker"
	"holon/modules/internal/clients"
	"holon/modules/internal/wiring"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/web"
)

// Node is a node in the test's own process. Its data dir is deleted after the test.
type Node struct {
	// API is the public HTTP handler, or nil if the gateway is not among the modules.
	API *web.API
	// Metrics has the node's metrics, in the modes that run all modules on one node.
	Metrics *prometheus.Registry
	Dir     string
	// Database is the address of the node's PostgreSQL database, "" in a mode with files.
	Database string

	t      *testing.T
	placed []modules.Module
	// units are its parts: one, or one for each module and one without any.
	units []*unit
	// peers connect the units. There are none if one unit runs all modules.
	peers []*peer
	// feeds are the sources of Feed, by topic.
	feeds map[string]feed
}

// Option changes a node before it starts.
type Option func(*config)

type config struct {
	dir            string
	log            *slog.Logger
	settings       map[string]func(any)
	elsewhere      []modules.Module
	delivery       []func(*events.Settings)
	inlets         []broker.Inlet
	together       bool
	alsoOnPostgres bool
	// database is Node.Database.
	database string
}

// Dir keeps the node's data in the given folder, so that the test can start another node on it. On PostgreSQL, nodes with the same folder
// get the same database, until the test that started the first one ends.
func Dir(dir string) Option { return func(c *config) { c.dir = dir } }

// Log sends the node's log to l. By default it is discarded.
func Log(l *slog.Logger) Option { return func(c *config) { c.log = l } }

// Settings changes the settings of a module; S is the type its Settings function returns.
func Settings[S any](module string, change func(S)) Option {
	return func(c *config) { c.settings[module] = func(s any) { change(s.(S)) } }
}

// Delivery changes how events are delivered.
func Delivery(change func(*events.Settings)) Option {
	return func(c *config) { c.delivery = append(c.delivery, change) }
}

// Together leaves out the modes that give each module a node of its own. Use it for tests of what one node reports, such as its metrics.
func Together() Option { return func(c *config) { c.together = true } }

// AlsoOnPostgres has Each run the test once more, on PostgreSQL: see [Mode.OnPostgres]. -short leaves that run out.
func AlsoOnPostgres() Option { return func(c *config) { c.alsoOnPostgres = true } }

// Elsewhere adds modules that the program has but no node runs. Their clients and routes exist, and calls of them fail as unavailable.
func Elsewhere(m ...modules.Module) Option {
	return func(c *config) { c.elsewhere = append(c.elsewhere, m...) }
}

// Start runs the modules until the test ends or Stop is called. Depending on the mode, they share one node or each has its own.
func Start(t *testing.T, mode Mode, placed []modules.Module, options ...Option) *Node {
	t.Helper()
	c := config{dir: t.TempDir(), log: slog.New(slog.DiscardHandler), settings: make(map[string]func(any))}
	for _, o := range options {
		o(&c)
	}
	if mode.postgres || allOnPostgres(t) {
		c.database = databaseOf(t, c.dir)
	}
	n := &Node{t: t, placed: placed, Dir: c.dir, Database: c.database, feeds: c.addFeeds(placed)}
	t.Cleanup(n.Stop)
	if mode.apart {
		n.peers = newPeers(t, &c, placed)
		for _, p := range n.peers {
			n.units = append(n.units, p.unit)
		}
	} else {
		n.units = []*unit{newUnit(t, &c, placed, modules.Names(placed), mode.strict)}
		n.Metrics = n.units[0].metrics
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

// start has all parts listen, starts each after those that it needs, and connects them.
func (n *Node) start() {
	for _, p := range n.peers {
		p.listen()
	}
	for _, u := range n.inOrder() {
		require.NoError(n.t, u.start(n.t.Context()))
	}
	for _, p := range n.peers {
		callees := modules.Names(n.placed) // of the gateway and of the test
		if p.unit.api == nil && len(p.unit.placed) == 1 {
			callees = n.needs(p.name)
		}
		p.connect(n.t, callees)
	}
}

// needs returns the modules that a module may call.
func (n *Node) needs(module string) []string {
	m := n.placed[slices.IndexFunc(n.placed, func(m modules.Module) bool { return m.Name == module })]
	return slices.Concat(m.Needs, m.Uses)
}

// Stop stops the node. A test may call it early, and more than once.
func (n *Node) Stop() {
	var errs []error
	for _, u := range slices.Backward(n.inOrder()) {
		errs = append(errs, u.stop())
	}
	for _, p := range n.peers {
		errs = append(errs, p.hangUp())
	}
	require.NoError(n.t, errors.Join(errs...))
}

// inOrder returns the parts that run modules, in the order of a start.
func (n *Node) inOrder() (units []*unit) {
	if len(n.units) <= 1 {
		return n.units
	}
	for _, name := range wiring.SortByDependencies(modules.Names(n.placed), n.needs) {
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

// Events lets a test inspect and control deliveries, in the modes that run all modules on one node.
func (n *Node) Events() *events.Admin {
	n.t.Helper()
	require.Len(n.t, n.units, 1, "each part has its own")
	return n.units[0].host.Events()
}

// AwaitEvents waits until every announced event has had its effect and has reached its watchers. It does not wait for parked events.
func (n *Node) AwaitEvents(t *testing.T) {
	t.Helper()
	require.Eventually(t, func() bool {
		var left, entered uint64
		for _, u := range n.units {
			left += u.hub.FinishedCount()
		}
		open := slices.ContainsFunc(n.units, func(u *unit) bool {
			backlog, err := u.host.Events().Backlog(t.Context())
			require.NoError(t, err)
			return slices.ContainsFunc(backlog, func(b events.ModuleBacklog) bool { return b.Open > 0 })
		})
		for _, u := range n.units {
			entered += u.hub.EnqueuedCount()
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

// Client returns a module's client, whose calls come from the given caller. S is any interface of the contract.
func Client[S any](n *Node, module string, caller contract.Caller) S {
	n.t.Helper()
	for _, m := range n.placed {
		if m.Name == module {
			client := clients.Constructors{Client: m.Client, Base: m.BaseClient}.NewClient(reflect.TypeFor[S](), n.units[len(n.units)-1].dispatcher.For(caller))
			require.True(n.t, client.IsValid(), "module %s has no client that is a %v", module, reflect.TypeFor[S]())
			return client.Interface().(S)
		}
	}
	require.FailNow(n.t, "module is not placed", module)
	panic("unreachable")
}

// As returns the test's context with a principal, as the gateway would make it from a token.
func As(t *testing.T, subject string, roles ...string) context.Context {
	t.Helper()
	return contract.WithPrincipal(t.Context(), contract.Principal{Subject: subject, Roles: roles})
}
