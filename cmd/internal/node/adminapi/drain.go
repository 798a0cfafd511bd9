package adminapi

import (
	"context"
	"slices"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/lifecycle"
	"holon/modules"
)

// DrainHandler prepares a node for shutdown (drain), or returns it to normal service (undrain). A draining node still serves requests,
// but load balancers choose it last. It also fails /readyz and delivers no events.
type DrainHandler struct {
	Node          modules.Node
	PlacedModules func() []string
	State         *lifecycle.State
	// View returns the node's current view of the cluster.
	View  func() *cluster.View
	Peers admin.PeerClient
	// Modules provides the node's undelivered events. Registry provides the callers of each module.
	Modules  *ModuleStatusReporter
	Registry *RegistryHandler
	// RequestsInFlight counts the running client requests, and CallsInFlight the running calls from other nodes.
	RequestsInFlight, CallsInFlight func() int
	// Exit shuts the node down, as SIGTERM does.
	Exit func()
}

// drain marks this node as draining, and returns a report of its unfinished work. A dry run only returns the report.
func (h *DrainHandler) drain(ctx context.Context, r admin.DrainRequest) (admin.DrainReply, error) {
	if !r.DryRun {
		if err := h.State.SetDrainState(ctx, cluster.Draining); err != nil {
			return admin.DrainReply{}, err
		}
	}
	reply := h.drainStatus(ctx)
	if r.Exit && !r.DryRun {
		h.Exit()
	}
	return reply, nil
}

func (h *DrainHandler) undrain(ctx context.Context, _ admin.UndrainRequest) (admin.UndrainReply, error) {
	wasDraining := !h.State.DrainingSince().IsZero()
	return admin.UndrainReply{Node: h.Node.Name, WasDraining: wasDraining}, h.State.SetDrainState(ctx, cluster.Ready)
}

// drainStatus describes the node's unfinished work, and which other nodes run its modules.
func (h *DrainHandler) drainStatus(ctx context.Context) admin.DrainReply {
	ctx, cancel := context.WithTimeout(ctx, CheckTimeout)
	defer cancel()
	out := admin.DrainReply{
		Node: h.Node.Name, Boot: h.Node.Boot, Since: h.State.DrainingSince(), Requests: h.RequestsInFlight(), Calls: h.CallsInFlight(), Backlog: []admin.BacklogStatus{},
	}
	backlog, _ := h.Modules.readEventBacklog(ctx, h.Modules.Host.Check(ctx)) // /status reports a store that cannot be read
	out.Backlog = append(out.Backlog, slices.DeleteFunc(backlog, func(b admin.BacklogStatus) bool { return b.Open == 0 && b.Parked == 0 })...)
	v := h.View()
	callers := h.Registry.callersByModule(ctx)
	for _, name := range h.PlacedModules() {
		m := admin.DrainingModuleStatus{Module: name, OtherNodes: []string{}}
		for _, other := range v.Nodes {
			if other.Name != h.Node.Name && other.State == cluster.Ready && moduleState(other, name) == cluster.Ready {
				m.OtherNodes = append(m.OtherNodes, other.Name)
			}
		}
		if len(m.OtherNodes) == 0 {
			m.NeededBy = callers[name]
		}
		out.Modules = append(out.Modules, m)
	}
	return out
}

// handleDrain serves POST /drain, for this node or for the peer that the request names.
func (h *DrainHandler) handleDrain(ctx context.Context, req admin.DrainNodeRequest) (any, error) {
	if h.targetsThisNode(req) {
		return h.drain(ctx, req.DrainRequest)
	}
	ctx, cancel := context.WithTimeout(ctx, admin.PeerTimeout)
	defer cancel()
	reply, err := h.Peers.Drain(ctx, req.Node, req.DrainRequest)
	return reply, addHintToListNodes(err)
}

// handleUndrain serves POST /undrain, for this node or for the peer that the request names.
func (h *DrainHandler) handleUndrain(ctx context.Context, req admin.DrainNodeRequest) (any, error) {
	if h.targetsThisNode(req) {
		return h.undrain(ctx, admin.UndrainRequest{})
	}
	ctx, cancel := context.WithTimeout(ctx, admin.PeerTimeout)
	defer cancel()
	reply, err := h.Peers.Undrain(ctx, req.Node, admin.UndrainRequest{})
	return reply, addHintToListNodes(err)
}

func (h *DrainHandler) targetsThisNode(req admin.DrainNodeRequest) bool {
	return req.Node == "" || req.Node == h.Node.Name
}
