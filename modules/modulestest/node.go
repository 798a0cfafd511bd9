package modulestest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/broker"
	"holon/modules/mail"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/messaging/mailer"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/testkit/testenv"
)

// waitTimeout limits each wait for events, messages and connections. pollInterval is the pause between two checks in AwaitEvents and
// Feed.
const (
	waitTimeout  = 30 * time.Second
	pollInterval = 10 * time.Millisecond
)

// Node runs modules in the test's own process. Create it with [Start] or [Each]. If the [Mode] gives each module a node of its own,
// one Node stands for all those nodes.
type Node struct {
	// API is the handler of the public HTTP API. It is nil if the node does not run the gateway.
	API *httpapi.API
	// Metrics is the node's metrics registry. It is nil if the [Mode] gives each module a node of its own.
	Metrics *prometheus.Registry
	// Dir is the node's data dir. Unless the option [Dir] has set it, it is a temporary folder that is deleted after the test.
	Dir string
	// Database is the address of the node's PostgreSQL database. It is empty if the modules use SQLite.
	Database string

	t      *testing.T
	placed []kernel.Module
	// holonNodes holds the holon nodes that this Node consists of. Usually one node runs all modules. If each module has its own node,
	// the list ends with an extra node from which the test makes its calls.
	holonNodes []*holonNode
	// peers hold the network connections between the nodes. The list is empty unless each module has a node of its own.
	peers []*networkedNode
	// feeds holds the fake message brokers through which Feed sends messages, keyed by topic name.
	feeds   map[string]fakeBroker
	mailbox *mailer.Mailbox
}

// Start starts the given modules, and returns when they are ready. They run until the test ends or [Node.Stop] is called. The mode
// determines whether they share one node or each gets its own.
func Start(t *testing.T, mode Mode, all []modules.Module, options ...Option) *Node {
	t.Helper()
	c := newConfig(t.TempDir(), options...)
	modulesToRun := kernel.Complete(slices.Concat(kernel.OpenAll(all...), c.elsewhere))[:len(all)]
	if mode.postgres || envSelectsPostgres(t) {
		c.database = databaseForDir(t, c.dir, c.noSuperuser)
	}
	n := &Node{t: t, placed: modulesToRun, Dir: c.dir, Database: c.database, feeds: c.addFakeBrokers(modulesToRun), mailbox: &c.mailbox}
	t.Cleanup(func() { c.parkedRuns.report(t) })
	t.Cleanup(n.Stop)
	if mode.separateNodes {
		n.addNetworkedNodes(c)
	} else {
		n.holonNodes = []*holonNode{newHolonNode(t, c, modulesToRun, kernel.Names(modulesToRun), mode.strict)}
		n.Metrics = n.holonNodes[0].metrics
	}
	for name := range c.settingsChanges {
		require.True(t, slices.ContainsFunc(modulesToRun, func(m kernel.Module) bool { return m.Name == name && m.Settings != nil }),
			"modulestest.Settings names module %s, which the test does not run or which has no settings", name)
	}
	for _, u := range n.holonNodes {
		n.API = cmp.Or(u.api, n.API)
	}
	n.start()
	return n
}

// Each runs test once for each way in which modules can call each other, as [Modes] lists them. The subtests run in parallel, and each
// gets a new node with the given modules.
//
// With -short, Each runs only the last mode: "wire", or "strict" with [Together]. Calls that work between nodes nearly always work
// within one process too.
func Each(t *testing.T, modulesToRun []modules.Module, test func(*testing.T, *Node), options ...Option) {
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
				testenv.Slow(t)
			}
			t.Parallel()
			test(t, Start(t, mode, modulesToRun, options...))
		})
	}
}

// start starts the holon nodes in the order of their modules' dependencies, and then connects the nodes to each other.
func (n *Node) start() {
	for _, p := range n.peers {
		p.listen()
	}
	for _, u := range n.nodesInStartOrder() {
		require.NoError(n.t, u.start(n.t.Context()))
	}
	for _, p := range n.peers {
		callees := kernel.Names(n.placed) // the gateway and the test may call any module
		if p.unit.api == nil && len(p.unit.placed) == 1 {
			callees = n.dependencies(p.name)
		}
		p.connect(n.t, callees)
	}
}

