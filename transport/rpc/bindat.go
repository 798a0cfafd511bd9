package rpc

import (
	"context"
	"errors"
	"strings"

	"holon/transport/balance"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/wire"
)

// BindAt is Bind for calls to a node that is named: in this process when it is this one, else to the instance there, and to
// no other. It fails with NotFound "no_such_node" when no node of that name is known, and with Unavailable
// "node_unreachable" when it does not answer. Nobody waits for it: who names a node wants to know how it is now. A dispatcher
// that knows no other nodes takes every name for its own.
func BindAt[Req, Resp any](l Link, m contract.Method[Req, Resp]) func(ctx context.Context, node string, req Req) (Resp, error) {
	there, err := newCall(l, m)
	there.once = nil // the call is never repeated, so its idempotency key does not matter
	here := *there
	here.elsewhere = nil // a call for this node never goes to another one, even while the module does not run here
	self := ""
	if l.d.remote != nil {
		self, _, _ = strings.Cut(l.d.remote.params.Self, "~")
	}
	return func(ctx context.Context, node string, req Req) (resp Resp, _ error) {
		switch {
		case err != nil:
			return resp, here.refuse(ctx, status.Wrap(err))
		case here.consent == denied:
			return here.denied(ctx, req)
		case there.elsewhere == nil || node == self:
			return here.do(ctx, req)
		default:
			return there.at(ctx, node, req)
		}
	}
}

// at makes a call on another node that is named, under the guards of do.
func (c *call[Req, Resp]) at(ctx context.Context, node string, req Req) (resp Resp, err error) {
	open, caused, journal := contract.Standing(ctx)
	if err := ctx.Err(); err != nil {
		return resp, c.refuse(ctx, status.From(err))
	}
	if open {
		return resp, c.refuse(ctx, inTransaction(c.method))
	}
	if caused {
		ctx = contract.WithCause(ctx, "")
	}
	return c.remotely(c.withPrincipal(ctx), req, journal, node)
}

// doAt makes the call on the instance of one node, once. What comes of it says nothing about where other calls should go.
func (r *Remote) doAt(ctx context.Context, q *outgoing, node string) error {
	e := q.module.set.PickAt(node)
	if e == nil {
		return noSuchNode(node)
	}
	defer e.Done(balance.Unknown)
	q.instance = e.Instance()
	_, err := e.Endpoint()(ctx, q)
	unsent, isUnsent := errors.AsType[*wire.NotSentError](err)
	lost, isLost := errors.AsType[*wire.LostError](err)
	switch {
	case errors.Is(err, errGone):
		return noSuchNode(node)
	case errors.Is(err, ErrUnknownMethod):
		return status.New(status.Unimplemented, "no_such_method", "node %s runs another release, which does not have %s", node, q.request.Method)
	case isLost:
		return status.New(status.DeadlineExceeded, "outcome_unknown",
			"node %s was lost before it answered: the request may have taken effect", node).WithCause(lost)
	case isUnsent && ctx.Err() == nil:
		err = unsent.Err
		fallthrough
	case errors.Is(err, errSlow), errors.Is(err, errShort):
		return status.New(status.Unavailable, "node_unreachable", "node %s does not accept calls on %s: %v", node, q.instance.Addr, err).
			With(status.DetailRetryAfter, "1")
	case isUnsent, errors.Is(err, errLeft):
		return status.From(ctx.Err())
	default:
		return err
	}
}

func noSuchNode(node string) error {
	return status.New(status.NotFound, "no_such_node", "unknown node %q, or it does not accept calls yet", node)
}
