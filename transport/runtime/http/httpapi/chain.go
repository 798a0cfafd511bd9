package httpapi

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"holon/transport/contract"
	"holon/transport/runtime/calls/calltree"
	"holon/transport/runtime/calls/tenantroles"
	"holon/transport/runtime/http/binding"
	"holon/transport/runtime/http/recheck"
	"holon/transport/runtime/http/routestats"
	"holon/transport/status"
)

// chainConfig holds the dependencies of the steps that run before a route's handler. All routes share it.
type chainConfig struct {
	auth        Authenticator
	guard       Guard
	tenants     *TenantGate
	clientAddr  func(*http.Request) netip.Addr
	clientHost  func(*http.Request) string
	conventions *authAndErrorSettings
	body        bodyReader
	stats       *routestats.Table
	metrics     *serverMetrics
}

// routeChain runs the steps that a request to one route passes before its input is filled. Each step either calls next or sends an error.
type routeChain struct {
	*chainConfig
	route      Route
	info       *RouteInfo
	routeStats *routestats.Route
	input      *binding.Input
	takesBody  bool
	middleware *recheck.Chain
}

// steps returns the middleware that runs before the route's handler, outermost first. The main steps are authentication with rate
// limits and roles (Admit), the rule for tenants, the module's own middleware, reading the body, and the concurrency limit (Guard.Enter).
//
// If the route takes a body, the route's timeout starts after the body has been read, so that a slow network does not use up the
// handler's time.
func (ch *routeChain) steps() huma.Middlewares {
	r, chain := ch.route, huma.Middlewares{ch.measureRequest}
	if !ch.takesBody && r.StreamType == "" {
		chain = append(chain, ch.setDeadline)
	}
	if r.StreamType != "" {
		chain = append(chain, acceptQueryToken)
	}
	if r.Tenant != nil {
		chain = append(chain, ch.addTenantAccess)
	}
	switch {
	case r.Access == SignedIn:
		chain = append(chain, ch.authenticateAndLimit)
	case ch.guard != nil && r.AdmitsDevices:
		chain = append(chain, ch.rateLimitDeviceRoute)
	case ch.guard != nil:
		chain = append(chain, ch.rateLimitPublicRoute)
	}
	if r.Tenant != nil && r.Knows && r.Access == Public {
		chain = append(chain, ch.authenticateOptionally)
	}
	if r.Tenant != nil {
		chain = append(chain, ch.admitToTenant)
	}
	if r.NeedsToken {
		chain = append(chain, ch.addTokenToContext)
	}
	if ch.middleware != nil {
		chain = append(chain, asHumaMiddleware(ch.middleware, r, ch.conventions.errors.log))
	}
	if ch.takesBody {
		chain = append(chain, ch.readBody)
	}
	if ch.takesBody && r.StreamType == "" {
		chain = append(chain, ch.setDeadline)
	}
	if ch.guard != nil && r.StreamType == "" {
		chain = append(chain, ch.limitConcurrency)
	}
	if r.Tenant != nil {
		chain = append(chain, ch.confirmTenantAccess)
	}
	if r.NeedsClient && ch.clientAddr != nil {
		chain = append(chain, ch.addClientAddrToContext)
	}
	if r.NeedsClient {
		chain = append(chain, ch.addHostToContext, addDeviceToContext)
	}
	if ch.conventions.cookies != nil || r.NeedsClient {
		chain = append(chain, addCookieJarToContext)
	}
	if r.Knows && r.Tenant == nil { // after the guard, which must treat the route as public whatever the scopes of an API key are
		chain = append(chain, ch.authenticateOptionally)
	}
	if r.Keyed {
		chain = append(chain, ch.addKeyScope)
	}
	return chain
}

// measureRequest counts, times and samples the route's requests. If a later step panics, the response has no status yet, and counts as
// 500.
func (ch *routeChain) measureRequest(c huma.Context, next func(huma.Context)) {
	_, rw := humago.Unwrap(c)
	w := rw.(*response)
	w.state.setRoute(ch.route.Method, ch.route.Path)
	ch.routeStats.Begin()
	defer w.recordStats(ch.routeStats, ch.metrics)
	s := w.startSample(c.Context(), ch.routeStats, ch.info.Module, false)
	defer w.endSample(s)
	if s.IsBrief() {
		c = huma.WithContext(c, calltree.Brief(c.Context()))
	}
	next(c)
	if ch.route.AfterResponse != nil {
		ch.route.AfterResponse(c.Context(), w.reportedStatus())
	}
}

