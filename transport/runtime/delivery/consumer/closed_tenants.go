package consumer

import (
	"context"
	"slices"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/delivery/model"
)

// isClosed reports whether an event is for a closed tenant. ctx is from contextOf, so a shared module's event counts only if its handlers
// get that tenant.
func (h *subscriberHandler) isClosed(ctx context.Context, e *model.Event) bool {
	closed := h.cfg.Ports.Closed
	return !closed.IsEmpty() && closed.Owns(e.Key, callctx.EncodedValuesOf(ctx))
}

// drop accepts an event of a closed tenant without handling it.
//
// A subscriber with modules.Forget gets a receipt without the event's key. Otherwise a publisher that keeps the event would find it
// missing, and conclude that the subscriber was restored.
func (h *subscriberHandler) drop(ctx context.Context, e *model.Event, replay string) error {
	if h.forget == nil {
		return nil
	}
	r := model.Receipt{Subscriber: h.subscriber.Name, Event: e.ID, Replay: replay}
	_, err := h.writer.runDetached(callctx.WithEncodedValues(ctx, ""), r, false, func(context.Context) error { return nil })
	return err
}

// forgetOpenTenants calls the subscriber's Forget handler for the keys whose tenants are not closed.
func (h *subscriberHandler) forgetOpenTenants(ctx context.Context, keys []string) error {
	return h.forget(ctx, slices.DeleteFunc(slices.Clone(keys), h.cfg.Ports.Closed.OwnsKey))
}
