package web

import (
	"context"
	"net/netip"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
)

type clientKey struct{}

// ClientOf returns the client's IP address, on a route with NeedsClient. It returns the zero Addr if the address is not known.
func ClientOf(ctx context.Context) netip.Addr {
	a, _ := ctx.Value(clientKey{}).(netip.Addr)
	return a
}

// tellClient puts the client's address into the context.
func (a *API) tellClient(c huma.Context, next func(huma.Context)) {
	r, _ := humago.Unwrap(c)
	next(huma.WithValue(c, clientKey{}, a.client(r)))
}
