// Package payment charges customers for their orders. For a new order, it reserves the money at a bank, confirms the order and captures the
// money. It cancels an order that cannot be paid, and releases the money of a cancelled order.
//
// payment.go has these steps, bank_client.go calls the bank, store.go records the results, and module.go declares the module.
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

// service has the module's event handlers. After a crash or an error, a handler runs again from the top. That is safe because each request
// has the order's ID: the bank and the order module recognise a repeat, and return the same result.
type service struct {
	orders  order.Service
	bank    bankClient
	store   paymentStore
	outbox  *events.Outbox
	timeout time.Duration
}

// pay handles a new order: it reserves the money, confirms the order and captures the money.
func (s *service) pay(ctx context.Context, o order.Order) error {
	err := s.bank.reserve(ctx, o.ID, o.Total, o.Currency)
	if errors.Is(err, errDeclined) {
		return s.cancelOrder(ctx, o, "declined")
	}
	if err != nil {
		return err // the event is delivered again
	}
	_, err = s.orders.Confirm(ctx, order.ChangeRequest{ID: o.ID, Once: idempotencyKey(o)})
	switch conflictingStatus(err) {
	case order.Cancelled: // the customer or an admin cancelled the order in the meantime
		return s.refund(ctx, o)
	case order.Confirmed: // an admin or an earlier attempt already confirmed the order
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

// refund releases the money of a cancelled order. The request needs no amount, because the bank has recorded it.
func (s *service) refund(ctx context.Context, o order.Order) error {
	if err := s.bank.release(ctx, o.ID); err != nil {
		return err
	}
	return s.store.setState(ctx, o.ID, "released")
}

// scheduleTimeout schedules the event becameOverdue for a new order.
func (s *service) scheduleTimeout(ctx context.Context, o order.Order) error {
	return s.outbox.PublishAt(ctx, time.Now().Add(s.timeout), becameOverdue.Fact(o))
}

// cancelIfUnpaid cancels an order that has not been paid in time, for example because the bank does not respond.
func (s *service) cancelIfUnpaid(ctx context.Context, o order.Order) error {
	state, err := s.store.state(ctx, o.ID)
	if err != nil || state != "" {
		return err
	}
	return s.cancelOrder(ctx, o, "overdue")
}

// cancelOrder cancels an order and records the reason, unless the order is already confirmed or cancelled. The order module then publishes
// order.WasCancelled, and refund releases the money.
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

// idempotencyKey returns the key by which the order module recognises a repeated request to change the order.
func idempotencyKey(o order.Order) contract.Once {
	return contract.Once{Key: "payment-" + o.ID, Fingerprint: []byte(o.ID)}
}

// conflictingStatus returns the order's status if err says that the order is already confirmed or cancelled. For any other error, and for
// nil, it returns "".
func conflictingStatus(err error) order.Status {
	if e, ok := errors.AsType[*status.Error](err); ok && e.Name() == "wrong_order_status" {
		return order.Status(e.Details["status"])
	}
	return ""
}
