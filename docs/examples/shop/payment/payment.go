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

// payments is the module. Each of its steps may be made again after a crash: the order's id tells the bank and the module order that it is
// the same step, and they give the same answer.
type payments struct {
	orders order.Service
	bank   bank
	book   book
	outbox *events.Outbox
	limit  time.Duration
}

// pay is what follows when an order was placed.
func (p *payments) pay(ctx context.Context, o order.Order) error {
	err := p.bank.reserve(ctx, o.ID, o.Total, o.Currency)
	if errors.Is(err, errDeclined) {
		return p.giveUp(ctx, o, "declined")
	}
	if err != nil {
		return err // and it is tried again
	}
	_, err = p.orders.Confirm(ctx, order.ChangeRequest{ID: o.ID, Once: onceFor(o)})
	switch decided(err) {
	case order.Cancelled: // meanwhile, by the customer or an admin
		return p.refund(ctx, o)
	case order.Confirmed: // by an admin, or by an earlier try
	default:
		if err != nil {
			return err
		}
	}
	if err := p.bank.capture(ctx, o.ID); err != nil {
		return err
	}
	return p.book.note(ctx, o.ID, "paid")
}

// refund is what follows when an order was cancelled, whoever did it. The bank knows what it has to give back.
func (p *payments) refund(ctx context.Context, o order.Order) error {
	if err := p.bank.release(ctx, o.ID); err != nil {
		return err
	}
	return p.book.note(ctx, o.ID, "released")
}

// setLimit has an order that was placed looked at again later.
func (p *payments) setLimit(ctx context.Context, o order.Order) error {
	return p.outbox.PublishAt(ctx, time.Now().Add(p.limit), overdue.Fact(o))
}

// endWait cancels an order that has not been paid in time, for example because the bank does not answer.
func (p *payments) endWait(ctx context.Context, o order.Order) error {
	state, err := p.book.state(ctx, o.ID)
	if err != nil || state != "" {
		return err
	}
	return p.giveUp(ctx, o, "overdue")
}

// giveUp cancels an order. Its money is released by refund, which hears of that.
func (p *payments) giveUp(ctx context.Context, o order.Order, why string) error {
	_, err := p.orders.Cancel(ctx, order.ChangeRequest{ID: o.ID, Once: onceFor(o)})
	if decided(err) != "" {
		return nil
	}
	if err != nil {
		return err
	}
	return p.book.note(ctx, o.ID, why)
}

// onceFor makes a change of an order the same change when it is asked for again.
func onceFor(o order.Order) contract.Once {
	return contract.Once{Key: "payment-" + o.ID, Fingerprint: []byte(o.ID)}
}

// decided returns what an order was already when a change was refused for it, and nothing for any other error.
func decided(err error) order.Status {
	if e, ok := errors.AsType[*status.Error](err); ok && e.Name() == "wrong_order_status" {
		return order.Status(e.Details["status"])
	}
	return ""
}

func done(context.Context, order.Order) error { return nil }

func (p *payments) subscriptions() []events.Subscription {
	return []events.Subscription{
		events.Subscribe(charges,
			events.OnPrepared(order.WasCreated, p.pay, done),
			events.OnPrepared(order.WasCancelled, p.refund, done)),
		events.Subscribe(limits,
			events.On(order.WasCreated, p.setLimit),
			events.OnPrepared(overdue, p.endWait, done)),
	}
}
