package web

import (
	"context"
	"net/netip"

	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
)

// ClientOf returns the client's IP address, on a route with NeedsClient. It returns the zero Addr if the address is not known.
func ClientOf(ctx context.Context) netip.Addr { return httpapi.ClientOf(ctx) }

// OnceOf returns the request's Idempotency-Key, or the zero Once if there is none. The handler should pass it on in the request that
// it sends to the module. On a route with Keyed set, a request with a key fails if the handler does not call OnceOf.
func OnceOf(ctx context.Context) contract.Once { return httpapi.OnceOf(ctx) }
