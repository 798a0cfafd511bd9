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
	p := payment{o, orders, bank}
	r.Undo("order", p.cancel)
	if err := r.Do("reserve", p.reserve, steps.NothingToUndo); err != nil { // a job releases the money of each cancelled order
		return err
	}
	if err := r.Do("confirm", p.confirm, nil); err != nil { // nil: a confirmed order cannot be cancelled
		return err
	}
	return r.Do("capture", p.capture, nil)
}

// payment has the steps for one order. A step may run twice: the bank recognises that by the order's ID, and the order module by once.
type payment struct {
	order  order.Order
	orders order.Service
	bank   bankClient
}

func (p payment) reserve(ctx context.Context, _ contract.Once) error {
	return p.bank.post(ctx, "reserve", p.order)
}

func (p payment) confirm(ctx context.Context, once contract.Once) error {
	_, err := p.orders.Confirm(ctx, order.ChangeRequest{ID: p.order.ID, Once: once})
	if isAlready(order.Confirmed, err) { // by an admin
		return nil
	}
	return err
}

func (p payment) capture(ctx context.Context, _ contract.Once) error {
	return p.bank.post(ctx, "capture", p.order)
}

// cancel cancels the order. If an admin has confirmed it meanwhile, the customer must pay after all. Should the bank decline that, the run
// is parked for an operator.
func (p payment) cancel(ctx context.Context, once contract.Once) error {
	_, err := p.orders.Cancel(ctx, order.ChangeRequest{ID: p.order.ID, Once: once})
	switch {
	case isAlready(order.Cancelled, err):
		return nil
	case isAlready(order.Confirmed, err):
		if err = p.reserve(ctx, once); err == nil {
			return p.capture(ctx, once)
		}
	}
	return err
}

// isAlready reports whether the order module has refused a change because the order has the status s.
func isAlready(s order.Status, err error) bool {
	return err != nil && status.From(err).Name() == "wrong_order_status" && status.From(err).Details["status"] == string(s)
}
