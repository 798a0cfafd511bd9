package modules_test

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/go-kit/kit/sd"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/peers/mesh"
	"holon/transport/runtime/peers/trust"
)

// testCluster is a set of nodes with real sockets and one data dir. There is no gossip: the test sets where each module runs.
type testCluster struct {
	t         *testing.T
	all       []modules.Module
	dir       string
	authority *trust.Authority
	places    map[string]*fakeInstancer
	nodes     []*clusterNode
}

type clusterNode struct {
	*kernel.Host
	instance string
	calls    *dispatch.Dispatcher
	mesh     *mesh.Node
	statuses *kernel.StatusTable
	api      *httpapi.API
}

// fakeInstancer is the sd.Instancer of one module.
type fakeInstancer struct {
	mu        sync.Mutex
	now       []string
	followers []chan<- sd.Event
}

func (p *fakeInstancer) Register(ch chan<- sd.Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.followers = append(p.followers, ch)
	ch <- sd.Event{Instances: p.now}
}

func (p *fakeInstancer) Deregister(ch chan<- sd.Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.followers = slices.DeleteFunc(p.followers, func(other chan<- sd.Event) bool { return other == ch })
}

func (*fakeInstancer) Stop() {}

func (p *fakeInstancer) set(instance string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.now = []string{instance}
	for _, ch := range slices.Concat(p.followers, p.followers, p.followers) { // a follower that receives the third copy has handled the first
		ch <- sd.Event{Instances: p.now}
	}
}

func newTestCluster(t *testing.T, all ...modules.Module) *testCluster {
	t.Helper()
	authority, err := trust.NewAuthority("test")
	require.NoError(t, err)
	s := &testCluster{t: t, all: all, dir: t.TempDir(), authority: authority, places: make(map[string]*fakeInstancer)}
	for _, m := range all {
		s.places[m.Name] = new(fakeInstancer)
	}
	return s
}

// start runs a node until the test ends.
func (s *testCluster) start(name string, placed ...string) *clusterNode {
	t, log := s.t, slog.New(slog.DiscardHandler)
	t.Helper()
	door, err := trust.NewPeerAuth(trust.Issued(s.authority, trust.Subject{Node: name, Modules: kernel.Names(kernel.OpenAll(s.all...))}), false)
	require.NoError(t, err)
	metrics, n := prometheus.NewRegistry(), new(clusterNode)
	n.mesh, err = mesh.New(mesh.Params{
		Name: name, Boot: "boot", Contracts: kernel.Contracts(kernel.OpenAll(s.all...)), Trust: door, Log: log, Metrics: metrics, Cluster: func() string { return "test" },
		Instancer: func(module string) sd.Instancer { return s.places[module] }, Version: func(string, balance.Instance) string { return "1.0.0" },
	})
	require.NoError(t, err)
	p := kernel.Placement{All: kernel.OpenAll(s.all...), Placed: placed, Settings: make(map[string]any), Delivery: model.DefaultSettings()}
	p.Delivery.MinFree = 0
	for _, m := range p.All {
		if m.Settings != nil {
			p.Settings[m.Name] = m.Settings()
		}
	}
	var out struct {
		fx.In

		API      *httpapi.API `optional:"true"`
		Handlers *adapter.Adapter
	}
	require.NoError(t, p.Wire(log, wiring.Populate(&out, &n.Host, &n.calls, &n.statuses), wiring.ExportValues(door, n.mesh, n.mesh.Remote()),
		wiring.ExportValues(modules.Node{Name: name, Boot: "boot", DataDir: s.dir, Dir: t.TempDir()}),
		wiring.Export(func() prometheus.Registerer { return metrics })))
	n.api = out.API
	require.NoError(t, n.mesh.Attach(n.calls, out.Handlers, 64))
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	n.instance = balance.Instance{ID: name + "~boot", Addr: ln.Addr().String()}.String()
	n.mesh.Listen(ln, func(error) {})
	n.mesh.Remote().Start()
	t.Cleanup(func() {
		require.NoError(t, n.StopModules(context.WithoutCancel(t.Context()), n.Placed()...))
		n.mesh.Remote().Stop()
		require.NoError(t, n.mesh.Close())
	})
	s.nodes = append(s.nodes, n)
	require.NoError(t, n.StartModules(t.Context(), placed...))
	for _, at := range s.nodes { // to the new node too
		for _, module := range at.Placed() {
			s.setInstance(module, at)
		}
	}
	return n
}

func (s *testCluster) setInstance(module string, at *clusterNode) {
	s.places[module].set(at.instance)
	for _, n := range s.nodes {
		n.Events().Wake(module)
	}
}

// move takes the steps of a move in which the target takes over the lock of the data.
func (s *testCluster) move(module string, from, to *clusterNode) {
	t := s.t
	t.Helper()
	require.NoError(t, to.Prepare(t.Context(), module))
	require.NoError(t, hold(t.Context(), from.Host, module))
	from.Remove(module)
	require.NoError(t, to.StartModules(t.Context(), module))
	s.setInstance(module, to)
}
