package node

import (
	"context"

	"holon/cmd/internal/admin"
	"holon/transport/status"
)

func (n *node) drainVerb(ctx context.Context, order admin.DrainOrder) (any, error) {
	if n.isFor(order) {
		return n.drains.drain(ctx, order.DrainRequest)
	}
	ctx, cancel := context.WithTimeout(ctx, admin.FellowTimeout)
	defer cancel()
	reply, err := n.fellows.Drain(ctx, order.Node, order.DrainRequest)
	return reply, aboutNode(err)
}

func (n *node) undrainVerb(ctx context.Context, order admin.DrainOrder) (any, error) {
	if n.isFor(order) {
		return n.drains.undrain(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, admin.FellowTimeout)
	defer cancel()
	reply, err := n.fellows.Undrain(ctx, order.Node, admin.UndrainRequest{})
	return reply, aboutNode(err)
}

// isFor reports whether an order is for this node, and not for another.
func (n *node) isFor(o admin.DrainOrder) bool { return o.Node == "" || o.Node == n.in.Node.Name }

// aboutNode adds to the failure of a call to another node where its state can be seen.
func aboutNode(err error) error {
	if err == nil {
		return nil
	}
	e := status.From(err)
	if e.Details[status.DetailHint] == "" {
		e = e.With(status.DetailHint, "holon members lists the nodes and how they are")
	}
	return e
}

// leaveNow has the node stop as a signal does.
func (n *node) leaveNow() {
	select {
	case n.asked <- struct{}{}:
	default: // somebody was first
	}
}
