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

	"holon/transport/contract"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/peers/wire"
	"holon/transport/status"
)

// Params holds the settings and dependencies of a Node.
type Params struct {
	// Name is the node's name. Boot is an ID that differs for each start of the node. Together they identify this process to its
	// peers. Release is the version of the program.
	Name, Boot, Release string
	// Contracts lists the contracts of all modules that this node may call or offer.
	Contracts []contract.Contract
	// Cluster returns the id of this node's cluster, or "" if the node has not joined one yet.
	Cluster func() string
	// Instancer returns the service discovery source that lists the nodes on which a module runs.
	//
	// Version returns which version of the module an instance runs.
	Instancer func(module string) sd.Instancer
	Version   func(module string, in balance.Instance) string
	// Guards stops the calls to a version of a module that fails too often. It may be nil.
	Guards *balance.Guards
	// Trust authenticates the connections to and from other nodes.
	Trust *trust.PeerAuth
	// Wait is the longest time that a call waits for an instance of its module. 0 means 4 s.
	Wait    time.Duration
	Log     *slog.Logger
	Metrics prometheus.Registerer
}

// Node manages one process's connections to and from other nodes. To start it, call New, Attach and Listen in this order. To stop it,
// call Drain if there is time, and then Close.
type Node struct {
	params  Params
	metrics *wire.Metrics
	remote  *dispatch.Remote

	// These fields handle incoming calls and HTTP requests, and are set by Attach. port is the HTTP server for gateways on other
	// nodes, and stays nil if this node does not accept their requests.
	dispatcher *dispatch.Dispatcher
	server     *wire.Server
	port       *adapter.Port

	// offeredMethods is the number of methods in the list that other nodes last had to fetch from this node. Methods are only ever
	// added, so the count is enough to detect a change.
	offeredMethods atomic.Int64
}

// New returns a Node. It opens no connections yet.
func New(p Params) (*Node, error) {
	n := &Node{params: p}
	var err error
	if n.metrics, err = wire.NewMetrics(p.Metrics); err != nil {
		return nil, fmt.Errorf("register metrics of connections: %w", err)
	}
	n.remote, err = dispatch.NewRemote(dispatch.RemoteParams{
		Self: n.instanceID(), Instancer: p.Instancer, Modules: p.Contracts, Patience: p.Wait, Dial: n.dial, Log: p.Log, Metrics: p.Metrics,
		Guards: p.Guards, Version: p.Version,
	})
	if err != nil {
		return nil, err
	}
	return n, nil
}

// Remote returns the client for calls to other nodes. The caller passes it to dispatch.New, and has to start and stop it.
func (n *Node) Remote() *dispatch.Remote { return n.remote }

// Attach sets the handlers for traffic from other nodes: dispatcher serves method calls, and httpAdapter serves the HTTP requests that
// their gateways forward. maxGatewayConns limits the total number of connections from these gateways. If the limit is 0, the node
// accepts no forwarded requests.
func (n *Node) Attach(dispatcher *dispatch.Dispatcher, httpAdapter *adapter.Adapter, maxGatewayConns int) (err error) {
	n.dispatcher = dispatcher
	p := wire.ServerParams{
		Handler: dispatcher.HandleRequest, Hello: n.handshakeMessage, Secure: n.params.Trust.Accept, Check: n.checkPeer, Limits: wire.DefaultLimits(), Log: n.params.Log, Metrics: n.metrics,
	}
	if maxGatewayConns > 0 {
		n.port = adapter.NewPort(httpAdapter, n.instanceID(), maxGatewayConns, n.params.Log)
		p.Other = n.port.ServeConn
	}
	n.server, err = wire.NewServer(p)
	return err
}

// Listen starts to accept connections from other nodes on ln, and closes ln when the node stops. It calls onFailure if accepting fails
// permanently.
func (n *Node) Listen(ln net.Listener, onFailure func(error)) {
	n.offeredMethods.Store(n.countOfferedMethods())
	n.server.Start(ln, onFailure)
}

