package adminapi

import (
	"context"

	"holon/cmd/internal/admin"
	"holon/transport/rpc"
)

// OfferNode has the dispatcher answer other nodes, once it serves the node's contract.
func (a *API) OfferNode(calls *rpc.Dispatcher) error {
	return calls.Register(admin.NodeContract,
		rpc.Handle(admin.AskStatus, func(ctx context.Context, _ admin.StatusRequest) (admin.NodeStatus, error) { return a.Status(ctx), nil }),
		rpc.Handle(admin.AskPulse, func(context.Context, admin.PulseRequest) (admin.NodePulse, error) { return a.Counts(), nil }),
		rpc.Handle(admin.AskEvents, func(ctx context.Context, r admin.EventsRequest) (admin.EventsReply, error) {
			return a.Events.page(ctx, r)
		}),
		rpc.Handle(admin.AskDesk, func(ctx context.Context, r admin.DeskRequest) (admin.DeskReply, error) {
			return a.ownDesk(ctx, r, false)
		}),
		rpc.Handle(admin.AskCommand, func(ctx context.Context, r admin.DeskRequest) (admin.DeskReply, error) {
			return a.ownDesk(ctx, r, true)
		}),
		rpc.Handle(admin.AskMove, a.Moves.Source.Answer),
		rpc.Handle(admin.SendMove, func(ctx context.Context, m admin.MoveMessage) (admin.MoveAck, error) {
			return a.Moves.Target.Receive(ctx, rpc.PeerOf(ctx), m)
		}),
		rpc.Handle(admin.AskDrain, func(ctx context.Context, r admin.DrainRequest) (admin.DrainReply, error) {
			reply, err := a.Drain.drain(ctx, r)
			reply.Calls = max(reply.Calls-1, 0) // this one does not count
			return reply, err
		}),
		rpc.Handle(admin.AskUndrain, func(ctx context.Context, _ admin.UndrainRequest) (admin.UndrainReply, error) {
			return a.Drain.undrain(ctx)
		}))
}
