package registryfx

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/fx"

	"holon/cluster"
	"holon/modules"
	"holon/modules/registry"
	"holon/modules/registry/internal/core"
	"holon/modules/registry/internal/replication"
	"holon/modules/runtime/kernel"
	"holon/transport/runtime/encoding/uuidv7"
	"holon/transport/runtime/wake"
)

// view supplies the registry with the cluster's modules and nodes. It reads this node's modules from the local status table, and the
// modules of other nodes from gossip.
type view struct {
	node         modules.Node
	statuses     *kernel.StatusTable
	cluster      *cluster.Cluster
	dependencies map[string][]string
	// joinedAt is when ExpectsPeers first found that the node has joined the cluster. It needs no lock, because only the registry's
	// start calls that method.
	joinedAt time.Time
}

type viewParams struct {
	fx.In

	Node      modules.Node
	Statuses  *kernel.StatusTable
	Placement kernel.Placement
	// Cluster is nil on a node that runs without a cluster.
	Cluster *cluster.Cluster `optional:"true"`
}

func newView(p viewParams) core.View {
	v := &view{node: p.Node, statuses: p.Statuses, cluster: p.Cluster, dependencies: make(map[string][]string)}
	for _, m := range p.Placement.All {
		v.dependencies[m.Name] = append([]string{}, m.Needs...)
	}
	return v
}

// clusterView returns the current state of the cluster from gossip, or nil if the node runs without a cluster.
func (v *view) clusterView() *cluster.View {
	if v.cluster == nil {
		return nil
	}
	return v.cluster.View()
}

// IsModule reports whether the name belongs to a module of this program.
func (v *view) IsModule(name string) bool { _, ok := v.dependencies[name]; return ok }

// Services returns the instances of each module, on this node and on the others.
func (v *view) Services() map[string][]registry.Instance {
	out := make(map[string][]registry.Instance)
	gossip := v.clusterView()
	for _, s := range v.statuses.All() {
		state, addr, version := string(s.State), "", v.node.Version
		if gossip != nil {
			addr = gossip.Self.Addr
			own, _ := gossip.Self.Module(s.Module)
			version = cmp.Or(own.Version, version)
			switch {
			case s.State != kernel.Ready:
			case gossip.Self.State == cluster.Draining:
				state = cluster.Draining.String()
			case own.State == cluster.Failing:
				state = cluster.Failing.String()
			}
		}
		out[s.Module] = []registry.Instance{v.instance(s.Module, v.node.Name, v.node.Boot, version, addr, state, s.Since)}
	}
	if gossip == nil {
		return out
	}
	for _, n := range gossip.Nodes {
		if n.Name == gossip.Self.Name {
			continue
		}
		for _, m := range n.Modules {
			if v.IsModule(m.Name) { // Other names are not services, or are modules of another release that this node cannot call.
				out[m.Name] = append(out[m.Name], v.instance(m.Name, n.Name, n.Boot, cmp.Or(m.Version, n.Version), n.Addr, moduleState(n, m).String(), uuidv7.Time(n.Boot)))
			}
		}
	}
	return out
}

func (v *view) instance(module, node, boot, version, addr, state string, since time.Time) registry.Instance {
	since = since.UTC().Round(0)
	return registry.Instance{
		ID: node + "~" + boot, Kind: registry.KindModule, Node: node, Version: version, Address: addr, State: state,
		Health: moduleHealth(state, since), Dependencies: v.dependencies[module], Since: since,
	}
}

// moduleHealth derives a module's health from its state. The registry does not check modules, because they check themselves.
func moduleHealth(state string, since time.Time) registry.Health {
	if state == cluster.Ready.String() || state == cluster.Draining.String() {
		return registry.Health{Status: registry.Passing, Since: since}
	}
	reason := "it is " + state
	if state == cluster.Failing.String() {
		reason = "its own health check fails"
	}
	return registry.Health{Status: registry.Failing, Reason: reason, Since: since}
}

// Nodes returns all nodes of the cluster, sorted by name.
func (v *view) Nodes() []registry.Node {
	self := registry.Node{Name: v.node.Name, Boot: v.node.Boot, Version: v.node.Version, State: cluster.Ready.String(), Modules: []string{}}
	for _, s := range v.statuses.All() {
		self.Modules = append(self.Modules, s.Module)
	}
	gossip := v.clusterView()
	if gossip == nil {
		return []registry.Node{self}
	}
	out := []registry.Node{}
	for _, n := range gossip.Nodes { // The view has sorted the nodes and their modules.
		node := registry.Node{Name: n.Name, Boot: n.Boot, Version: n.Version, Address: n.Addr, State: n.State.String(), Modules: []string{}}
		for _, m := range n.Modules {
			if v.IsModule(m.Name) {
				node.Modules = append(node.Modules, m.Name)
			}
		}
		out = append(out, node)
	}
	return out
}

// Peers returns the other registry nodes that accept calls.
func (v *view) Peers() (out []replication.Peer) {
	gossip := v.clusterView()
	if gossip == nil {
		return nil
	}
	for _, n := range gossip.Nodes {
		if m, ok := n.Module(registry.Contract.Module); ok && n.Name != gossip.Self.Name && moduleState(n, m) != cluster.Starting {
			out = append(out, replication.Peer{Node: n.Name, Boot: n.Boot})
		}
	}
	return out
}

// concurrentStartWait is how long a starting registry waits to load leases from another registry that is also starting. It is short,
// because the two may be waiting for each other. It applies only if the other process is younger. An older process may be ready
// already, so the registry waits for it until loading times out.
const concurrentStartWait = 500 * time.Millisecond

// ExpectsPeers reports whether another registry node, from which this node could load leases, may still appear.
func (v *view) ExpectsPeers() bool {
	switch {
	case v.cluster == nil:
		return false
	case !v.cluster.Joined():
		return !v.cluster.JoinAttempted() || !v.cluster.Alone() && v.cluster.JoinError() != nil
	}
	gossip := v.clusterView()
	if v.joinedAt.IsZero() {
		v.joinedAt = time.Now()
	}
	starting := slices.ContainsFunc(gossip.Nodes, func(n cluster.Node) bool {
		awaited := time.Since(v.joinedAt) < concurrentStartWait || uuidv7.Time(n.Boot).Before(uuidv7.Time(gossip.Self.Boot))
		m, ok := n.Module(registry.Contract.Module)
		return ok && awaited && n.Name != gossip.Self.Name && moduleState(n, m) == cluster.Starting
	})
	return len(gossip.Nodes) < 2 || starting // Just after the join, the other nodes may not be in the view yet.
}

// localPollInterval is how often the states of this node's own modules are polled, because no notification reports their changes.
const localPollInterval = 500 * time.Millisecond

// Watch returns a channel that receives a value whenever the view may have changed, and a function that stops watching.
func (v *view) Watch() (<-chan struct{}, func()) {
	changed := make(chan struct{}, 1)
	ctx, cancel := context.WithCancel(context.Background())
	var group sync.WaitGroup
	group.Go(func() { wake.Every(ctx, localPollInterval, func(context.Context) { wake.Notify(changed) }) })
	stopViews := func() {}
	if v.cluster != nil {
		var views <-chan *cluster.View
		views, stopViews = v.cluster.Watch()
		group.Go(func() {
			for range views {
				wake.Notify(changed)
			}
		})
	}
	return changed, func() { stopViews(); cancel(); group.Wait() }
}

// moduleState returns the module's own state if its node is ready, and otherwise the node's state.
func moduleState(n cluster.Node, m cluster.ModuleState) cluster.State {
	if n.State != cluster.Ready {
		return n.State
	}
	return m.State
}