// Stop stops all modules, and fails the test if one of them does not stop cleanly. It is called automatically when the test ends. A
// test may also call it earlier, and more than once.
func (n *Node) Stop() {
	var errs []error
	for _, u := range slices.Backward(n.nodesInStartOrder()) {
		errs = append(errs, u.stop())
	}
	for _, p := range n.peers {
		errs = append(errs, p.close())
	}
	require.NoError(n.t, errors.Join(errs...))
}

// Restart stops a module and starts it again on the same data, as the command holon restart does. The module's constructors run again.
func (n *Node) Restart(t *testing.T, module string) {
	t.Helper()
	host := n.nodeForModule(module).host
	require.NoError(t, host.CanRestart(module))
	require.NoError(t, host.StopModules(t.Context(), module))
	require.NoError(t, host.StartModules(t.Context(), module))
}

// Withdraw makes a module unavailable to calls and requests, as if no node ran it. The module itself keeps running. [Node.Serve] makes
// it available again.
func (n *Node) Withdraw(module string) { n.nodeForModule(module).host.Withdraw(module) }

// Serve makes a module available again after [Node.Withdraw].
func (n *Node) Serve(module string) {
	u := n.nodeForModule(module)
	u.dispatcher.Serve(module)
	u.adapter.Serve(module)
}

// Events returns the API with which a test can list, retry and replay event deliveries. It fails the test unless all modules share one
// node. To ensure that, pass the option [Together] to [Each]. The result is a part of holon's workings, and may change in any release.
func (n *Node) Events() *delivery.Admin {
	n.t.Helper()
	require.Len(n.t, n.holonNodes, 1, "Node.Events needs a mode that runs all modules on one node: pass modulestest.Together() to Each")
	return n.holonNodes[0].host.Events()
}

// AwaitEvents waits until every published event has been handled by all its receivers. That includes the events of timers that are due,
// but no dead letters. It fails the test after 30 seconds.
func (n *Node) AwaitEvents(t *testing.T) {
	t.Helper()
	require.Eventually(t, func() bool {
		var finished, enqueued uint64
		for _, u := range n.holonNodes {
			finished += u.watchHub.FinishedCount()
		}
		hasBacklog := slices.ContainsFunc(n.holonNodes, func(u *holonNode) bool { return u.hasPendingEvents(t) })
		for _, u := range n.holonNodes {
			enqueued += u.watchHub.EnqueuedCount()
		}
		return !hasBacklog && finished == enqueued
	}, waitTimeout, pollInterval,
		"events are still pending after %s: a handler may keep failing, or a module may be stopped. Pass modulestest.Log to see the node's log", waitTimeout)
}

// Advance lets the time d pass for timers, retries, flows and schedules. It runs all that becomes due in order, each with the work that follows
// from it, and returns when nothing more is due. Advance(t, 0) only waits for the work that is due now.
//
// Retries have no random variation here. A topic or a schedule whose work returns status.Unavailable is tried again whenever time moves.
// While a step of a flow does so, time moves in growing steps of at least a second.
//
// time.Now and the deadlines of contexts do not move. So Advance waits for a running job, and fails the test after 30 seconds.
func (n *Node) Advance(t *testing.T, d time.Duration) {
	t.Helper()
	require.GreaterOrEqual(t, d, time.Duration(0), "time cannot move back")
	var outage time.Duration // for how long the jobs of flows have waited
	for step := min(n.awaitIdle(t), d); step > 0; step = min(n.awaitIdle(t), d) {
		if n.hasWaitingRuns(t) {
			step = min(step, pauseInOutage(outage))
			outage += step
		} else {
			outage = 0
		}
		for _, u := range n.holonNodes {
			u.clock.Advance(step) // first, because a timer wakes a flow, which reads the clock
			_, err := u.host.Events().ShortenWaits(t.Context(), step)
			require.NoError(t, err)
		}
		for _, u := range n.holonNodes { // last, because a run may set timers
			u.clock.Announce(t.Context(), u.host)
		}
		d -= step
	}
}

// hasWaitingRuns reports whether a run on an idle node waits for a service or a release.
func (n *Node) hasWaitingRuns(t *testing.T) bool {
	t.Helper()
	return slices.ContainsFunc(n.holonNodes, func(u *holonNode) bool {
		ofFlows, _ := u.openDeliveries(t)
		return ofFlows
	})
}

