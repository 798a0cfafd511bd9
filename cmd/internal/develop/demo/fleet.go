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

// Away is how long a node that has ended stays away: time enough to see what goes on without it.
const Away = 10 * time.Second

// Fleet is a fleet whose nodes come back by themselves.
type Fleet struct {
	*fleet.Fleet
	// InitialNodes are the nodes that Start starts.
	InitialNodes []*fleet.Node

	tell func(string)
	// start starts one more node, until Close.
	start func(*fleet.Node) error
	// back has a node that is away start again at once.
	back map[*fleet.Node]chan struct{}
	// running are the goroutines that keep the nodes running.
	running sync.WaitGroup
	stop    context.CancelFunc
}

// NewFleet makes the folder of a demo with three nodes in one data dir. tell is told what becomes of the nodes, a line at a time.
func NewFleet(e program.Environment, tell func(string)) (*Fleet, error) {
	placement := [][]string{edgeOf(e.Program), {"order"}, {"user"}}
	nodes, err := fleet.New(fleet.Options{Program: e.Program, Verb: "demo", Env: e.Env, Placement: placement})
	if err != nil {
		return nil, err
	}
	return newFleet(nodes, len(placement), tell), nil
}

// NewMonolith is NewFleet for a demo that begins with one node. Two empty ones are for a Splitter to start. Each has a data dir of its own, as
// on another machine, so they share a secret.
func NewMonolith(e program.Environment, tell func(string)) (*Fleet, error) {
	s, err := fleet.LoadSettings(e.Program, fleet.Sources{Defaults: map[string]string{"cluster_secret": trust.NewSecret()}})
	if err != nil {
		return nil, err
	}
	nodes, err := fleet.New(fleet.Options{Program: e.Program, Verb: "demo", Env: e.Env, Settings: s})
	if err != nil {
		return nil, err
	}
	nodes.Add("a", "a", append(edgeOf(e.Program), withData...)...)
	nodes.Add("b", "b", "none")
	nodes.Add("c", "c", "none")
	return newFleet(nodes, 1, tell), nil
}

// edgeOf returns the modules that stay with the gateway.
func edgeOf(p program.Program) []string {
	if p.HasModule("registry") {
		return []string{"gateway", "registry"}
	}
	return []string{"gateway"}
}

func newFleet(nodes *fleet.Fleet, first int, tell func(string)) *Fleet {
	f := &Fleet{Fleet: nodes, tell: tell, InitialNodes: nodes.Nodes[:first], back: make(map[*fleet.Node]chan struct{}), stop: func() {}}
	for _, n := range f.Nodes {
		f.back[n] = make(chan struct{}, 1)
	}
	return f
}

// Start returns when the first nodes are ready. The first one founds the cluster that the others join.
func (f *Fleet) Start(ctx context.Context) error {
	ctx, f.stop = context.WithCancel(ctx)
	f.start = func(n *fleet.Node) error {
		err := f.launch(ctx, n)
		if err == nil {
			f.running.Go(func() { f.keep(ctx, n) })
		}
		return err
	}
	for _, n := range f.InitialNodes {
		if err := f.start(n); err != nil {
			return err
		}
	}
	return nil
}

// Close ends every process, whatever it is at, and removes the folder.
func (f *Fleet) Close() error {
	f.stop()
	f.running.Wait()
	return f.Fleet.Close()
}

// keep starts a node again whenever it has ended.
func (f *Fleet) keep(ctx context.Context, n *fleet.Node) {
	for f.watch(ctx, n); ctx.Err() == nil; f.watch(ctx, n) {
		f.tell(fmt.Sprintf("node %s has ended (%s); it comes back in %s, or at once with r", n.Name, n.Process().Wait(), Away))
		select {
		case <-ctx.Done():
			return
		case <-f.back[n]:
		case <-time.After(Away):
		}
		switch err := f.launch(ctx, n); {
		case ctx.Err() != nil:
		case err != nil:
			f.tell(fmt.Sprintf("node %s did not start: %v", n.Name, err))
		default:
			f.tell(fmt.Sprintf("node %s is back", n.Name))
		}
	}
}

// launch starts a node. Whoever has asked for it to come back until then has got it.
func (f *Fleet) launch(ctx context.Context, n *fleet.Node) error {
	err := n.Start(ctx)
	select {
	case <-f.back[n]:
	default:
	}
	return err
}

// watch returns when the process or ctx has ended. A node that somebody drains, as the console can, is stopped then: a drain is for that.
func (f *Fleet) watch(ctx context.Context, n *fleet.Node) {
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
		t, ready := n.Target()
		var s admin.NodeStatus
		if !ready || t.Get(ctx, "/status", &s) != nil || s.DrainingSince.IsZero() {
			continue
		}
		if t.Post(ctx, "/drain", admin.DrainNodeRequest{DrainRequest: admin.DrainRequest{Exit: true}}, &admin.DrainReply{}) == nil {
			f.tell(fmt.Sprintf("node %s drains, as somebody has asked, and stops", n.Name))
			tick.Stop()
		}
	}
}

// Kill ends the next node that has data, as kill -9 does: order first, then user. It reports whether one was there.
func (f *Fleet) Kill() bool { return slices.ContainsFunc(f.Nodes[1:], (*fleet.Node).Kill) }

// Return has all nodes that are away start at once, and those that hang start again.
func (f *Fleet) Return(ctx context.Context) {
	for _, n := range f.Nodes {
		if t, ready := n.Target(); ready {
			if len(admin.RespondingNodes(ctx, []admin.Client{t})) > 0 || ctx.Err() != nil {
				continue
			}
			if now, _ := n.Target(); now.PID == t.PID {
				n.Kill()
			}
		}
		wake.Notify(f.back[n])
	}
}

// Mend calls Return again and again until stop: a node may hang or end just after it has answered.
func (f *Fleet) Mend(ctx context.Context) (stop func()) {
	ctx, stop = context.WithCancel(ctx)
	f.running.Go(func() {
		f.Return(ctx)
		wake.Every(ctx, time.Second, f.Return)
	})
	return stop
}
