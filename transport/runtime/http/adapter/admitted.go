package adapter

import (
	"net/http"

	"holon/transport/status"
)

// A gateway of release 0.6 forwards a CORS preflight request without a user, even to a handler that needs a sign-in. The handler's node
// refuses such a request, and tells it from one of a public route by a header that only later gateways set. The node cannot look for
// the preflight's own headers, because a client can have the gateway drop them, by naming them in Connection.

// headerAdmitted is set on an OPTIONS request that has passed the access rule of its route.
const headerAdmitted = HeaderPrefix + "Admitted"

var errNotAdmitted = status.New(status.PermissionDenied, "cross_origin", "the module does not accept requests from pages of other origins").
	With(status.DetailHint, "the operator can list the page's origin in gateway.cors.origins")

// MarkAdmitted tells the handler's node that the gateway has applied the route's access rule to r.
func MarkAdmitted(r *http.Request) {
	if r.Method == http.MethodOptions {
		r.Header.Set(headerAdmitted, "1")
	}
}

// RequireSignIn declares that a module's handler is not public. Call it after Register and before Serve.
func (a *Adapter) RequireSignIn(module string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if h := a.handlers[module]; h != nil {
		h.needsSignIn = true
	}
}

// admits reports whether the handler may get a request from a gateway on another node.
func (h *moduleHandler) admits(r *http.Request) bool {
	if !h.needsSignIn || r.Method != http.MethodOptions {
		return true
	}
	return r.Header.Get(headerAdmitted) != "" || !readPrincipal(r.Header).Anonymous()
}
