package demo

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process/fleet"
	"holon/cmd/internal/program"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/wake"
)

// RestartDelay is how long an exited node stays down. It gives the user time to see how the cluster works without that node.
const RestartDelay = 10 * time.Second

// Fleet is the demo's temporary cluster. It restarts each node that exits.
type Fleet struct {
	*fleet.Fleet
	// InitialNodes are the nodes that run from the beginning of the demo. Other nodes start when a module moves to them.
	InitialNodes []*fleet.Node

	report func(string)
	// startNode starts a node, and restarts it after each exit until the fleet is closed. It is nil until Fleet.Start is called.
	startNode func(*fleet.Node) error
	// restartNow has a channel for each node. A send restarts the exited node at once, without waiting for RestartDelay.
	restartNow map[*fleet.Node]chan struct{}
	// supervisors are the goroutines that keep the nodes running.
	supervisors sync.WaitGroup
	cancel      context.CancelFunc
}

// keepRequests is the nodes' setting keep_requests. At the demo's rate, a request then stays in the console for about four minutes.
const keepRequests = "10000"

// NewFleet creates a temporary cluster of three nodes that share one data dir, but starts no node. report receives a message whenever
// a node exits or restarts.
func NewFleet(e program.CommandEnvironment, report func(string)) (*Fleet, error) {
	placement := [][]string{gatewayNodeModules(e.Program), {"order"}, {"user"}}
	s, err := fleet.LoadSettings(e.Program, fleet.SettingsSources{Defaults: map[string]string{"keep_requests": keepRequests}})
	if err != nil {
		return nil, err
	}
	nodes, err := fleet.New(fleet.Options{Program: e.Program, CommandName: "demo", Env: e.Env, Settings: s, Placement: placement})
	if err != nil {
		return nil, err
	}
	return newFleet(nodes, len(placement), report), nil
}

// NewMonolithFleet creates a temporary cluster in which one node has all modules. It does not start the nodes. Two more nodes have no
// modules, so that modules can move to them later. Each node has its own data dir, as on separate machines, so the nodes authenticate
// with a common secret.
func NewMonolithFleet(e program.CommandEnvironment, report func(string)) (*Fleet, error) {
	s, err := fleet.LoadSettings(e.Program, fleet.SettingsSources{Defaults: map[string]string{"cluster_secret": trust.NewSecret(), "keep_requests": keepRequests}})
	if err != nil {
		return nil, err
	}
	nodes, err := fleet.New(fleet.Options{Program: e.Program, CommandName: "demo", Env: e.Env, Settings: s})
	if err != nil {
		return nil, err
	}
	nodes.AddNode("a", "a", append(gatewayNodeModules(e.Program), movedModules...)...)
	nodes.AddNode("b", "b", "none")
	nodes.AddNode("c", "c", "none")
	return newFleet(nodes, 1, report), nil
}

// gatewayNodeModules returns the modules that always run on the gateway's node.
func gatewayNodeModules(p program.Program) []string {
	if p.HasModule("registry") {
		return []string{"gateway", "registry"}
	}
	return []string{"gateway"}
}

func newFleet(nodes *fleet.Fleet, initialCount int, report func(string)) *Fleet {
	f := &Fleet{Fleet: nodes, report: report, InitialNodes: nodes.Nodes[:initialCount], restartNow: make(map[*fleet.Node]chan struct{}), cancel: func() {}}
	for _, n := range f.Nodes {
		f.restartNow[n] = make(chan struct{}, 1)
	}
	return f
}

// Start starts InitialNodes, and waits until they have started. The first node founds the cluster that the others join.
func (f *Fleet) Start(ctx context.Context) error {
	ctx, f.cancel = context.WithCancel(ctx)
	f.startNode = func(n *fleet.Node) error {
		err := f.launch(ctx, n)
		if err == nil {
			f.supervisors.Go(func() { f.supervise(ctx, n) })
		}
		return err
	}
	for _, n := range f.InitialNodes {
		if err := f.startNode(n); err != nil {
			return err
		}
	}
	return nil
}

// Close kills all nodes, and removes the cluster's temporary folder.
func (f *Fleet) Close() error {
	f.cancel()
	f.supervisors.Wait()
	return f.Fleet.Close()
}

// supervise restarts a node after each exit, until ctx ends.
func (f *Fleet) supervise(ctx context.Context, n *fleet.Node) {
	for f.awaitExit(ctx, n); ctx.Err() == nil; f.awaitExit(ctx, n) {
		f.report(fmt.Sprintf("node %s has ended (%s); it comes back in %s, or at once with r", n.Name, n.Process().Wait(), RestartDelay))
		select {
		case <-ctx.Done():
			return
		case <-f.restartNow[n]:
		case <-time.After(RestartDelay):
		}
		switch err := f.launch(ctx, n); {
		case ctx.Err() != nil:
		case err != nil:
			f.report(fmt.Sprintf("node %s did not start: %v", n.Name, err))
		default:
			f.report(fmt.Sprintf("node %s is back", n.Name))
		}
	}
}

// launch starts a node, and discards any pending request to restart that node.
func (f *Fleet) launch(ctx context.Context, n *fleet.Node) error {
	err := n.Start(ctx)
	select {
	case <-f.restartNow[n]:
	default:
	}
	return err
}

// awaitExit waits until the node's process exits or ctx ends. If an operator drains the node meanwhile, awaitExit also stops the node,
// as would happen after a drain in production.
func (f *Fleet) awaitExit(ctx context.Context, n *fleet.Node) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.Process().Done():
			return
		case <-tick.C:
		}
		client, ready := n.AdminClient()
		var s admin.NodeStatus
		if !ready || client.Get(ctx, "/status", &s) != nil || s.DrainingSince.IsZero() {
			continue
		}
		if client.Post(ctx, "/drain", admin.DrainNodeRequest{DrainRequest: admin.DrainRequest{Exit: true}}, &admin.DrainReply{}) == nil {
			f.report(fmt.Sprintf("node %s was drained by an operator, and stops now", n.Name))
			tick.Stop()
		}
	}
}

// KillOrderOrUserNode kills the node of the order module, or the node of the user module if the first is down. It reports whether it has
// killed a node.
func (f *Fleet) KillOrderOrUserNode() bool {
	return slices.ContainsFunc(f.Nodes[1:], (*fleet.Node).Kill)
}

// RestartDownNodes makes each exited node restart at once. It also kills and restarts each node that does not respond.
func (f *Fleet) RestartDownNodes(ctx context.Context) {
	for _, n := range f.Nodes {
		if client, ready := n.AdminClient(); ready {
			if len(admin.RespondingNodes(ctx, []admin.Client{client})) > 0 || ctx.Err() != nil {
				continue
			}
			if current, _ := n.AdminClient(); current.PID == client.PID {
				n.Kill()
			}
		}
		wake.Notify(f.restartNow[n])
	}
}

// KeepRestartingDownNodes calls RestartDownNodes every second until stop is called. One call is not enough, because a node may hang or exit
// just after it has responded.
func (f *Fleet) KeepRestartingDownNodes(ctx context.Context) (stop func()) {
	ctx, stop = context.WithCancel(ctx)
	f.supervisors.Go(func() {
		f.RestartDownNodes(ctx)
		wake.Every(ctx, time.Second, f.RestartDownNodes)
	})
	return stop
}
