package proxy

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"holon/modules/gateway/internal/routes"
	"holon/transport/contract"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/status"
	"holon/transport/web"
)

// Admission applies the gateway's rate limits and concurrency limits to proxied requests. httpapi.Guard does the same for the routes of
// modules, and one type implements both. The proxy needs its own interface, because httpapi.RouteInfo lacks a route's priority and the
// name of its rate limit.
type Admission interface {
	// AdmitProxied applies the rate limits. The handler calls it after authentication and before it reads the body. It returns a status
	// error to reject the request, and may set response headers in h.
	AdmitProxied(h http.Header, r *http.Request, c *routes.CompiledRoute, principal contract.Principal) error
	// AdmitProxiedMember applies the rate limits that count by tenant. The handler calls it next, if the caller is a member of that tenant.
	AdmitProxiedMember(h http.Header, r *http.Request, c *routes.CompiledRoute, principal contract.Principal, tenant string) error
	// EnterProxied takes a slot in the concurrency limit. The handler calls it after it has buffered the body, if it buffers one. The
	// caller must call done with the status of the response.
	EnterProxied(ctx context.Context, r *http.Request, c *routes.CompiledRoute, principal contract.Principal) (done func(httpStatus int), err error)
}

// handler admits the requests of one route, and passes them to the route's forwarder.
type handler struct {
	route      *routes.CompiledRoute
	admission  Admission
	authorizer *authorizer
	sanitizer  *requestSanitizer
	rewriter   *requestRewriter
	errors     *failureReporter
	// bufferedBytes counts the bytes of the request bodies that all routes hold in memory.
	bufferedBytes *atomic.Int64
	forwarder     *forwarder
}

// ServeHTTP serves a request that matches the route.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if h.rewriter.isLoop(r) {
		httpapi.WriteRefusal(w, r, http.StatusLoopDetected, "loop", "route "+h.route.Name+" has passed this request on before: its service sends it back here")
		return
	}
	if h.route.Auth != routes.AuthNone && httpapi.IsPreflight(r) { // package web has already responded if the route has a CORS policy
		h.refusePreflight(w, r)
		return
	}
	call := h.newCall(w, r)
	if c := h.route; c.AsSent {
		r = adapter.KeepOriginal(r, headersAsSent(r), c.Strip == "" && c.Rewrite == "", call != nil)
		r.Header = r.Header.Clone() // the application's middleware around the node may still read its own
	} else if c.ToHandler {
		r = adapter.KeepOriginal(r, nil, false, call != nil)
	}
	if err := h.sanitizer.sanitize(r); err != nil {
		web.WriteProblem(w, r, err)
		return
	}
	access := h.authorizer.newTenantAccess(r)
	principal, err := h.admit(w, r, access)
	if err == nil && h.route.ToHandler && h.route.Auth == routes.AuthNone {
		principal, err = httpapi.IdentifyForPublicHandler(r.Context(), h.route.Timeout) // after the rate limits, which must treat the route as public
		httpapi.SetSubject(w, principal.Subject)
	}
	if err == nil && access != nil {
		r, principal, err = h.admitToTenant(w, r, access, principal)
	}
	if err == nil && (call == nil || !call.method.takesStream) {
		err = h.limitBody(w, r)
	}
	switch {
	case err != nil:
		web.WriteProblem(w, r, err)
	case call != nil:
		call.state.principal = principal
		call.state.tenantAccess = access
		call.serve(w, r, h.admission)
	case h.route.ToHandler && isBidirectionalConnect(r):
		httpapi.WriteRefusal(w, r, http.StatusHTTPVersionNotSupported, "no_grpc", "module "+h.route.Service+" takes no bidirectional calls of this service: list it in GRPC of the module's handler")
	default:
		h.receiveAndForward(w, r, &requestState{principal: principal, tenantAccess: access})
	}
}

