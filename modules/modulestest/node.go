package modulestest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/broker"
	"holon/modules/internal/wiring"
	"holon/modules/modulestest/testenv"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/web"
)

// How long Settled waits, and how often it looks.
const (
	waitTimeout  = 30 * time.Second
	pollInterval = 10 * time.Millisecond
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
	feeds map[string]feedSource
}

// Start runs the modules until the test ends or Stop is called. Depending on the mode, they share one node or each has its own.
func Start(t *testing.T, mode Mode, placed []modules.Module, options ...Option) *Node {
	t.Helper()
	c := newConfig(t.TempDir(), options...)
	if mode.postgres || allOnPostgres(t) {
		c.database = databaseForDir(t, c.dir)
	}
	n := &Node{t: t, placed: placed, Dir: c.dir, Database: c.database, feeds: c.addFeeds(placed)}
	t.Cleanup(n.Stop)
	if mode.separateNodes {
		n.peers = newPeers(t, c, placed)
		for _, p := range n.peers {
			n.units = append(n.units, p.unit)
		}
	} else {
		n.units = []*unit{newUnit(t, c, placed, modules.Names(placed), mode.strict)}
		n.Metrics = n.units[0].metrics
	}
	for name := range c.settingsChanges {
		require.True(t, slices.ContainsFunc(placed, func(m modules.Module) bool { return m.Name == name && m.Settings != nil }),
			"modulestest.Settings names module %s, which the test does not run or which has no settings", name)
	}
	for _, u := range n.units {
		n.API = cmp.Or(u.api, n.API)
	}
	n.start()
	return n
}

// Each runs a test once in every mode, as parallel subtests, each on a fresh node that runs the given modules. With -short it uses only the
// last mode, since calls that work between nodes nearly always work in one process.
func Each(t *testing.T, placed []modules.Module, test func(*testing.T, *Node), options ...Option) {
	t.Helper()
	c := newConfig("", options...)
	modes := Modes()
	if c.together {
		modes = slices.DeleteFunc(modes, func(m Mode) bool { return m.separateNodes })
	}
	shortMode := modes[len(modes)-1]
	if c.alsoOnPostgres {
		modes = append(modes, shortMode.OnPostgres())
	}
	for _, mode := range modes {
		t.Run(mode.Name, func(t *testing.T) {
			if mode != shortMode {
				testenv.SkipIfShort(t)
			}
			t.Parallel()
			test(t, Start(t, mode, placed, options...))
		})
	}
}

// start has all parts listen, starts each after those that it needs, and connects them.
func (n *Node) start() {
	for _, p := range n.peers {
		p.listen()
	}
	for _, u := range n.unitsInStartOrder() {
		require.NoError(n.t, u.start(n.t.Context()))
	}
	for _, p := range n.peers {
		callees := modules.Names(n.placed) // of the gateway and of the test
		if p.unit.api == nil && len(p.unit.placed) == 1 {
			callees = n.dependencies(p.name)
		}
		p.connect(n.t, callees)
	}
}

// Stop stops the node. A test may call it early, and more than once.
func (n *Node) Stop() {
	var errs []error
	for _, u := range slices.Backward(n.unitsInStartOrder()) {
		errs = append(errs, u.stop())
	}
	for _, p := range n.peers {
		errs = append(errs, p.close())
	}
	require.NoError(n.t, errors.Join(errs...))
}

// Restart stops a module and starts a new run of it on the same data, as holon restart does.
func (n *Node) Restart(t *testing.T, module string) {
	t.Helper()
	host := n.unitFor(module).host
	require.NoError(t, host.CanRestart(module))
	require.NoError(t, host.StopModules(t.Context(), module))
	require.NoError(t, host.StartModules(t.Context(), module))
}

// Withdraw makes a module unavailable, as if no node ran it; Serve brings it back.
func (n *Node) Withdraw(module string) { n.unitFor(module).host.Withdraw(module) }

// Serve undoes Withdraw.
func (n *Node) Serve(module string) {
	u := n.unitFor(module)
	u.dispatcher.Serve(module)
	u.adapter.Serve(module)
}

// Events lets a test inspect and control deliveries, in the modes that run all modules on one node.
func (n *Node) Events() *events.Admin {
	n.t.Helper()
	require.Len(n.t, n.units, 1, "Node.Events needs a mode that runs all modules on one node: pass modulestest.Together() to Each")
	return n.units[0].host.Events()
}

// AwaitEvents waits until every announced event has had its effect and has reached its watchers. It does not wait for parked events.
func (n *Node) AwaitEvents(t *testing.T) {
	t.Helper()
	require.Eventually(t, func() bool {
		var finished, enqueued uint64
		for _, u := range n.units {
			finished += u.watchHub.FinishedCount()
		}
		hasBacklog := slices.ContainsFunc(n.units, func(u *unit) bool {
			backlog, err := u.host.Events().Backlog(t.Context())
			require.NoError(t, err)
			return slices.ContainsFunc(backlog, func(b events.ModuleBacklog) bool { return b.Open > 0 })
		})
		for _, u := range n.units {
			enqueued += u.watchHub.EnqueuedCount()
		}
		return !hasBacklog && finished == enqueued
	}, waitTimeout, pollInterval,
		"events are still pending after %s: a handler may keep failing, or a module may be stopped. Pass modulestest.Log to see the node's log", waitTimeout)
}

// Feed sends a message to an Inbound topic through an inlet, and returns when it is stored. Call [Node.Settled] to wait for its effect.
// A []byte is sent as it is, and any other data as JSON. A message with an id that the topic has had is a repeat, and a bad one is parked.
func (n *Node) Feed(t *testing.T, topic contract.AnyTopic, id string, data any) {
	t.Helper()
	name := topic.Info().Name
	source := n.feeds[name]
	require.NotNil(t, source, "no module of this node has %s in its Inbound topics", name)
	body, isRaw := data.([]byte)
	if !isRaw {
		var err error
		body, err = json.Marshal(data)
		require.NoError(t, err, "cannot encode the message as JSON")
	}
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	for {
		select {
		case sink := <-source:
			if sink.Store(ctx, []broker.Message{{ID: id, Body: body}}) == nil {
				return
			}
			<-time.After(pollInterval) // the module restarts
		case <-ctx.Done():
			require.FailNow(t, "the module has not stored the message in time: it is stopped, or its backlog is full", "topic %s", name)
		}
	}
}

// unitFor returns the part that runs a module; any, when none does.
func (n *Node) unitFor(module string) *unit {
	for _, u := range n.units {
		if slices.Contains(u.placed, module) {
			return u
		}
	}
	return n.units[0]
}

// unitsInStartOrder returns the parts that run modules, in the order of a start.
func (n *Node) unitsInStartOrder() (units []*unit) {
	if len(n.units) <= 1 {
		return n.units
	}
	for _, name := range wiring.SortByDependencies(modules.Names(n.placed), n.dependencies) {
		units = append(units, n.unitFor(name))
	}
	return units
}

// dependencies returns the modules that a module may call.
func (n *Node) dependencies(module string) []string {
	m := n.placedModule(module)
	return slices.Concat(m.Needs, m.Uses)
}

// placedModule returns the placed module with this name, or fails the test.
func (n *Node) placedModule(name string) modules.Module {
	n.t.Helper()
	i := slices.IndexFunc(n.placed, func(m modules.Module) bool { return m.Name == name })
	require.NotEqual(n.t, -1, i, "the test does not run module %s: add it to the modules of Start or Each", name)
	return n.placed[i]
}
