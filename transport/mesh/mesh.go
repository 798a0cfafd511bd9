package mesh

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-kit/kit/sd"
	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/adapter"
	"holon/transport/balance"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/status"
	"holon/transport/trust"
	"holon/transport/wire"
)

// Params are what a Node needs.
type Params struct {
	// Name and Boot identify this process to its peers; Release is the version of its program.
	Name, Boot, Release string
	// Contracts are those of all modules that this node may call or offer.
	Contracts []contract.Contract
	// Cluster returns the id of this node's cluster, "" while it has none.
	Cluster func() string
	// Instancer tells where a module runs, and Version which version of a module an instance has.
	Instancer func(module string) sd.Instancer
	Version   func(module string, in balance.Instance) string
	// Guards has the guards of modules; nil guards none.
	Guards *balance.Guards
	// Trust proves who is at the other end of a connection.
	Trust *trust.PeerAuth
	// Wait is how long a call waits for an instance at most; 0 means 4 s.
	Wait    time.Duration
	Log     *slog.Logger
	Metrics prometheus.Registerer
}

// Node is one process's end of the connections between nodes. Call New, Attach and Listen in this order, and in the end Drain,
// if there is time, and Close.
type Node struct {
	params  Params
	metrics *wire.Metrics
	remote  *rpc.Remote

	// These are set by Attach; port stays nil on a node that takes no requests of gateways.
	dispatcher *rpc.Dispatcher
	server     *wire.Server
	port       *adapter.Port

	// offeredMethods is how many methods this node offered at the last Renew, or at Listen. A method is never taken back.
	offeredMethods atomic.Int64
}

// New returns a Node without opening anything.
func New(p Params) (*Node, error) {
	n := &Node{params: p}
	var err error
	if n.metrics, err = wire.NewMetrics(p.Metrics); err != nil {
		return nil, fmt.Errorf("register metrics of connections: %w", err)
	}
	n.remote, err = rpc.NewRemote(rpc.RemoteParams{
		Self: n.instanceID(), Instancer: p.Instancer, Modules: p.Contracts, Patience: p.Wait, Dial: n.dial, Log: p.Log, Metrics: p.Metrics,
		Guards: p.Guards, Version: p.Version,
	})
	if err != nil {
		return nil, err
	}
	return n, nil
}

// Remote makes the calls to other nodes. Give it to the dispatcher, and Start and Stop it.
func (n *Node) Remote() *rpc.Remote { return n.remote }

// Attach has the dispatcher answer what other nodes ask, and the adapter what their gateways do, on at most gatewayConns
// connections. With 0 the node takes no requests of gateways.
func (n *Node) Attach(d *rpc.Dispatcher, a *adapter.Adapter, maxGatewayConns int) (err error) {
	n.dispatcher = d
	p := wire.ServerParams{
		Handler: d.HandleRequest, Hello: n.hello, Secure: n.params.Trust.Accept, Check: n.checkCluster, Limits: wire.DefaultLimits(), Log: n.params.Log, Metrics: n.metrics,
	}
	if maxGatewayConns > 0 {
		n.port = adapter.NewPort(a, n.instanceID(), maxGatewayConns, n.params.Log)
		p.Other = n.port.Take
	}
	n.server, err = wire.NewServer(p)
	return err
}

// Listen accepts the connections of other nodes on ln, and closes it in the end. It calls died when accepting fails for good.
func (n *Node) Listen(ln net.Listener, onFailure func(error)) {
	n.offeredMethods.Store(n.countOfferedMethods())
	n.server.Start(ln, onFailure)
}

// Renew has the other nodes connect anew if this one offers more methods than they were told: a node reads that once for each connection.
// No call fails because of it.
func (n *Node) Renew() {
	if n.server == nil {
		return
	}
	if now := n.countOfferedMethods(); n.offeredMethods.Swap(now) != now {
		n.server.Renew()
	}
}

func (n *Node) countOfferedMethods() (methods int64) {
	for _, m := range n.dispatcher.Offered(n.params.Contracts) {
		methods += int64(len(m.Methods))
	}
	return methods
}

