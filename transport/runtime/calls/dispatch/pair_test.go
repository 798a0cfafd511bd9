package dispatch_test

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/go-kit/kit/sd"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/peers/wire"
)

// allContracts are the contracts that the nodes of a test know.
var allContracts = []contract.Contract{
	hello, {Module: "slices"}, {Module: "maps"}, {Module: "pointers"}, {Module: "times"}, {Module: "strings"}, {Module: "numbers"},
	{Module: "texts"},
}

// owner is a node that serves calls over the network.
type owner struct {
	*node
	id      string
	server  *wire.Server
	ln      net.Listener
	metrics *wire.Metrics
	// major overrides the major version of the module hello in the handshake, unless it is 0.
	major int
	// newer is served in place of hello, unless it is the zero contract.
	newer contract.Contract
	// auth authenticates callers. It may be nil.
	auth *trust.PeerAuth
}

// instance returns the owner's entry in service discovery.
func (o *owner) instance() string {
	return balance.Instance{ID: o.id, Addr: o.ln.Addr().String()}.String()
}

func newOwner(t testing.TB, id string) *owner {
	t.Helper()
	return serveNode(t, id, newNode(t, false))
}

// serveNode makes a node serve calls over the network.
func serveNode(t testing.TB, id string, n *node) *owner { return serveNodeWithAuth(t, nil, id, n) }

// serveNodeWithAuth is like serveNode, and authenticates callers.
func serveNodeWithAuth(t testing.TB, auth *trust.PeerAuth, id string, n *node) *owner {
	t.Helper()
	o := &owner{node: n, id: id, auth: auth}
	o.listen(t, "127.0.0.1:0")
	return o
}

// reserveAddr returns a loopback address on which a server can listen again after it has stopped. An open connection to the port keeps
// the system from giving it to another socket meanwhile.
func reserveAddr(t testing.TB) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	client, err := net.Dial("tcp", ln.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { _ = client.Close() })
	server, err := ln.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { _ = server.Close() })
	return ln.Addr().String()
}

// listen starts the owner's server at addr.
func (o *owner) listen(t testing.TB, addr string) {
	t.Helper()
	var err error
	o.ln, err = net.Listen("tcp", addr)
	require.NoError(t, err)
	o.metrics, err = wire.NewMetrics(prometheus.NewRegistry())
	require.NoError(t, err)
	in := balance.Instance{ID: o.id}
	var secure func(net.Conn) (net.Conn, error)
	if o.auth != nil {
		secure = o.auth.Accept
	}
	o.server, err = wire.NewServer(wire.ServerParams{
		Handler: o.HandleRequest, Secure: secure, Limits: wire.DefaultLimits(), Log: slog.New(slog.DiscardHandler), Metrics: o.metrics,
		Hello: func() wire.Hello {
			contracts := slices.Clone(allContracts)
			if o.major > 0 {
				contracts[0].Major = o.major
			}
			if o.newer.Module != "" {
				contracts[0] = o.newer
			}
			return wire.Hello{Node: in.Node(), Boot: in.Boot(), Modules: o.Offered(contracts)}
		},
	})
	require.NoError(t, err)
	o.server.Start(o.ln, func(error) {})
	t.Cleanup(func() { require.NoError(t, o.server.Close()) })
}

// discovery is a service discovery whose instances the test sets.
type discovery struct {
	instances   []string
	subscribers []chan<- sd.Event
}

func (d *discovery) Register(ch chan<- sd.Event) {
	d.subscribers = append(d.subscribers, ch)
	ch <- sd.Event{Instances: d.instances}
}
func (d *discovery) Deregister(chan<- sd.Event) {}
func (d *discovery) Stop()                      {}

func (d *discovery) set(instances ...string) {
	for _, ch := range d.subscribers {
		ch <- sd.Event{Instances: instances}
	}
}

// testWaitTimeout is how long the tests' calls wait for an instance. A first call also opens its connection in that time.
const testWaitTimeout = time.Second

// newCaller returns a node that calls hello on the instances of d.
func newCaller(t testing.TB, d *discovery) *node {
	return newCallerWithDialHook(t, d, func(*wire.Conn) {})
}

// newCallerWithDialHook is like newCaller, and passes each new connection to onDial.
func newCallerWithDialHook(t testing.TB, d *discovery, onDial func(*wire.Conn)) *node {
	t.Helper()
	return newCallerWithContracts(t, allContracts, d, onDial)
}

// newCallerWithContracts also sets the contracts that the caller uses.
func newCallerWithContracts(t testing.TB, world []contract.Contract, d *discovery, onDial func(*wire.Conn)) *node {
	t.Helper()
	return newCallerWithDialer(t, new(net.Dialer).DialContext, "caller", world, d, onDial)
}

// newCallerWithDialer also sets the caller's dial function and name.
func newCallerWithDialer(t testing.TB, dial trust.DialFunc, name string, world []contract.Contract, d *discovery, onDial func(*wire.Conn)) *node {
	t.Helper()
	n := &node{metrics: prometheus.NewRegistry(), log: &logBuffer{}, place: "remote"}
	log := slog.New(slog.NewJSONHandler(n.log, nil))
	m, err := wire.NewMetrics(n.metrics)
	require.NoError(t, err)
	me := func() wire.Hello { return wire.Hello{Node: name, Boot: "b"} }
	remote, err := dispatch.NewRemote(dispatch.RemoteParams{
		Self: name + "~b", Instancer: func(string) sd.Instancer { return d }, Modules: world, Patience: testWaitTimeout,
		Log: log, Metrics: n.metrics,
		Dial: func(ctx context.Context, in balance.Instance) (*wire.Conn, error) {
			conn, err := wire.Dial(ctx, wire.DialParams{
				Addr: in.Addr, Expect: wire.Expect{Node: in.Node(), Boot: in.Boot()}, Hello: me, Dial: dial,
				Limits: wire.DefaultLimits(), Log: log, Metrics: m,
			})
			if err == nil {
				onDial(conn)
			}
			return conn, err
		},
	})
	require.NoError(t, err)
	n.Dispatcher, err = dispatch.New(dispatch.Params{Log: log, Metrics: n.metrics, Remote: remote})
	require.NoError(t, err)
	remote.Start()
	t.Cleanup(remote.Stop)
	return n
}

// newPair returns a node whose modules run elsewhere.
func newPair(t testing.TB) *node {
	t.Helper()
	o := newOwner(t, "owner~b")
	n := newCaller(t, &discovery{instances: []string{o.instance()}})
	n.owner = o
	return n
}
