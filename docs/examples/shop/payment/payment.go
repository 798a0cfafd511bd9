// Package payment charges customers for their orders. For a new order, it reserves the money at a bank, confirms the order and captures the
// money. It cancels an order that cannot be paid, and releases the money of a cancelled order.
//
// payment.go has the flow and its steps, bank_client.go calls the bank, and module.go declares the module.
package payment

import (
	"context"

	"holon/modules/order"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/status"
)

// pay is the flow's function. If the bank declines or the deadline passes, holon runs the undo.
func pay(r *steps.Run, o order.Order, orders order.Service, bank bankClient) error {
	p := payment{orders, bank}
	r.Undo("order", func(ctx context.Context, once contract.Once) error { return p.cancel(ctx, once, o) })
	if err := steps.Exec(r, "reserve", p.reserve, o); err != nil { // a job releases the money of each cancelled order
		return err
	}
	if err := steps.Exec(r, "confirm", p.confirm, o, steps.Final()); err != nil { // a confirmed order cannot be cancelled
		return err
	}
	return steps.Exec(r, "capture", p.capture, o, steps.Final())
}

// payment has the steps. A step may run twice: the bank recognises that by the order's ID, and the order module by once.
type payment struct {
	orders order.Service
	bank   bankClient
}

func (p payment) reserve(ctx context.Context, _ contract.Once, o order.Order) error {
	return p.bank.post(ctx, "reserve", o)
}

func (p payment) confirm(ctx context.Context, once contract.Once, o order.Order) error {
	_, err := p.orders.Confirm(ctx, order.ChangeRequest{ID: o.ID, Once: once})
	if isAlready(order.Confirmed, err) { // by an admin
		return nil
	}
	return err
}

func (p payment) capture(ctx context.Context, _ contract.Once, o order.Order) error {
	return p.bank.post(ctx, "capture", o)
}

// cancel cancels the order. If an admin has confirmed it meanwhile, the customer must pay after all. Should the bank decline that, the run
// is parked for an operator.
func (p payment) cancel(ctx context.Context, once contract.Once, o order.Order) error {
	_, err := p.orders.Cancel(ctx, order.ChangeRequest{ID: o.ID, Once: once})
	switch {
	case isAlready(order.Cancelled, err):
		return nil
	case isAlready(order.Confirmed, err):
		if err = p.reserve(ctx, once, o); err == nil {
			return p.capture(ctx, once, o)
		}
	}
	return err
}

// isAlready reports whether the order module has refused a change because the order has the status s.
func isAlready(s order.Status, err error) bool {
	return err != nil && status.From(err).Name() == "wrong_order_status" && status.From(err).Details["status"] == string(s)
}