// InFlight returns how many calls and requests of other nodes are running.
func (n *Node) InFlight() int {
	calls := n.server.InFlight()
	if n.port != nil {
		calls += n.port.InFlight()
	}
	return calls
}

// Review ends the connections of nodes that are not trusted any more.
func (n *Node) Review() {
	n.server.Review(n.params.Trust.Trusts)
	if n.port != nil {
		n.port.Review(n.params.Trust.Trusts)
	}
}

// Drain takes no more of other nodes and finishes what is in flight, until ctx ends. Calls that are left then are an error.
// Requests of gateways are only logged: a download may take an hour.
func (n *Node) Drain(ctx context.Context) error {
	var portDrain sync.WaitGroup
	defer portDrain.Wait()
	if n.port != nil {
		portDrain.Go(func() {
			if n.port.Drain(ctx) != nil {
				n.params.Log.Warn("requests were cut off before they ended", "of", "gateways on other nodes")
			}
		})
	}
	return n.server.Drain(ctx)
}

// Close ends all connections of other nodes.
func (n *Node) Close() error {
	err := n.server.Close()
	if n.port != nil {
		err = errors.Join(err, n.port.Close())
	}
	return err
}

// Probe reports whether that very process answers at an address. Somebody else may have the address by now.
func (n *Node) Probe(ctx context.Context, addr, node, boot string) bool {
	conn, err := n.dial(ctx, balance.Instance{ID: node + "~" + boot, Addr: addr})
	if err != nil {
		return false
	}
	_ = conn.Close() // it has said what was to be known
	return true
}

// instanceID is this process as an instance.
func (n *Node) instanceID() string { return n.params.Name + "~" + n.params.Boot }

// hello is what this node says of itself when a connection opens.
func (n *Node) hello() wire.Hello {
	p := &n.params
	return wire.Hello{Cluster: p.Cluster(), Node: p.Name, Boot: p.Boot, Modules: n.dispatcher.Offered(p.Contracts), Release: p.Release}
}

// checkCluster refuses nodes of another cluster. One that has not joined any yet may ask.
func (n *Node) checkCluster(h wire.Hello) error {
	own := n.params.Cluster()
	if own != "" && h.Cluster != "" && !trust.SameCluster(h.Cluster, own) {
		return status.New(status.PermissionDenied, "other_cluster", "node %s belongs to cluster %.8s, this one to %.8s", h.Node, h.Cluster, own)
	}
	return nil
}

// dial connects to an instance.
func (n *Node) dial(ctx context.Context, in balance.Instance) (*wire.Conn, error) {
	var d net.Dialer
	return wire.Dial(ctx, wire.DialParams{
		Addr: in.Addr, Expect: wire.Expect{Node: in.Node(), Boot: in.Boot()}, Hello: n.hello, Check: n.checkCluster,
		Dial: n.params.Trust.Dial(d.DialContext), Limits: wire.DefaultLimits(), Log: n.params.Log, Metrics: n.metrics,
	})
}

// Instance is an http.Handler module on another node.
type Instance struct {
	balance.Instance

	// Version is the module's own.
	Version string
}

// Follow tells where a module runs on other nodes, soon after the call and after each change, from one goroutine. Stop returns
// when tell is not called any more.
func (n *Node) Follow(module string, onChange func([]Instance)) (stop func()) {
	events := make(chan sd.Event, 1)
	var follower sync.WaitGroup
	follower.Go(func() {
		for e := range events {
			if e.Err == nil { // else what was known last may still be there
				onChange(n.parseRemoteInstances(module, e.Instances))
			}
		}
	})
	instancer := n.params.Instancer(module)
	instancer.Register(events)
	return sync.OnceFunc(func() {
		instancer.Deregister(events)
		close(events)
		follower.Wait()
	})
}

// parseRemoteInstances reads what an instancer says, and leaves this node out.
func (n *Node) parseRemoteInstances(module string, instances []string) (found []Instance) {
	for _, text := range instances {
		// Remote follows the same instancer, and logs what cannot be read.
		if in, err := balance.Parse(text); err == nil && in.Node() != n.params.Name {
			found = append(found, Instance{Instance: in, Version: n.params.Version(module, in)})
		}
	}
	return found
}
