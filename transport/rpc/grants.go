package rpc

import (
	"context"
	"slices"

	"holon/transport/contract"
)

// consent says whether a caller may call a method, and for whom.
type consent int

const (
	denied consent = iota
	// forUser calls keep the principal of their context. The method's Callers and Params.Allows give this consent.
	forUser
	// forItself calls are made for contract.ModuleItself. Params.Grants gives this consent.
	forItself
)

// consentTo returns the consent that the method's owner or the program has given to a caller.
func (d *Dispatcher) consentTo(caller contract.Caller, method contract.Info) consent {
	switch {
	case method.Allows(caller), slices.Contains(d.allows[method.Name], caller):
		return forUser
	case slices.Contains(d.grants[method.Name], caller):
		return forItself
	default:
		return denied
	}
}

// withPrincipal gives a handler in this process the principal that it would get on another node. The rights of a grant hold for
// one call: the calls that its handler makes are for nobody.
func (c *call[Req, Resp]) withPrincipal(ctx context.Context) context.Context {
	switch {
	case c.consent == forItself:
		return contract.WithPrincipal(ctx, contract.ModuleItself(c.caller))
	case contract.PrincipalOf(ctx).Module():
		return contract.WithPrincipal(ctx, contract.Principal{})
	default:
		return ctx
	}
}
