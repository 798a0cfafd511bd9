package admin

import (
	"context"
	"time"

	"holon/cmd/internal/program"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/dispatch"
)

// NodeContract has the methods that nodes call on each other on behalf of an operator. They use the same connections as the calls of
// modules. Every node offers the contract, but lists of modules and services leave it out.
var NodeContract = contract.Contract{Module: string(contract.Node), Major: 1, Methods: []contract.Described{
	MethodStatus, MethodCounters, MethodEvents, MethodDrain, MethodUndrain, MethodForwardRead, MethodForwardCommand, MethodMoveMessage, MethodMoveQuery,
}}

// The methods that nodes call on each other for an operator. Any node may call a method whose field OpenToAllNodes is true. The other
// methods need a certificate with the right to command other nodes.
var (
	MethodStatus         = contract.Method[StatusRequest, NodeStatus]{Name: "node.status", Idempotent: true, OpenToAllNodes: true, Callers: []contract.Caller{contract.Node}}
	MethodCounters       = contract.Method[CountersRequest, NodeCounters]{Name: "node.pulse", Idempotent: true, OpenToAllNodes: true, Callers: []contract.Caller{contract.Node}}
	MethodDrain          = contract.Method[DrainRequest, DrainReply]{Name: "node.drain", Idempotent: true, Callers: []contract.Caller{contract.Node}}
	MethodEvents         = contract.Method[EventsRequest, EventsReply]{Name: "node.events", Idempotent: true, OpenToAllNodes: true, Callers: []contract.Caller{contract.Node}}
	MethodForwardRead    = contract.Method[ForwardedRequest, ForwardedReply]{Name: "node.desk", Idempotent: true, OpenToAllNodes: true, Callers: []contract.Caller{contract.Node}}
	MethodForwardCommand = contract.Method[ForwardedRequest, ForwardedReply]{Name: "node.command", Callers: []contract.Caller{contract.Node}}
	MethodUndrain        = contract.Method[UndrainRequest, UndrainReply]{Name: "node.undrain", Idempotent: true, Callers: []contract.Caller{contract.Node}}
)

// StatusRequest requests a node's status. It has no parameters.
type StatusRequest struct{}

// PeerTimeout is the timeout of a call to another node.
const PeerTimeout = 5 * time.Second

// PeerClient is the client for admin calls to other nodes. Each function takes the name of the node to call.
type PeerClient struct {
	Status   func(ctx context.Context, node string, r StatusRequest) (NodeStatus, error)
	Counters func(ctx context.Context, node string, r CountersRequest) (NodeCounters, error)
	Events   func(ctx context.Context, node string, r EventsRequest) (EventsReply, error)
	// ForwardRead passes a read-only admin request to a node. ForwardCommand passes a request from an authenticated operator, which
	// may change something.
	ForwardRead    func(ctx context.Context, node string, r ForwardedRequest) (ForwardedReply, error)
	ForwardCommand func(ctx context.Context, node string, r ForwardedRequest) (ForwardedReply, error)
	Drain          func(ctx context.Context, node string, r DrainRequest) (DrainReply, error)
	Undrain        func(ctx context.Context, node string, r UndrainRequest) (UndrainReply, error)
}

// NewPeerClient returns a client for admin calls to other nodes, which sends them over the given RPC link.
func NewPeerClient(link rpc.Link) PeerClient {
	return PeerClient{
		Status: dispatch.BindAt(link, MethodStatus), Counters: dispatch.BindAt(link, MethodCounters), Events: dispatch.BindAt(link, MethodEvents),
		ForwardRead: dispatch.BindAt(link, MethodForwardRead), ForwardCommand: dispatch.BindAt(link, MethodForwardCommand),
		Drain: dispatch.BindAt(link, MethodDrain), Undrain: dispatch.BindAt(link, MethodUndrain),
	}
}

// AllContracts returns every contract that a node of the program may offer: those of its modules, and NodeContract.
func AllContracts(p program.Program) []contract.Contract {
	return append(kernel.Contracts(p.Modules), NodeContract)
}
