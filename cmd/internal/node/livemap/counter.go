package livemap

import (
	"time"

	"holon/cmd/internal/admin"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/transport/balance"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/web"
)

// Counter collects what one node has counted.
type Counter struct {
	Node    modules.Node
	Uptime  func() time.Duration
	Calls   *rpc.Dispatcher
	Events  func() *events.Admin
	Brokers func() admin.Brokers
	Guards  *balance.Guards
	// Moves returns the moves that have not ended. It may be nil.
	Moves func() []admin.Move
	// API and Routes are nil without a gateway.
	API    *web.API
	Routes *gatewayfx.Routes
}

// Pulse is what this node has counted since its start. It asks no disk and nobody else: every node may be asked each second.
func (n *Counter) Pulse() admin.NodeCounters {
	p := admin.NodeCounters{Boot: n.Node.Boot, Uptime: n.Uptime(), Brokers: n.Brokers(), Pulled: admin.CurrentPulls(n.Guards.States())}
	if n.Moves != nil {
		p.Moves = n.Moves()
	}
	if n.API != nil {
		for _, c := range n.API.Counts() {
			p.Requests, p.Errors = p.Requests+c.Requests, p.Errors+c.Errors
		}
	}
	for _, t := range n.Calls.Traffic() {
		if t.Caller != contract.Node { // what nodes ask each other is nobody's traffic
			p.Calls = append(p.Calls, admin.CallCount{
				Caller: string(t.Caller), Module: t.Module, Remote: t.Remote, Calls: t.Calls, Failed: t.Failed, Took: t.Took, Waiting: t.Waiting,
			})
		}
	}
	for _, l := range n.Calls.Loads() {
		p.RemoteCalls = append(p.RemoteCalls, admin.InstanceCount{Module: l.Module, Node: l.Node, Calls: l.Calls})
	}
	n.countHandled(&p)
	for _, t := range n.Events().Traffic() {
		if t.Delivered > 0 || t.Open > 0 || t.Parked > 0 {
			p.Events = append(p.Events, admin.EventCount{
				Module: t.Module, Subscriber: t.Subscriber, Delivered: t.Delivered, Open: t.Open, Parked: t.Parked, Oldest: t.Oldest,
			})
		}
	}
	return p
}

// countHandled adds the requests to modules that are handlers: no caller counts them, but the gateway does. Of those it is known how many
// went to which node, this one too.
func (n *Counter) countHandled(p *admin.NodeCounters) {
	if n.Routes == nil {
		return
	}
	for _, h := range n.Routes.Handled() {
		p.Calls = append(p.Calls, admin.CallCount{
			Caller: string(contract.Gateway), Module: h.Module, Remote: true, Calls: h.Requests, Failed: h.Errors, Took: h.Took,
		})
		here := h.Requests
		for node, calls := range h.Elsewhere {
			here -= min(calls, here)
			p.RemoteCalls = append(p.RemoteCalls, admin.InstanceCount{Module: h.Module, Node: node, Calls: calls})
		}
		if here > 0 {
			p.RemoteCalls = append(p.RemoteCalls, admin.InstanceCount{Module: h.Module, Node: n.Node.Name, Calls: here})
		}
	}
}