// setDeadline applies the route's timeout to the context, and thereby to every call that the handler makes.
func (ch *routeChain) setDeadline(c huma.Context, next func(huma.Context)) {
	ctx, cancel := context.WithTimeout(c.Context(), ch.route.Timeout)
	defer cancel()
	next(huma.WithContext(c, ctx))
	if _, w := humago.Unwrap(c); ctx.Err() != nil && w.(*response).status == http.StatusGatewayTimeout {
		w.(*response).state.reason = "the handler did not finish within " + ch.route.Timeout.String() + " (gateway.request_timeout, or the route's own Timeout)"
	}
}

// acceptQueryToken lets the client of a stream send its token in the query, because EventSource cannot set headers.
func acceptQueryToken(c huma.Context, next func(huma.Context)) {
	r, _ := humago.Unwrap(c)
	moveQueryToken(r)
	next(c)
}

// authenticateAndLimit authenticates the request, applies the rate limits and checks the route's roles. It then puts the principal
// into the context.
func (ch *routeChain) authenticateAndLimit(c huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(c)
	principal, err := Admit(w,
		func() (contract.Principal, error) {
			return ch.authenticateToken(c.Context(), r.Header["Authorization"])
		},
		func(p contract.Principal) error { return ch.applyLimits(w, r, p) })
	if err == nil {
		c, err = huma.WithContext(c, contract.WithPrincipal(c.Context(), principal)), CheckRoles(principal, ch.route.Roles)
	}
	ch.rejectOrContinue(err, c, next)
}

// rateLimitPublicRoute applies the rate limits to a route that needs no token.
func (ch *routeChain) rateLimitPublicRoute(c huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(c)
	ch.rejectOrContinue(ch.applyLimits(w, r, contract.PrincipalOf(c.Context())), c, next)
}

// authenticateToken returns the principal of a token. If ctx has no deadline yet, the route's timeout limits the check.
func (ch *routeChain) authenticateToken(ctx context.Context, header []string) (contract.Principal, error) {
	ctx, cancel := withDefaultTimeout(ctx, ch.route.Timeout)
	defer cancel()
	principal, err := ch.conventions.authenticateToken(ctx, ch.authenticator(ctx), header)
	if err != nil {
		return contract.Principal{}, err // an Authenticator may return an unverified principal with its error
	}
	return principal, nil
}

// withDefaultTimeout is like context.WithTimeout, unless ctx has a deadline already.
func withDefaultTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if _, hasDeadline := ctx.Deadline(); hasDeadline {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, timeout)
}

// applyLimits returns an error if the caller has exceeded its rate limit, or if its API key does not permit the route. Params.Guard
// makes both checks, and they are skipped if it is nil.
func (ch *routeChain) applyLimits(w http.ResponseWriter, r *http.Request, principal contract.Principal) error {
	if ch.guard == nil {
		return nil
	}
	return ch.guard.Admit(w.Header(), r, ch.info, principal)
}

// rejectOrContinue ends a middleware: it sends err to the client, or calls next if err is nil.
func (ch *routeChain) rejectOrContinue(err error, c huma.Context, next func(huma.Context)) {
	if err != nil {
		ch.conventions.errors.reject(c, err)
		return
	}
	next(c)
}

// addTokenToContext puts the request's token into the context, for TokenOf.
func (ch *routeChain) addTokenToContext(c huma.Context, next func(huma.Context)) {
	r, _ := humago.Unwrap(c)
	if token, err := ch.conventions.parseToken(r.Header["Authorization"]); err == nil {
		c = huma.WithValue(c, tokenKey{}, token)
	}
	next(c)
}

