package dispatch

import (
	"context"
	"errors"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callsize"
	"holon/transport/runtime/peers/trust"
	"holon/transport/status"
)

// strictHandler runs a local handler as another node would: on its own goroutine, for which the caller waits only until its context
// ends. The handler's context ends when the call returns.
type strictHandler[Req, Resp any] struct {
	d       *Dispatcher
	caller  contract.Caller
	slot    *methodSlot[Req, Resp]
	handler handlerFunc[Req, Resp]
}

var errHandlerExited = errors.New("the handler has ended its goroutine")

func (h strictHandler[Req, Resp]) run(ctx context.Context, req Req) (none Resp, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var resp Resp
	result := make(chan error)
	abandoned := make(chan struct{})
	go func() { // Dispatcher.Unregister waits for it
		err := errHandlerExited
		defer func() {
			if r := recover(); r != nil {
				err = h.d.panicError(h.slot.info.Name, r)
			}
			select {
			case result <- err:
			case <-abandoned:
				if err != nil {
					_ = h.d.errorForCaller(ctx, h.caller, h.slot.info.Name, err) // only for its log line
				}
				h.slot.remoteCalls.Add(-1)
				h.d.callReturned.Send()
			}
		}()
		resp, err = h.handler(ctx, req)
	}()
	select {
	case err := <-result:
		if e := status.From(err); e != nil && callsize.ShortenError(e) != e {
			return none, callsize.ShortenError(e)
		}
		return resp, err
	case <-ctx.Done():
		h.slot.remoteCalls.Add(1) // the local call ends here, and no longer counts as running
		close(abandoned)
		return none, ctx.Err()
	}
}

// checkPrincipalStrictly applies the rule of a cluster in which each module has its own node: the gateway may call for any user, and a
// module only for one that it has received. A seal stands for the gateway's signature.
func checkPrincipalStrictly(ctx context.Context, l Link, method string) (context.Context, *status.Error) {
	switch p := contract.PrincipalOf(ctx); {
	case p.Anonymous(), p.Module(), p.IsSealed(), string(l.caller) == moduleOf(method):
		return ctx, nil
	case l.caller == contract.Gateway, l.forAnyUser:
		deadline, _ := ctx.Deadline()
		return contract.WithPrincipal(ctx, trust.Seal(p, deadline)), nil
	default:
		return ctx, unprovedPrincipalError("module "+string(l.caller), method, p, errors.New("the principal does not come from a gateway, or has outlived its request"))
	}
}
