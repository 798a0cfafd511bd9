// Package payment charges customers for their orders. When an order is placed it reserves the money at a bank, confirms the order and
// takes the money; an order that cannot be paid is cancelled, and the money of a cancelled order is given back.
package payment

import (
	"context"
	"errors"
	"time"

	"holon/modules/order"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
)

// service is the module. Each of its steps may be made again after a crash: the order's id tells the bank and the module order that it is
// the same step, and they give the same answer.
type service struct {
	orders  order.Service
	bank    bankClient
	store   paymentStore
	outbox  *events.Outbox
	timeout time.Duration
}

// pay is what follows when an order was placed.
func (s *service) pay(ctx context.Context, o order.Order) error {
	err := s.bank.reserve(ctx, o.ID, o.Total, o.Currency)
	if errors.Is(err, errDeclined) {
		return s.cancelOrder(ctx, o, "declined")
	}
	if err != nil {
		return err // and it is tried again
	}
	_, err = s.orders.Confirm(ctx, order.ChangeRequest{ID: o.ID, Once: idempotencyKey(o)})
	switch conflictingStatus(err) {
	case order.Cancelled: // meanwhile, by the customer or an admin
		return s.refund(ctx, o)
	case order.Confirmed: // by an admin, or by an earlier try
	default:
		if err != nil {
			return err
		}
	}
	if err := s.bank.capture(ctx, o.ID); err != nil {
		return err
	}
	return s.store.setState(ctx, o.ID, "paid")
}

// refund is what follows when an order was cancelled, whoever did it. The bank knows what it has to give back.
func (s *service) refund(ctx context.Context, o order.Order) error {
	if err := s.bank.release(ctx, o.ID); err != nil {
		return err
	}
	return s.store.setState(ctx, o.ID, "released")
}

// scheduleTimeout has an order that was placed looked at again later.
func (s *service) scheduleTimeout(ctx context.Context, o order.Order) error {
	return s.outbox.PublishAt(ctx, time.Now().Add(s.timeout), becameOverdue.Fact(o))
}

// cancelIfUnpaid cancels an order that has not been paid in time, for example because the bank does not answer.
func (s *service) cancelIfUnpaid(ctx context.Context, o order.Order) error {
	state, err := s.store.state(ctx, o.ID)
	if err != nil || state != "" {
		return err
	}
	return s.cancelOrder(ctx, o, "overdue")
}

// cancelOrder cancels an order. Its money is released by refund, which hears of that.
func (s *service) cancelOrder(ctx context.Context, o order.Order, reason string) error {
	_, err := s.orders.Cancel(ctx, order.ChangeRequest{ID: o.ID, Once: idempotencyKey(o)})
	if conflictingStatus(err) != "" {
		return nil
	}
	if err != nil {
		return err
	}
	return s.store.setState(ctx, o.ID, reason)
}

// idempotencyKey makes a change of an order the same change when it is asked for again.
func idempotencyKey(o order.Order) contract.Once {
	return contract.Once{Key: "payment-" + o.ID, Fingerprint: []byte(o.ID)}
}

// conflictingStatus returns what an order was already when a change was refused for it, and nothing for any other error.
func conflictingStatus(err error) order.Status {
	if e, ok := errors.AsType[*status.Error](err); ok && e.Name() == "wrong_order_status" {
		return order.Status(e.Details["status"])
	}
	return ""
}

func doNothing(context.Context, order.Order) error { return nil }

func (s *service) subscriptions() []events.Subscription {
	return []events.Subscription{
		events.Subscribe(chargeSubscriber,
			events.OnPrepared(order.WasCreated, s.pay, doNothing),
			events.OnPrepared(order.WasCancelled, s.refund, doNothing)),
		events.Subscribe(timeoutSubscriber,
			events.On(order.WasCreated, s.scheduleTimeout),
			events.OnPrepared(becameOverdue, s.cancelIfUnpaid, doNothing)),
	}
}
