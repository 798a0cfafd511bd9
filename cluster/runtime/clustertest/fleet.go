package clustertest

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/stretchr/testify/require"

	"holon/cluster"
)

// Fleet is a set of test nodes on one in-memory network. The nodes are stopped when the test ends.
type Fleet struct {
	t       testing.TB
	Net     *Network
	Nodes   []*Node
	created int
}

// Node is one cluster node in a test.
type Node struct {
	*cluster.Cluster
	// Name, Boot, Addr and Gossip are the values that the node announces.
	Name, Boot, Addr, Gossip string
	fleet                    *Fleet
}

// shutdownGrace is how long memberlist's goroutines may outlive a stopped node, because they wait for their timeouts.
const shutdownGrace = 15 * time.Second

// Run runs a test with a new fleet inside a synctest bubble. Timers take no real time there, and the test must not wait for real I/O.
func Run(t *testing.T, test func(t *testing.T, f *Fleet)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		// The fake clock of synctest stops once the test has returned, so let memberlist's timeouts pass first.
		t.Cleanup(func() { <-time.After(shutdownGrace) })
		test(t, NewFleet(t))
	})
}

// NewFleet returns an empty set of test nodes. Unlike Run, it does not set up synctest's fake clock.
func NewFleet(t testing.TB) *Fleet { return &Fleet{t: t, Net: NewNetwork()} }

// Start starts nodeCount test nodes, each with a module "work". All nodes join the cluster through the fleet's first node.
func (f *Fleet) Start(nodeCount int) []*Node {
	f.t.Helper()
	from := len(f.Nodes)
	for range nodeCount {
		f.Add(nil)
	}
	return f.Nodes[from:]
}

// Add starts one node and adds it to Nodes. edit may change the node's parameters, and may be nil.
func (f *Fleet) Add(edit func(*cluster.Params)) *Node {
	f.t.Helper()
	node, err := f.New(edit)
	require.NoError(f.t, err)
	require.NoError(f.t, node.Start(f.t.Context()))
	f.t.Cleanup(node.Crash)
	f.Net.SetProbeResponder(node.Addr, node.Name+"~"+node.Boot)
	f.Nodes = append(f.Nodes, node)
	return node
}

// New creates a node like Add, but neither starts it nor adds it to Nodes.
func (f *Fleet) New(edit func(*cluster.Params)) (*Node, error) {
	f.created++
	i := f.created
	p := cluster.Params{
		Node: fmt.Sprintf("n%03d", i), Boot: Boot(), Version: "test",
		Addr:    fmt.Sprintf("10.1.%d.%d:7947", i/250, 1+i%250),
		Modules: []cluster.Module{{Name: "work", Major: 1}}, Known: []string{"work"},
		ID: NewID(""), Probe: f.Net.Probe, Log: slog.New(slog.DiscardHandler),
	}
	gossip := fmt.Sprintf("10.0.%d.%d:7946", i/250, 1+i%250)
	if len(f.Nodes) > 0 {
		p.Seeds = []string{f.Nodes[0].Gossip}
	}
	p.Transport = transportPlaceholder{addr: gossip}
	if edit != nil {
		edit(&p)
	}
	if at, ok := p.Transport.(transportPlaceholder); ok {
		gossip = at.addr
		p.Transport = f.Net.Transport(gossip)
	}
	c, err := cluster.New(p)
	return &Node{Cluster: c, Name: p.Node, Boot: p.Boot, Addr: p.Addr, Gossip: gossip, fleet: f}, err
}

// At returns an option for Fleet.Add that sets the node's gossip address in place of a generated address.
func At(addr string) func(*cluster.Params) {
	return func(p *cluster.Params) { p.Transport = transportPlaceholder{addr: addr} }
}

// transportPlaceholder carries a gossip address in Params.Transport until Fleet.New opens the real transport.
type transportPlaceholder struct {
	memberlist.Transport
	addr string
}

// Crash stops the node without notifying its peers. It does nothing if the node has already stopped.
func (n *Node) Crash() {
	n.fleet.Net.removeResponder(n.Addr, n.Name+"~"+n.Boot)
	n.Stop()
}

// MustLeave makes the node leave the cluster gracefully, and fails the test if that returns an error.
func (n *Node) MustLeave() {
	n.fleet.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	require.NoError(n.fleet.t, n.Leave(ctx))
	n.fleet.Net.removeResponder(n.Addr, n.Name+"~"+n.Boot)
}

// Await polls until condition returns true, and returns how long that took. After the timeout it fails the fleet's test with the
// description.
func (f *Fleet) Await(timeout time.Duration, description string, condition func() bool) time.Duration {
	f.t.Helper()
	return Await(f.t, timeout, description, condition)
}

// AwaitAll polls until condition is true for the cluster views of all given nodes, and returns how long that took. After the timeout
// it fails the test with the description.
func (f *Fleet) AwaitAll(nodes []*Node, timeout time.Duration, description string, condition func(*cluster.View) bool) time.Duration {
	f.t.Helper()
	return Await(f.t, timeout, description, func() bool {
		for _, n := range nodes {
			if !condition(n.View()) {
				return false
			}
		}
		return true
	})
}

// Await polls until condition returns true, and returns how long that took. After the timeout it fails the test with the description.
func Await(t testing.TB, timeout time.Duration, description string, condition func() bool) time.Duration {
	t.Helper()
	start := time.Now()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for !condition() {
		if time.Since(start) > timeout {
			require.FailNow(t, "timed out waiting for a condition", "%s, for %s", description, timeout)
		}
		<-tick.C
	}
	return time.Since(start)
}

// ID stores a cluster id in memory, for tests. It implements cluster.IDStore.
type ID struct {
	mu sync.Mutex
	id string
}

// NewID returns a store that contains id. An empty id means that none is saved yet.
func NewID(id string) *ID { return &ID{id: id} }

// Get returns the saved cluster id.
func (s *ID) Get() (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.id, nil
}

// Adopt saves the cluster id unless an id is already saved, and returns the saved id.
func (s *ID) Adopt(id string) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.id == "" {
		s.id = id
	}
	return s.id, nil
}
