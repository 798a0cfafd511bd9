package proxy

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"

	"holon/modules/gateway/internal/routes"
	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
)

// newTenantAccess returns the access of r to its tenant, or nil unless the route leads to a handler module with a rule.
func (a *authorizer) newTenantAccess(r *http.Request) *httpapi.TenantAccess {
	if a.route.Tenant == nil {
		return nil
	}
	return a.tenants.NewAccess(r, a.route.Tenant, tenantNameOf(a.route, r.URL), a.auth)
}

// tenantNameOf returns the segment that names a request's tenant, or "". It reads the path that the handler gets, so that the handler and
// the rule agree under any rewrite of gateway.routes.
func tenantNameOf(c *routes.CompiledRoute, u *url.URL) string {
	rest, hasPrefix := strings.CutPrefix(c.UpstreamPath(u), c.TenantPrefix)
	if c.Tenant.ByHost || !hasPrefix {
		return ""
	}
	segment, _, _ := strings.Cut(rest, "/")
	name, _ := url.PathUnescape(segment) // an invalid escape gives ""
	return name
}

// admitToTenant applies the rule of the route's module. It returns the request with the tenant, and the caller with the roles there.
func (h *handler) admitToTenant(w http.ResponseWriter, r *http.Request, access *httpapi.TenantAccess, caller contract.Principal) (
	*http.Request, contract.Principal, error,
) {
	limitMember := func(id string) error { return h.admission.AdmitProxiedMember(w.Header(), r, h.route, caller, id) }
	ctx, err := access.Admit(contract.WithPrincipal(r.Context(), caller), w, caller, h.route.Timeout, limitMember)
	if err != nil {
		return r, caller, err
	}
	return r.WithContext(ctx), contract.PrincipalOf(ctx), nil
}

// watchedConn is a connection that a local handler with a rule has hijacked. Many servers of WebSockets leave it to other goroutines, and
// return. The request must then last until the connection closes, as it does on another node, or nothing would check the membership.
type watchedConn struct {
	net.Conn

	closed     chan struct{}
	markClosed func()
}

func newWatchedConn(c net.Conn) *watchedConn {
	closed := make(chan struct{})
	return &watchedConn{Conn: c, closed: closed, markClosed: sync.OnceFunc(func() { close(closed) })}
}

func (c *watchedConn) Close() error {
	c.markClosed()
	return c.Conn.Close()
}

// awaitClose returns when the handler has closed the connection. It closes the connection itself when ctx ends.
func (c *watchedConn) awaitClose(ctx context.Context) {
	select {
	case <-c.closed:
	case <-ctx.Done():
		_ = c.Close() // the handler's next read or write fails
	}
}