// refusePreflight responds to a CORS preflight request for a route that needs a sign-in. Browsers send it without a token, so it must not
// reach the upstream, which may ignore the method and do its work.
func (h *handler) refusePreflight(w http.ResponseWriter, r *http.Request) {
	setting := "the route's cors.origins in gateway.routes"
	if h.route.Implicit {
		setting = "gateway.cors.origins"
	}
	web.WriteProblem(w, r, status.New(status.PermissionDenied, "cross_origin", "route %s does not accept requests from pages of other origins", h.route.Name).
		With(status.DetailHint, "the operator can list the page's origin in "+setting))
}

// newCall returns the call that r makes, or nil if r is an ordinary request. A module's known method is counted under its own name.
func (h *handler) newCall(w http.ResponseWriter, r *http.Request) *grpcCall {
	if h.route.GRPC && !httpapi.IsPreflight(r) {
		return &grpcCall{forwarder: h.forwarder, method: callMethod{isUnary: h.forwarder.unaryMethods.has(r.URL.Path)}}
	}
	if !isModuleCall(h.route, r) {
		return nil
	}
	method := moduleMethodOf(h.route, r)
	if method.name != "" {
		httpapi.SetRoutePattern(w, method.name)
	}
	return &grpcCall{forwarder: h.forwarder, method: method}
}

// admit authenticates and authorizes the request, and applies the rate limits. It does not apply the concurrency limit, which follows
// just before the request is forwarded. access may be nil.
func (h *handler) admit(w http.ResponseWriter, r *http.Request, access *httpapi.TenantAccess) (contract.Principal, error) {
	auth := h.authorizer.auth
	if access != nil {
		auth = access
	}
	applyLimits := func(p contract.Principal) error { return h.admission.AdmitProxied(w.Header(), r, h.route, p) }
	if h.route.Auth != routes.AuthNone && httpapi.MoveStreamToken(r) {
		w.Header().Set("Cache-Control", "private") // without an Authorization header, a cache would share the response
	}
	return httpapi.Admit(w, func() (contract.Principal, error) {
		principal, err := h.authorizer.authorize(r.Context(), auth, r.Header["Authorization"])
		if err == nil {
			err = h.sanitizer.rejectAuthBypassByPath(r, principal)
		}
		return principal, err
	}, applyLimits)
}

// limitBody applies the route's limit to the request's body. It returns an error if the body is known to be too large.
func (h *handler) limitBody(w http.ResponseWriter, r *http.Request) error {
	limit := h.route.BodyLimit()
	if limit == 0 || r.ContentLength == 0 {
		return nil
	}
	if r.ContentLength > limit {
		return h.errors.tooLargeError("the request body")
	}
	r.Body = http.MaxBytesReader(w, r.Body, limit)
	return nil
}

// receiveAndForward buffers a short request body, takes a slot in the concurrency limit, and forwards the request. In this order, a
// client that sends slowly does not occupy a slot.
func (h *handler) receiveAndForward(w http.ResponseWriter, r *http.Request, st *requestState) {
	c := h.route
	isUnrestricted := c.NoTimeout && c.NoMaxBody && c.Auth == routes.AuthNone && c.Tenant == nil
	st.direct = isUnrestricted && h.forwarder.service.prefersLocalHandler()
	mayBeStream := c.Streams || (c.AsSent && r.ContentLength < 0)
	body, err := newRequestBody(r, h.bufferedBytes, st.direct || mayBeStream)
	if err != nil {
		h.errors.write(w, r, err)
		return
	}
	defer body.releaseBufferQuota()
	done, err := h.admission.EnterProxied(r.Context(), r, c, st.principal)
	if err != nil {
		web.WriteProblem(w, r, err)
		return
	}
	if !st.direct {
		body.allowEarlyResponse(w, r)
	}
	st.writer.ResponseWriter = w
	st.leaveLimiter = done
	defer func() { st.releaseSlot(st.writer.status) }()
	if err := st.tenantAccess.Confirm(r.Context(), c.Timeout); err != nil {
		web.WriteProblem(w, r, err)
		return
	}
	h.forwarder.serve(&st.writer, r, st, body)
}

