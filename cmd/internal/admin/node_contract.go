package admin

import (
	"context"
	"time"

	"holon/cmd/internal/program"
	"holon/modules"
	"holon/transport/contract"
	"holon/transport/rpc"
)

// What nodes ask of each other on behalf of their operators goes over the same wire as calls. It is no service: every node
// offers it, and nothing that lists services shows it.
var (
	AskStatus  = contract.Method[StatusRequest, NodeStatus]{Name: "node.status", Idempotent: true, Looks: true, Callers: []contract.Caller{contract.Node}}
	AskPulse   = contract.Method[PulseRequest, NodePulse]{Name: "node.pulse", Idempotent: true, Looks: true, Callers: []contract.Caller{contract.Node}}
	AskDrain   = contract.Method[DrainRequest, DrainReply]{Name: "node.drain", Idempotent: true, Callers: []contract.Caller{contract.Node}}
	AskEvents  = contract.Method[EventsRequest, EventsReply]{Name: "node.events", Idempotent: true, Looks: true, Callers: []contract.Caller{contract.Node}}
	AskDesk    = contract.Method[DeskRequest, DeskReply]{Name: "node.desk", Idempotent: true, Looks: true, Callers: []contract.Caller{contract.Node}}
	AskCommand = contract.Method[DeskRequest, DeskReply]{Name: "node.command", Callers: []contract.Caller{contract.Node}}
	AskUndrain = contract.Method[UndrainRequest, UndrainReply]{Name: "node.undrain", Idempotent: true, Callers: []contract.Caller{contract.Node}}
)

var NodeContract = contract.Contract{Module: string(contract.Node), Major: 1, Methods: []contract.Described{
	AskStatus, AskPulse, AskEvents, AskDrain, AskUndrain, AskDesk, AskCommand, SendMove, AskMove,
}}

// StatusRequest asks for what /status tells.
type StatusRequest struct{}

// Fellows are the other nodes as this one administers them.
type Fellows struct {
	Status func(ctx context.Context, node string, r StatusRequest) (NodeStatus, error)
	Pulse  func(ctx context.Context, node string, r PulseRequest) (NodePulse, error)
	Events func(ctx context.Context, node string, r EventsRequest) (EventsReply, error)
	// Desk reads what the admin port of a node has, Command does what it can for somebody who may change something.
	Desk    func(ctx context.Context, node string, r DeskRequest) (DeskReply, error)
	Command func(ctx context.Context, node string, r DeskRequest) (DeskReply, error)
	Drain   func(ctx context.Context, node string, r DrainRequest) (DrainReply, error)
	Undrain func(ctx context.Context, node string, r UndrainRequest) (UndrainReply, error)
}

// NewFellows returns the other nodes, asked through a link.
func NewFellows(l rpc.Link) Fellows {
	return Fellows{
		Status: rpc.BindAt(l, AskStatus), Pulse: rpc.BindAt(l, AskPulse), Events: rpc.BindAt(l, AskEvents),
		Desk: rpc.BindAt(l, AskDesk), Command: rpc.BindAt(l, AskCommand),
		Drain: rpc.BindAt(l, AskDrain), Undrain: rpc.BindAt(l, AskUndrain),
	}
}

// FellowTimeout bounds a question to another node.
const FellowTimeout = 5 * time.Second

// ContractsOf are those of all that a node may offer to others.
func ContractsOf(p program.Program) []contract.Contract {
	return append(modules.Contracts(p.Modules), NodeContract)
}
