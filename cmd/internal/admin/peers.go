package admin

import (
	"context"
	"time"

	"holon/cmd/internal/program"
	"holon/modules"
	"holon/transport/contract"
	"holon/transport/rpc"
)

var NodeContract = contract.Contract{Module: string(contract.Node), Major: 1, Methods: []contract.Described{
	MethodStatus, MethodCounters, MethodEvents, MethodDrain, MethodUndrain, MethodForwardRead, MethodForwardCommand, MethodMoveMessage, MethodMoveQuery,
}}

// What nodes ask of each other on behalf of their operators goes over the same wire as calls. It is no service: every node
// offers it, and nothing that lists services shows it.
var (
	MethodStatus         = contract.Method[StatusRequest, NodeStatus]{Name: "node.status", Idempotent: true, Looks: true, Callers: []contract.Caller{contract.Node}}
	MethodCounters       = contract.Method[CountersRequest, NodeCounters]{Name: "node.pulse", Idempotent: true, Looks: true, Callers: []contract.Caller{contract.Node}}
	MethodDrain          = contract.Method[DrainRequest, DrainReply]{Name: "node.drain", Idempotent: true, Callers: []contract.Caller{contract.Node}}
	MethodEvents         = contract.Method[EventsRequest, EventsReply]{Name: "node.events", Idempotent: true, Looks: true, Callers: []contract.Caller{contract.Node}}
	MethodForwardRead    = contract.Method[ForwardedRequest, ForwardedReply]{Name: "node.desk", Idempotent: true, Looks: true, Callers: []contract.Caller{contract.Node}}
	MethodForwardCommand = contract.Method[ForwardedRequest, ForwardedReply]{Name: "node.command", Callers: []contract.Caller{contract.Node}}
	MethodUndrain        = contract.Method[UndrainRequest, UndrainReply]{Name: "node.undrain", Idempotent: true, Callers: []contract.Caller{contract.Node}}
)

// StatusRequest asks for what /status tells.
type StatusRequest struct{}

// PeerTimeout bounds a question to another node.
const PeerTimeout = 5 * time.Second

// Peers are the other nodes as this one administers them.
type Peers struct {
	Status   func(ctx context.Context, node string, r StatusRequest) (NodeStatus, error)
	Counters func(ctx context.Context, node string, r CountersRequest) (NodeCounters, error)
	Events   func(ctx context.Context, node string, r EventsRequest) (EventsReply, error)
	// ForwardRead reads what the admin port of a node has, Command does what it can for somebody who may change something.
	ForwardRead    func(ctx context.Context, node string, r ForwardedRequest) (ForwardedReply, error)
	ForwardCommand func(ctx context.Context, node string, r ForwardedRequest) (ForwardedReply, error)
	Drain          func(ctx context.Context, node string, r DrainRequest) (DrainReply, error)
	Undrain        func(ctx context.Context, node string, r UndrainRequest) (UndrainReply, error)
}

// NewPeers returns the other nodes, asked through a link.
func NewPeers(l rpc.Link) Peers {
	return Peers{
		Status: rpc.BindAt(l, MethodStatus), Counters: rpc.BindAt(l, MethodCounters), Events: rpc.BindAt(l, MethodEvents),
		ForwardRead: rpc.BindAt(l, MethodForwardRead), ForwardCommand: rpc.BindAt(l, MethodForwardCommand),
		Drain: rpc.BindAt(l, MethodDrain), Undrain: rpc.BindAt(l, MethodUndrain),
	}
}

// AllContracts are those of all that a node may offer to others.
func AllContracts(p program.Program) []contract.Contract {
	return append(modules.Contracts(p.Modules), NodeContract)
}
