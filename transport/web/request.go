package web

import (
	"context"
	"net/http"
	"net/netip"

	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/http/recheck"
)

// ClientOf returns the client's IP address, on a route with NeedsClient. It returns the zero Addr if the address is not known.
func ClientOf(ctx context.Context) netip.Addr { return httpapi.ClientOf(ctx) }

// HostOf returns the host that the request names, with its port if it has one, on a route with NeedsClient. Behind a trusted proxy, it is
// that of X-Forwarded-Host. The client chooses it, so never build a link from it: pass it to the user module, which checks it.
func HostOf(ctx context.Context) string { return httpapi.HostOf(ctx) }

// OnceOf returns the request's Idempotency-Key, or the zero Once if there is none. The handler should pass it on in the request that
// it sends to the module. On a route with Keyed set, a request with a key fails if the handler does not call OnceOf.
func OnceOf(ctx context.Context) contract.Once { return httpapi.OnceOf(ctx) }

// IsRecheck reports whether r is no request of a client, but a copy with which holon asks a route's middleware whether an open stream may
// keep its tenant. A copy never reaches the handler. A middleware that limits, counts or logs requests should just pass it on.
func IsRecheck(r *http.Request) bool { return recheck.IsCopy(r) }
