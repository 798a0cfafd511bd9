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
	"holon/transport/trust"
	"holon/transport/wake"
)

// RestartDelay is how long a node that has ended stays away: time enough to see what goes on without it.
const RestartDelay = 10 * time.Second

// Fleet is a fleet whose nodes come back by themselves.
type Fleet struct {
	*fleet.Fleet
	// InitialNodes are the nodes that Start starts.
	InitialNodes []*fleet.Node

	report func(string)
	// startNode starts one more node, until Close.
	startNode func(*fleet.Node) error
	// restartNow has a node that is away start again at once.
	restartNow map[*fleet.Node]chan struct{}
	// supervisors are the goroutines that keep the nodes running.
	supervisors sync.WaitGroup
	cancel      context.CancelFunc
}

// NewFleet makes the folder of a demo with three nodes in one data dir. tell is told what becomes of the nodes, a line at a time.
func NewFleet(e program.Environment, report func(string)) (*Fleet, error) {
	placement := [][]string{gatewayNodeModules(e.Program), {"order"}, {"user"}}
	nodes, err := fleet.New(fleet.Options{Program: e.Program, CommandName: "demo", Env: e.Env, Placement: placement})
	if err != nil {
		return nil, err
	}
	return newFleet(nodes, len(placement), report), nil
}

// NewMonolith is NewFleet for a demo that begins with one node. Two empty ones are for a Splitter to start. Each has a data dir of its own, as
// on another machine, so they share a secret.
func NewMonolith(e program.Environment, report func(string)) (*Fleet, error) {
	s, err := fleet.LoadSettings(e.Program, fleet.Sources{Defaults: map[string]string{"cluster_secret": trust.NewSecret()}})
	if err != nil {
		return nil, err
	}
	nodes, err := fleet.New(fleet.Options{Program: e.Program, CommandName: "demo", Env: e.Env, Settings: s})
	if err != nil {
		return nil, err
	}
	nodes.Add("a", "a", append(gatewayNodeModules(e.Program), movedModules...)...)
	nodes.Add("b", "b", "none")
	nodes.Add("c", "c", "none")
	return newFleet(nodes, 1, report), nil
}

// gatewayNodeModules returns the modules that stay with the gateway.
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

// Start returns when the first nodes are ready. The first one founds the cluster that the others join.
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

// Close ends every process, whatever it is at, and removes the folder.
func (f *Fleet) Close() error {
	f.cancel()
	f.supervisors.Wait()
	return f.Fleet.Close()
}

// supervise starts a node again whenever it has ended.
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

// launch starts a node. Whoever has asked for it to come back until then has got it.
func (f *Fleet) launch(ctx context.Context, n *fleet.Node) error {
	err := n.Start(ctx)
	select {
	case <-f.restartNow[n]:
	default:
	}
	return err
}

// awaitExit returns when the process or ctx has ended. A node that somebody drains, as the console can, is stopped then: a drain is for that.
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

// KillDataNode ends the next node that has data, as kill -9 does: order first, then user. It reports whether one was there.
func (f *Fleet) KillDataNode() bool { return slices.ContainsFunc(f.Nodes[1:], (*fleet.Node).Kill) }

// RestartDownNodes has all nodes that are away start at once, and those that hang start again.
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

// KeepRestarting calls Return again and again until stop: a node may hang or end just after it has answered.
func (f *Fleet) KeepRestarting(ctx context.Context) (stop func()) {
	ctx, stop = context.WithCancel(ctx)
	f.supervisors.Go(func() {
		f.RestartDownNodes(ctx)
		wake.Every(ctx, time.Second, f.RestartDownNodes)
	})
	return stop
}
