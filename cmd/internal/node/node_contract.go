package node

import (
	"context"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/program"
	"holon/modules"
	"holon/transport/contract"
	"holon/transport/rpc"
)

// What nodes ask of each other on behalf of their operators goes over the same wire as calls. It is no service: every node
// offers it, and nothing that lists services shows it.
var (
	askStatus  = contract.Method[StatusRequest, admin.NodeStatus]{Name: "node.status", Idempotent: true, Looks: true, Callers: []contract.Caller{contract.Node}}
	askPulse   = contract.Method[admin.PulseRequest, admin.NodePulse]{Name: "node.pulse", Idempotent: true, Looks: true, Callers: []contract.Caller{contract.Node}}
	askDrain   = contract.Method[admin.DrainRequest, admin.DrainReply]{Name: "node.drain", Idempotent: true, Callers: []contract.Caller{contract.Node}}
	askEvents  = contract.Method[admin.EventsRequest, admin.EventsReply]{Name: "node.events", Idempotent: true, Looks: true, Callers: []contract.Caller{contract.Node}}
	askDesk    = contract.Method[admin.DeskRequest, admin.DeskReply]{Name: "node.desk", Idempotent: true, Looks: true, Callers: []contract.Caller{contract.Node}}
	askCommand = contract.Method[admin.DeskRequest, admin.DeskReply]{Name: "node.command", Callers: []contract.Caller{contract.Node}}
	askUndrain = contract.Method[admin.UndrainRequest, admin.UndrainReply]{Name: "node.undrain", Idempotent: true, Callers: []contract.Caller{contract.Node}}
)

var nodeContract = contract.Contract{Module: string(contract.Node), Major: 1, Methods: []contract.Described{askStatus, askPulse, askEvents, askDrain, askUndrain, askDesk, askCommand}}

// StatusRequest asks for what /status tells.
type StatusRequest struct{}

// fellows are the other nodes as this one administers them.
type fellows struct {
	Status func(ctx context.Context, node string, r StatusRequest) (admin.NodeStatus, error)
	Pulse  func(ctx context.Context, node string, r admin.PulseRequest) (admin.NodePulse, error)
	Events func(ctx context.Context, node string, r admin.EventsRequest) (admin.EventsReply, error)
	// Desk reads what the admin port of a node has, Command does what it can for somebody who may change something.
	Desk    func(ctx context.Context, node string, r admin.DeskRequest) (admin.DeskReply, error)
	Command func(ctx context.Context, node string, r admin.DeskRequest) (admin.DeskReply, error)
	Drain   func(ctx context.Context, node string, r admin.DrainRequest) (admin.DrainReply, error)
	Undrain func(ctx context.Context, node string, r admin.UndrainRequest) (admin.UndrainReply, error)
}

// NewFellows returns the other nodes, asked through a link.
func NewFellows(l rpc.Link) fellows {
	return fellows{
		Status: rpc.BindAt(l, askStatus), Pulse: rpc.BindAt(l, askPulse), Events: rpc.BindAt(l, askEvents),
		Desk: rpc.BindAt(l, askDesk), Command: rpc.BindAt(l, askCommand),
		Drain: rpc.BindAt(l, askDrain), Undrain: rpc.BindAt(l, askUndrain),
	}
}

// fellowTimeout bounds a question to another node.
const fellowTimeout = 5 * time.Second

// ContractsOf are those of all that a node may offer to others.
func ContractsOf(p program.Program) []contract.Contract {
	return append(modules.Contracts(p.Modules), nodeContract)
}
