package adminapi

import (
	"context"

	"holon/cmd/internal/admin"
	"holon/transport/rpc"
)

// OfferNode has the dispatcher answer other nodes, once it serves the node's contract.
func (a *API) OfferNode(calls *rpc.Dispatcher) error {
	return calls.Register(admin.NodeContract,
		rpc.Handle(admin.MethodStatus, func(ctx context.Context, _ admin.StatusRequest) (admin.NodeStatus, error) { return a.Status(ctx), nil }),
		rpc.Handle(admin.MethodCounters, func(context.Context, admin.CountersRequest) (admin.NodeCounters, error) { return a.Counts(), nil }),
		rpc.Handle(admin.MethodEvents, func(ctx context.Context, r admin.EventsRequest) (admin.EventsReply, error) {
			return a.Events.page(ctx, r)
		}),
		rpc.Handle(admin.MethodForwardRead, func(ctx context.Context, r admin.ForwardedRequest) (admin.ForwardedReply, error) {
			return a.ownDesk(ctx, r, false)
		}),
		rpc.Handle(admin.MethodForwardCommand, func(ctx context.Context, r admin.ForwardedRequest) (admin.ForwardedReply, error) {
			return a.ownDesk(ctx, r, true)
		}),
		rpc.Handle(admin.MethodMoveQuery, a.Moves.Source.Answer),
		rpc.Handle(admin.MethodMoveMessage, func(ctx context.Context, m admin.MoveMessage) (admin.MoveAck, error) {
			return a.Moves.Target.Receive(ctx, rpc.PeerOf(ctx), m)
		}),
		rpc.Handle(admin.MethodDrain, func(ctx context.Context, r admin.DrainRequest) (admin.DrainReply, error) {
			reply, err := a.Drain.drain(ctx, r)
			reply.Calls = max(reply.Calls-1, 0) // this one does not count
			return reply, err
		}),
		rpc.Handle(admin.MethodUndrain, func(ctx context.Context, _ admin.UndrainRequest) (admin.UndrainReply, error) {
			return a.Drain.undrain(ctx)
		}))
}
