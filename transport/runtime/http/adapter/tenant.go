package adapter

import (
	"net/http"
	"net/url"

	"holon/transport/runtime/http/httpchain"
	"holon/transport/runtime/tenancy"
)

// headerTenant is the response header that tells the gateway the escaped ID of the request's tenant. A handler cannot set it.
const headerTenant = HeaderPrefix + "Tenant"

// ReportedTenant returns the ID of the tenant that a handler's response reports, or "" if it reports none.
func ReportedTenant(response http.Header) string {
	id, _ := url.QueryUnescape(response.Get(headerTenant)) // an invalid value gives ""
	return id
}

// withTenantReport records the tenant with which a request reaches h, after the module's middleware has set it.
func withTenantReport(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx := r.Context()
		if id := tenancy.NameOf(ctx).Of(ctx).ID; id != "" {
			if original, ok := httpchain.OriginalWriter(ctx).(*responseWriter); ok {
				original.tenant.Store(new(id))
			}
		}
		h.ServeHTTP(w, r)
	})
}

// withTenantAttr adds the request's tenant, if it has one, to the attributes of a log record.
func (w *responseWriter) withTenantAttr(attrs ...any) []any {
	if tenant := w.tenant.Load(); tenant != nil {
		return append(attrs, tenancy.LogKey, *tenant)
	}
	return attrs
}
