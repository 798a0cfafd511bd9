package node

import (
	"context"

	"holon/cmd/internal/admin"
	"holon/transport/rpc"
)

// offerNode has the dispatcher answer other nodes, once it serves the node's contract.
func (n *node) offerNode() error {
	return n.in.Calls.Register(nodeContract,
		rpc.Handle(askStatus, func(ctx context.Context, _ StatusRequest) (admin.NodeStatus, error) { return n.status(ctx), nil }),
		rpc.Handle(askPulse, func(context.Context, admin.PulseRequest) (admin.NodePulse, error) { return n.pulse(), nil }),
		rpc.Handle(askEvents, func(ctx context.Context, r admin.EventsRequest) (admin.EventsReply, error) {
			return eventsOf(ctx, n.in.Host.Events(), r)
		}),
		rpc.Handle(askDesk, func(ctx context.Context, r admin.DeskRequest) (admin.DeskReply, error) {
			return n.ownDesk(ctx, r, false)
		}),
		rpc.Handle(askCommand, func(ctx context.Context, r admin.DeskRequest) (admin.DeskReply, error) {
			return n.ownDesk(ctx, r, true)
		}),
		rpc.Handle(askDrain, func(ctx context.Context, r admin.DrainRequest) (admin.DrainReply, error) {
			reply, err := n.drains.drain(ctx, r)
			reply.Calls = max(reply.Calls-1, 0) // this one does not count
			return reply, err
		}),
		rpc.Handle(askUndrain, func(ctx context.Context, _ admin.UndrainRequest) (admin.UndrainReply, error) {
			return n.drains.undrain(ctx)
		}))
}