// readBody reads the whole body or form before anything parses it. If the route accepts an Idempotency-Key, readBody also puts the key
// and a hash of the request into the context, for OnceOf.
func (ch *routeChain) readBody(c huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(c)
	var once contract.Once
	var err error
	if ch.route.Keyed {
		once.Key, err = parseIdempotencyKey(r.Header)
	}
	content := &w.(*response).content
	var body []byte
	switch {
	case err != nil:
	case ch.input.IsForm():
		if content.Form, err = ch.body.readForm(r, ch.route.MaxBody); err != nil {
			break
		}
		defer removeForm(content)
		r.MultipartForm = content.Form // for a method Resolve
		if once.Key != "" {
			body, err = formDigest(content.Form)
		}
	default:
		body, err = ch.body.readAll(r, ch.route.MaxBody)
		content.Body = body
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		WriteBodyTimeout(w, r)
		return
	}
	if ch.route.MaxBodySetting != "" && status.CodeOf(err) == status.TooLarge {
		err = status.From(err).With(status.DetailHint, "the limit depends on "+ch.route.MaxBodySetting)
	}
	if err != nil {
		ch.conventions.errors.reject(c, explainCompressedBody(r, err))
		return
	}
	if once.Key != "" {
		once.Fingerprint = requestFingerprint(r.URL, body)
		c = huma.WithValue(c, idempotencyStateKey{}, &idempotencyKeyState{once: once})
	}
	next(c)
}

// limitConcurrency is the middleware that limits how many requests run at once, through Guard.Enter. When an admitted request ends, it
// reports the response's status to that limiter.
func (ch *routeChain) limitConcurrency(c huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(c)
	done, err := ch.guard.Enter(c.Context(), r, ch.info, contract.PrincipalOf(c.Context()))
	if err != nil {
		ch.conventions.errors.reject(c, err)
		return
	}
	resp := w.(*response)
	defer func() { done(resp.status) }()
	next(c)
}

// addClientAddrToContext puts the client's address into the context, for ClientOf.
func (ch *routeChain) addClientAddrToContext(c huma.Context, next func(huma.Context)) {
	r, _ := humago.Unwrap(c)
	next(huma.WithValue(c, clientKey{}, ch.clientAddr(r)))
}

// addHostToContext puts the host that the client has used into the context, for HostOf.
func (ch *routeChain) addHostToContext(c huma.Context, next func(huma.Context)) {
	r, _ := humago.Unwrap(c)
	host := r.Host
	if ch.clientHost != nil {
		host = ch.clientHost(r)
	}
	if len(host) > maxHostLength || !contract.IsText(host) { // a method would refuse it
		host = invalidHost
	}
	next(huma.WithValue(c, hostKey{}, host))
}

// findOptionalUser returns the user of a request to a public route, or the zero Principal if its credentials are missing or refused. It
// returns an error if the credentials could not be checked.
//
// If the check fails for an unknown cause, the request has no user. The exception is a request with an idempotency key, which would then
// do its work again for nobody.
func (ch *routeChain) findOptionalUser(ctx context.Context, r *http.Request) (contract.Principal, error) {
	header := r.Header["Authorization"]
	if header == nil && ch.conventions.identify == nil {
		return contract.Principal{}, nil
	}
	principal, err := ch.authenticateToken(ctx, header)
	hasKey := ch.route.Keyed && r.Header["Idempotency-Key"] != nil
	if isAuthOutage(err) || (hasKey && err != nil && !isAuthRefusal(err)) {
		return contract.Principal{}, err
	}
	return principal, nil
}

// authenticateOptionally puts the request's user into the context, if there is one.
func (ch *routeChain) authenticateOptionally(c huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(c)
	principal, err := ch.findOptionalUser(c.Context(), r)
	if !principal.Anonymous() {
		w.(*response).state.subject = principal.Subject
		c = huma.WithContext(c, contract.WithPrincipal(c.Context(), principal))
	}
	ch.rejectOrContinue(err, c, next)
}

// newAccessCheck returns a function that verifies, during a long request, that the caller's token is still valid. The function also
// fails if the caller's roles have changed. Those in a tenant are left to TenantAccess.Watch.
func (c *chainConfig) newAccessCheck(principal contract.Principal, header []string) func(context.Context) error {
	return func(ctx context.Context) error {
		current, err := c.conventions.authenticateToken(ctx, c.auth, header)
		if err == nil && !slices.Equal(current.Roles, tenantroles.Remove(principal.Roles)) {
			err = status.New(status.PermissionDenied, "", "the caller has lost a role")
		}
		return err
	}
}
