package adminapi

import (
	"context"
	"slices"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/lifecycle"
	"holon/modules"
)

// DrainHandler drains a node: it still serves requests, but is chosen last, fails /readyz and delivers no events.
type DrainHandler struct {
	Node   modules.Node
	Placed func() []string
	State  *lifecycle.State
	// View is the node's view of the cluster.
	View    func() *cluster.View
	Fellows admin.Peers
	// Modules and Registry say what waits here, and who needs a module.
	Modules  *ModuleReporter
	Registry *RegistryHandler
	// Requests counts the running requests of clients, Calls those of other nodes.
	Requests, Calls func() int
	// Exit stops the node as a signal does.
	Exit func()
}

func (d *DrainHandler) drain(ctx context.Context, r admin.DrainRequest) (admin.DrainReply, error) {
	if !r.DryRun {
		if err := d.State.Turn(ctx, cluster.Draining); err != nil {
			return admin.DrainReply{}, err
		}
	}
	reply := d.report(ctx)
	if r.Exit && !r.DryRun {
		d.Exit()
	}
	return reply, nil
}

func (d *DrainHandler) undrain(ctx context.Context, _ admin.UndrainRequest) (admin.UndrainReply, error) {
	was := !d.State.DrainingSince().IsZero()
	return admin.UndrainReply{Node: d.Node.Name, WasDraining: was}, d.State.Turn(ctx, cluster.Ready)
}

// report says what the node does just now, and who else could.
func (d *DrainHandler) report(ctx context.Context) admin.DrainReply {
	ctx, cancel := context.WithTimeout(ctx, CheckTimeout)
	defer cancel()
	out := admin.DrainReply{
		Node: d.Node.Name, Boot: d.Node.Boot, Since: d.State.DrainingSince(), Requests: d.Requests(), Calls: d.Calls(), Backlog: []admin.BacklogStatus{},
	}
	waiting, _ := d.Modules.waiting(ctx, d.Modules.Host.Check(ctx)) // a store that cannot be read is what /status tells of
	out.Backlog = append(out.Backlog, slices.DeleteFunc(waiting, func(b admin.BacklogStatus) bool { return b.Open == 0 && b.Parked == 0 })...)
	v := d.View()
	needed := d.Registry.neededBy(ctx)
	for _, name := range d.Placed() {
		m := admin.DrainModule{Module: name, OtherNodes: []string{}}
		for _, other := range v.Nodes {
			if other.Name != d.Node.Name && other.State == cluster.Ready && stateOn(other, name) == cluster.Ready {
				m.OtherNodes = append(m.OtherNodes, other.Name)
			}
		}
		if len(m.OtherNodes) == 0 {
			m.NeededBy = needed[name]
		}
		out.Modules = append(out.Modules, m)
	}
	return out
}

func (d *DrainHandler) drainVerb(ctx context.Context, order admin.DrainNodeRequest) (any, error) {
	if d.isFor(order) {
		return d.drain(ctx, order.DrainRequest)
	}
	ctx, cancel := context.WithTimeout(ctx, admin.PeerTimeout)
	defer cancel()
	reply, err := d.Fellows.Drain(ctx, order.Node, order.DrainRequest)
	return reply, aboutNode(err)
}

func (d *DrainHandler) undrainVerb(ctx context.Context, order admin.DrainNodeRequest) (any, error) {
	if d.isFor(order) {
		return d.undrain(ctx, admin.UndrainRequest{})
	}
	ctx, cancel := context.WithTimeout(ctx, admin.PeerTimeout)
	defer cancel()
	reply, err := d.Fellows.Undrain(ctx, order.Node, admin.UndrainRequest{})
	return reply, aboutNode(err)
}

// isFor reports whether an order is for this node, and not for another.
func (d *DrainHandler) isFor(o admin.DrainNodeRequest) bool {
	return o.Node == "" || o.Node == d.Node.Name
}