// awaitIdle waits until no node has work to do, and returns the time until the next is due. It needs two idle rounds in a row, because work
// may pass to a node that a round has checked already.
func (n *Node) awaitIdle(t *testing.T) (next time.Duration) {
	t.Helper()
	began := time.Now()
	for idleRounds := 0; idleRounds < 2; {
		var watched uint64 // events that watchers have yet to finish
		next = math.MaxInt64
		for _, u := range n.holonNodes {
			next = min(next, u.untilNextWork(t))
			watched += u.watchHub.EnqueuedCount() - u.watchHub.FinishedCount()
		}
		idleRounds++
		if next == 0 || watched != 0 {
			require.Less(t, time.Since(began), waitTimeout, "time cannot move, because a job, a handler or a schedule is still running")
			idleRounds = 0
			<-time.After(pollInterval / 5)
		}
	}
	return next
}

// Feed simulates a message from an external broker or webhook. topic must be in a module's Inbound list. Feed returns when the message
// is stored. Call [Node.AwaitEvents] to wait until it is handled.
//
// Data of type []byte is sent unchanged, and any other data is encoded as JSON. A second message with the same topic and id has no
// effect. An invalid message becomes a dead letter.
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
			<-time.After(pollInterval) // the module is stopping or restarting
		case <-ctx.Done():
			require.FailNow(t, "the module has not stored the message in time: it is stopped, or its backlog is full", "topic %s", name)
		}
	}
}

// Mails returns the mails that the modules have sent so far, oldest first. If a job or a step sends them, call [Node.AwaitEvents] or
// [Node.Advance] first. The mails have passed the same checks as for a real server, and have the subject and the file names that it
// would get.
//
// The list includes the links that the user module sends. It lacks the mails that go to a mail server or to userfx.Options.Sender.
func (n *Node) Mails(t *testing.T) []mail.Message {
	t.Helper()
	return n.mailbox.Messages()
}

// AwaitMails is like [Node.Mails], but first waits until there are at least count mails. Use it for the mails of the user module, which
// has a queue of its own. It fails the test after 30 seconds.
func (n *Node) AwaitMails(t *testing.T, count int) []mail.Message {
	t.Helper()
	require.Eventually(t, func() bool { return len(n.mailbox.Messages()) >= count }, waitTimeout, pollInterval,
		"the modules have sent fewer than %d mails after %s. Pass modulestest.Log to see the node's log", count, waitTimeout)
	return n.Mails(t)
}

// WithdrawMail simulates an outage of the mail server: sending fails with status.Unavailable until [Node.ServeMail] is called.
func (n *Node) WithdrawMail() { n.mailbox.SetDown(true) }

// ServeMail ends the outage that [Node.WithdrawMail] has begun.
func (n *Node) ServeMail() { n.mailbox.SetDown(false) }

// nodeForModule returns the holon node that runs a module, or the first node if none does.
func (n *Node) nodeForModule(module string) *holonNode {
	for _, u := range n.holonNodes {
		if slices.Contains(u.placed, module) {
			return u
		}
	}
	return n.holonNodes[0]
}

// nodesInStartOrder returns the holon nodes that run modules. Each node comes after the nodes whose modules it calls.
func (n *Node) nodesInStartOrder() (nodes []*holonNode) {
	if len(n.holonNodes) <= 1 {
		return n.holonNodes
	}
	for _, name := range wiring.SortByDependencies(kernel.Names(n.placed), n.dependencies) {
		nodes = append(nodes, n.nodeForModule(name))
	}
	return nodes
}

// dependencies returns the names of the modules that a module may call.
func (n *Node) dependencies(module string) []string {
	m := n.runningModule(module)
	return slices.Concat(m.Needs, m.Uses)
}

// runningModule returns the module with this name among the modules that the test runs, or fails the test.
func (n *Node) runningModule(name string) kernel.Module {
	n.t.Helper()
	i := slices.IndexFunc(n.placed, func(m kernel.Module) bool { return m.Name == name })
	require.NotEqual(n.t, -1, i, "the test does not run module %s: add it to the modules of Start or Each", name)
	return n.placed[i]
}