// ReconnectIfMethodsAdded makes the other nodes reconnect if this node has begun to offer more methods. A peer receives the list of
// methods only when it connects. No call fails because of the reconnection.
func (n *Node) ReconnectIfMethodsAdded() {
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

// InFlight returns the number of running calls and HTTP requests from other nodes.
func (n *Node) InFlight() int {
	calls := n.server.InFlight()
	if n.port != nil {
		calls += n.port.InFlight()
	}
	return calls
}

// CloseUntrusted ends the connections from nodes that are no longer trusted.
func (n *Node) CloseUntrusted() {
	n.server.Review(n.params.Trust.Trusts)
	if n.port != nil {
		n.port.CloseUntrusted(n.params.Trust.Trusts)
	}
}

// Drain refuses new calls and requests from other nodes, and waits for those in flight until ctx ends. It returns an error if calls
// are still running then. Unfinished HTTP requests are only logged, because a download may take an hour.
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

// Close closes all incoming connections.
func (n *Node) Close() error {
	err := n.server.Close()
	if n.port != nil {
		err = errors.Join(err, n.port.Close())
	}
	return err
}

// Probe reports whether a specific node process responds at addr. node is the node's name, and boot is the ID that the process got
// when it started. Probe returns false if another process has taken over the address.
func (n *Node) Probe(ctx context.Context, addr, node, boot string) bool {
	conn, err := n.dial(ctx, balance.Instance{ID: node + "~" + boot, Addr: addr})
	if err != nil {
		return false
	}
	_ = conn.Close() // only the handshake was needed
	return true
}

// instanceID returns the id under which other nodes address this process.
func (n *Node) instanceID() string { return n.params.Name + "~" + n.params.Boot }

// handshakeMessage returns the description of this node that is sent when a connection opens.
func (n *Node) handshakeMessage() wire.Hello {
	p := &n.params
	return wire.Hello{Cluster: p.Cluster(), Node: p.Name, Boot: p.Boot, Modules: n.dispatcher.Offered(p.Contracts), Release: p.Release}
}

// nodeDigestOf05 is the wire.Module.Digest of the nodes' own contract in holon 0.5, whatever the program. Earlier releases send no digest.
const nodeDigestOf05 = "a5848b1f84b596aa"

// checkPeer rejects a peer that runs holon 0.5 or earlier, or belongs to another cluster. A side that has not joined a cluster yet fits any.
func (n *Node) checkPeer(h wire.Hello) error {
	for _, m := range h.Modules {
		if m.Name == string(contract.Node) && (m.Digest == "" || m.Digest == nodeDigestOf05) {
			return status.New(status.PermissionDenied, "node_too_old", "node %s runs holon 0.5 or earlier: stop all such nodes first", h.Node)
		}
	}
	own := n.params.Cluster()
	if own != "" && h.Cluster != "" && !trust.SameCluster(h.Cluster, own) {
		return status.New(status.PermissionDenied, "other_cluster", "node %s belongs to cluster %.8s, this one to %.8s", h.Node, h.Cluster, own)
	}
	return nil
}

// dial opens an authenticated connection to an instance.
func (n *Node) dial(ctx context.Context, in balance.Instance) (*wire.Conn, error) {
	var d net.Dialer
	return wire.Dial(ctx, wire.DialParams{
		Addr: in.Addr, Expect: wire.Expect{Node: in.Node(), Boot: in.Boot()}, Hello: n.handshakeMessage, Check: n.checkPeer,
		Dial: n.params.Trust.Dial(d.DialContext), Limits: wire.DefaultLimits(), Log: n.params.Log, Metrics: n.metrics,
	})
}

// Instance describes another node that serves a module's http.Handler.
type Instance struct {
	balance.Instance

	// Version is the version of the module, not of the program.
	Version string
}

// Follow calls onChange with the list of a module's instances on other nodes, soon after Follow is called and again after each change.
// onChange is always called from the same goroutine. stop ends the updates, and waits for a running onChange to return.
func (n *Node) Follow(module string, onChange func([]Instance)) (stop func()) {
	events := make(chan sd.Event, 1)
	var follower sync.WaitGroup
	follower.Go(func() {
		for e := range events {
			if e.Err == nil { // after an error, keep the last known instances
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

// parseRemoteInstances parses the entries that service discovery has reported for a module. It omits the instances on this node.
func (n *Node) parseRemoteInstances(module string, instances []string) (found []Instance) {
	for _, text := range instances {
		// Skip an entry that cannot be parsed. dispatch.Remote gets the same entries from service discovery, and logs the error.
		if in, err := balance.Parse(text); err == nil && in.Node() != n.params.Name {
			found = append(found, Instance{Instance: in, Version: n.params.Version(module, in)})
		}
	}
	return found
}
