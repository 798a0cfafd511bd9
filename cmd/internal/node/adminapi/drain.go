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
	Node          modules.Node
	PlacedModules func() []string
	State         *lifecycle.State
	// View is the node's view of the cluster.
	View  func() *cluster.View
	Peers admin.Peers
	// Modules and Registry say what waits here, and who needs a module.
	Modules  *ModuleReporter
	Registry *RegistryHandler
	// RequestsInFlight counts the running requests of clients, Calls those of other nodes.
	RequestsInFlight, CallsInFlight func() int
	// Exit stops the node as a signal does.
	Exit func()
}

func (h *DrainHandler) drain(ctx context.Context, r admin.DrainRequest) (admin.DrainReply, error) {
	if !r.DryRun {
		if err := h.State.SetDrainState(ctx, cluster.Draining); err != nil {
			return admin.DrainReply{}, err
		}
	}
	reply := h.report(ctx)
	if r.Exit && !r.DryRun {
		h.Exit()
	}
	return reply, nil
}

func (h *DrainHandler) undrain(ctx context.Context, _ admin.UndrainRequest) (admin.UndrainReply, error) {
	was := !h.State.DrainingSince().IsZero()
	return admin.UndrainReply{Node: h.Node.Name, WasDraining: was}, h.State.SetDrainState(ctx, cluster.Ready)
}

// report says what the node does just now, and who else could.
func (h *DrainHandler) report(ctx context.Context) admin.DrainReply {
	ctx, cancel := context.WithTimeout(ctx, CheckTimeout)
	defer cancel()
	out := admin.DrainReply{
		Node: h.Node.Name, Boot: h.Node.Boot, Since: h.State.DrainingSince(), Requests: h.RequestsInFlight(), Calls: h.CallsInFlight(), Backlog: []admin.BacklogStatus{},
	}
	backlog, _ := h.Modules.backlog(ctx, h.Modules.Host.Check(ctx)) // a store that cannot be read is what /status tells of
	out.Backlog = append(out.Backlog, slices.DeleteFunc(backlog, func(b admin.BacklogStatus) bool { return b.Open == 0 && b.Parked == 0 })...)
	v := h.View()
	needed := h.Registry.neededBy(ctx)
	for _, name := range h.PlacedModules() {
		m := admin.DrainModule{Module: name, OtherNodes: []string{}}
		for _, other := range v.Nodes {
			if other.Name != h.Node.Name && other.State == cluster.Ready && moduleState(other, name) == cluster.Ready {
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

func (h *DrainHandler) drainCommand(ctx context.Context, req admin.DrainNodeRequest) (any, error) {
	if h.targetsThisNode(req) {
		return h.drain(ctx, req.DrainRequest)
	}
	ctx, cancel := context.WithTimeout(ctx, admin.PeerTimeout)
	defer cancel()
	reply, err := h.Peers.Drain(ctx, req.Node, req.DrainRequest)
	return reply, withMembersHint(err)
}

func (h *DrainHandler) undrainCommand(ctx context.Context, req admin.DrainNodeRequest) (any, error) {
	if h.targetsThisNode(req) {
		return h.undrain(ctx, admin.UndrainRequest{})
	}
	ctx, cancel := context.WithTimeout(ctx, admin.PeerTimeout)
	defer cancel()
	reply, err := h.Peers.Undrain(ctx, req.Node, admin.UndrainRequest{})
	return reply, withMembersHint(err)
}

// targetsThisNode reports whether an order is for this node, and not for another.
func (h *DrainHandler) targetsThisNode(req admin.DrainNodeRequest) bool {
	return req.Node == "" || req.Node == h.Node.Name
}