// authorizer authenticates the callers of a route, and checks that they have the roles and scopes that the route requires.
type authorizer struct {
	route   *routes.CompiledRoute
	auth    httpapi.Authenticator
	tenants *httpapi.TenantGate
}

// authorize authenticates the caller and checks the caller's permissions. If only the permissions are lacking, it returns the
// principal together with the error.
func (a *authorizer) authorize(ctx context.Context, auth httpapi.Authenticator, authorization []string) (contract.Principal, error) {
	c := a.route
	if c.Auth == routes.AuthNone {
		return contract.Principal{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	principal, err := httpapi.Identify(ctx, auth, authorization)
	if status.CodeOf(err) == status.Unauthenticated && len(authorization) == 0 && c.Implicit {
		e := status.From(err)
		err = e.With(status.DetailHint, e.Details[status.DetailHint]+". To let everyone in, declare module "+c.Service+" with Access: web.Public")
	}
	if err != nil {
		return contract.Principal{}, err
	}
	return principal, checkPermissions(c, principal)
}

// checkPermissions returns an error that names the role or scope which the principal lacks for the route, or nil.
func checkPermissions(c *routes.CompiledRoute, principal contract.Principal) error {
	if !principal.Covers("service", c.Name) && (!c.ToHandler || !principal.Covers("module", c.Service)) {
		return status.New(status.PermissionDenied, "out_of_scope", "the API key is not for service %s", c.Name).
			With(status.DetailHint, "it lacks the scope "+c.APIKeyScope()).With(status.DetailTokenFault, httpapi.FaultScope)
	}
	if err := httpapi.CheckRoles(principal, c.Roles); err != nil {
		return err
	}
	for _, scope := range c.Scopes {
		if !slices.Contains(principal.Scopes, scope) {
			return status.New(status.PermissionDenied, "", "this needs the scope %s", scope).
				With(status.DetailScope, strings.Join(c.Scopes, " ")).With(status.DetailTokenFault, httpapi.FaultScope)
		}
	}
	return nil
}

// reauthorize repeats the authorization periodically until stop is called, and calls cancel if the caller has lost access.
func (a *authorizer) reauthorize(r *http.Request, st *requestState, cancel func(why error)) (stop func()) {
	onLost := func(err error) { cancel(&accessRevokedError{err}) }
	if st.tenantAccess == nil {
		return a.recheckToken(r, onLost)
	}
	// An outage does not end a write before its response begins, because 503 would promise that nothing was done. A request holds its slot
	// until then.
	isWrite := r.Method != http.MethodGet
	stopMembership := st.tenantAccess.Watch(func() bool { return isWrite && !st.slotReleased.Load() }, onLost)
	if st.tenantAccess.HasKey() {
		return stopMembership
	}
	stopToken := a.recheckToken(r, onLost)
	return func() {
		stopToken()
		stopMembership()
	}
}

func (a *authorizer) recheckToken(r *http.Request, onLost func(error)) (stop func()) {
	if a.route.Auth == routes.AuthNone {
		return func() {}
	}
	authorization := r.Header["Authorization"]
	return httpapi.RecheckAccess(r.Context(), func(ctx context.Context) error {
		_, err := a.authorize(ctx, a.auth, authorization)
		return err
	}, onLost)
}

// moduleRouteForwarder serves a route that exposes a module's public routes under another path. Those routes do their own authentication.
type moduleRouteForwarder struct {
	route     *routes.CompiledRoute
	sanitizer *requestSanitizer
	serve     func(w http.ResponseWriter, r *http.Request, module string)
}

func (h *moduleRouteForwarder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := h.sanitizer.sanitize(r); err != nil {
		web.WriteProblem(w, r, err)
		return
	}
	out := r.Clone(routes.WithForwardingRouteName(r.Context(), h.route.Name))
	routes.SetPath(out.URL, h.route.UpstreamPath(r.URL))
	out.URL.Opaque = "" // Opaque matters only for a request that is sent over the network
	h.serve(w, out, h.route.Service)
}
