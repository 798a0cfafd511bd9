package httpapi

import (
	"context"
	"net/http"
	"net/url"

	"holon/transport/runtime/tenancy"
	"holon/transport/status"
)

// expectedTenantHeader has the percent-encoded ID of a tenant. The console sets it when it repeats a request, because it does not know
// which header or token has chosen the original's tenant. Any client may send it, because it can only make a request fail.
const expectedTenantHeader = "Holon-Expect-Tenant"

var errOtherTenant = status.New(status.Conflict, "other_tenant", "the request is not for the tenant that its header %s names", expectedTenantHeader).
	With(status.DetailHint, "send the host, header or token by which the program chooses that tenant")

// RequireExpectedTenant is a middleware for a marked context; see tenancy.Name.Mark. It refuses a request that expects another tenant than
// the outer middleware has set.
func RequireExpectedTenant(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if expectsOtherTenant(r.Context(), r.Header, tenancy.NameOf(r.Context())) {
			WriteProblem(w, r, errOtherTenant)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// expectsOtherTenant reports whether a request's header names another tenant than ctx has.
func expectsOtherTenant(ctx context.Context, h http.Header, name tenancy.Name) bool {
	expected := h[expectedTenantHeader]
	if len(expected) == 0 {
		return false
	}
	id, err := url.PathUnescape(expected[0])
	return err != nil || id != name.Of(ctx).ID
}
