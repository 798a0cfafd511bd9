package web

import (
	"context"
	"errors"
	"mime/multipart"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"holon/transport/contract"
	"holon/transport/internal/calltree"
	"holon/transport/status"
	"holon/transport/web/internal/binding"
	"holon/transport/web/internal/routestats"
)

// Guard lets requests to the modules' routes in.
type Guard interface {
	// Admit is asked once it is known who asks, and before the body is read. It returns an error of the closed set for a
	// request that may not go on, and may set headers of the answer.
	Admit(h http.Header, r *http.Request, route *RouteInfo, who contract.Principal) error
	// Enter is asked when all of the request is there: a client that sends slowly takes nobody's place. It returns what is
	// to be called with the answer's status.
	Enter(ctx context.Context, r *http.Request, route *RouteInfo, who contract.Principal) (done func(httpStatus int), err error)
}

// chainConfig is what the chains of all routes share.
type chainConfig struct {
	auth        Authenticator
	guard       Guard
	clientAddr  func(*http.Request) netip.Addr
	conventions *conventions
	body        bodyReader
	stats       *routestats.Table
	metrics     *serverMetrics
}

// routeChain has the steps that a request to one route takes before huma reads it.
type routeChain struct {
	*chainConfig
	route      Route
	info       *RouteInfo
	routeStats *routestats.Route
	params     binding.Params
	middleware http.Handler
}

// steps are a route's own, outermost first. They run before huma reads anything of the request. Where a body is
// to arrive, the clock of the work starts after it: a slow line is not slow work.
func (ch *routeChain) steps() huma.Middlewares {
	r, chain := ch.route, huma.Middlewares{ch.measure}
	if !r.takesBody && r.streamType == "" {
		chain = append(chain, ch.setDeadline)
	}
	if r.streamType != "" {
		chain = append(chain, acceptQueryToken)
	}
	if r.Access == SignedIn {
		chain = append(chain, ch.authenticate)
	}
	if ch.guard != nil {
		chain = append(chain, ch.guardAdmit)
	}
	if len(r.Roles) > 0 {
		chain = append(chain, ch.requireRole)
	}
	if r.NeedsToken {
		chain = append(chain, ch.provideToken)
	}
	if ch.middleware != nil {
		chain = append(chain, middlewareStep(ch.middleware, r))
	}
	if r.takesBody {
		chain = append(chain, ch.readBody, ch.setDeadline)
	}
	if ch.guard != nil && r.streamType == "" {
		chain = append(chain, ch.guardEnter)
	}
	if r.NeedsClient && ch.clientAddr != nil {
		chain = append(chain, ch.provideClientAddr)
	}
	if ch.conventions.cookies != nil {
		chain = append(chain, provideCookieJar)
	}
	if r.Knows { // last: to the guard it is a public route, whatever an API key is for
		chain = append(chain, ch.authenticateOptionally)
	}
	if len(ch.params) > 0 {
		chain = append(chain, ch.checkParams)
	}
	return chain
}

// measure counts and times the requests of a route. A panic, which the door will answer, has no status yet.
func (ch *routeChain) measure(c huma.Context, next func(huma.Context)) {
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
}

// setDeadline sets the deadline that travels with every call the route makes.
func (ch *routeChain) setDeadline(c huma.Context, next func(huma.Context)) {
	ctx, cancel := context.WithTimeout(c.Context(), ch.route.Timeout)
	defer cancel()
	next(huma.WithContext(c, ctx))
	if _, w := humago.Unwrap(c); ctx.Err() != nil && w.(*response).status == http.StatusGatewayTimeout {
		w.(*response).state.reason = "the handler did not finish within " + ch.route.Timeout.String() + " (gateway.request_timeout, or the route's own Timeout)"
	}
}

// acceptQueryToken does it for a module's stream, which nobody else asks for.
func acceptQueryToken(c huma.Context, next func(huma.Context)) {
	r, _ := humago.Unwrap(c)
	moveQueryToken(r)
	next(c)
}

// authenticate puts the principal into the context or answers 401.
func (ch *routeChain) authenticate(c huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(c)
	p, err := ch.identify(c.Context(), r.Header.Values("Authorization"))
	if err != nil && ch.guard != nil { // whoever guesses is counted too, by the address
		if limitErr := ch.guard.Admit(w.Header(), r, ch.info, contract.Principal{}); limitErr != nil {
			err = limitErr
		}
	}
	if err != nil {
		ch.conventions.errors.reject(c, err)
		return
	}
	w.(*response).state.subject = p.Subject
	next(huma.WithContext(c, contract.WithPrincipal(c.Context(), p)))
}

// identify checks a token, within the route's timeout.
func (ch *routeChain) identify(ctx context.Context, header []string) (contract.Principal, error) {
	if _, hasDeadline := ctx.Deadline(); !hasDeadline {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, ch.route.Timeout)
		defer cancel()
	}
	return ch.conventions.identify(ctx, ch.auth, header)
}

// guardAdmit asks the guard whether a client may ask.
func (ch *routeChain) guardAdmit(c huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(c)
	if err := ch.guard.Admit(w.Header(), r, ch.info, contract.PrincipalOf(c.Context())); err != nil {
		ch.conventions.errors.reject(c, err)
		return
	}
	next(c)
}

// requireRole answers 403 to callers who have none of the roles.
func (ch *routeChain) requireRole(c huma.Context, next func(huma.Context)) {
	roles := contract.PrincipalOf(c.Context()).Roles
	if !slices.ContainsFunc(ch.route.Roles, func(role string) bool { return slices.Contains(roles, role) }) {
		ch.conventions.errors.reject(c, status.New(status.PermissionDenied, "", "this needs one of the roles %s", strings.Join(ch.route.Roles, ", ")).
			With(status.DetailTokenFault, FaultScope))
		return
	}
	next(c)
}

// provideToken puts the request's token into the context, for TokenOf.
func (ch *routeChain) provideToken(c huma.Context, next func(huma.Context)) {
	r, _ := humago.Unwrap(c)
	if token, err := ch.conventions.parseToken(r.Header["Authorization"]); err == nil {
		c = huma.WithValue(c, tokenKey{}, token)
	}
	next(c)
}

// readBody reads the whole body, and with it the Idempotency-Key of a route that has one, before anything looks inside.
func (ch *routeChain) readBody(c huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(c)
	var once contract.Once
	var err error
	if ch.route.Keyed {
		once.Key, err = parseIdempotencyKey(r.Header)
	}
	var body []byte
	switch {
	case err != nil:
	case ch.route.takesForm:
		var form *multipart.Form
		if form, err = ch.body.readForm(r, ch.route.MaxBody); err != nil {
			break
		}
		defer removeForm(form)
		r.MultipartForm, r.Body = form, http.NoBody // huma takes the form from there
		if once.Key != "" {
			body, err = formDigest(form)
		}
	default:
		body, err = ch.body.readAndNormalize(r, ch.route, c.Operation())
		if ch.route.takesJSON && ch.route.takesRaw {
			c = huma.WithValue(c, rawBodyKey{}, body)
		}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		WriteBodyTimeout(w, r)
		return
	}
	if err != nil {
		ch.conventions.errors.reject(c, explainEncoding(r, err))
		return
	}
	if once.Key != "" {
		once.Fingerprint = fingerprint(r.URL, body)
		c = huma.WithValue(c, onceKey{}, &requestOnce{once: once})
	}
	next(c)
}

// guardEnter asks the guard whether there is room.
func (ch *routeChain) guardEnter(c huma.Context, next func(huma.Context)) {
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

// provideClientAddr puts the client's address into the context.
func (ch *routeChain) provideClientAddr(c huma.Context, next func(huma.Context)) {
	r, _ := humago.Unwrap(c)
	next(huma.WithValue(c, clientKey{}, ch.clientAddr(r)))
}

// optionalAuthTimeout is how long a public route waits to learn who asks.
const optionalAuthTimeout = time.Second

// authenticateOptionally puts the principal of a good token into the context.
func (ch *routeChain) authenticateOptionally(c huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(c)
	if _, sent := r.Header["Authorization"]; !sent {
		next(c)
		return
	}
	ctx, cancel := context.WithTimeout(c.Context(), optionalAuthTimeout)
	p, err := ch.conventions.identify(ctx, ch.auth, r.Header["Authorization"])
	cancel()
	if err == nil {
		w.(*response).state.subject = p.Subject
		c = huma.WithContext(c, contract.WithPrincipal(c.Context(), p))
	}
	next(c)
}

// checkParams refuses parameters that huma would change.
func (ch *routeChain) checkParams(c huma.Context, next func(huma.Context)) {
	r, _ := humago.Unwrap(c)
	if err := ch.params.Check(r); err != nil {
		ch.conventions.errors.reject(c, err)
		return
	}
	next(c)
}

// accessCheck returns what tells whether a token speaks for whom it did. One of somebody who has lost a role speaks for somebody else.
func (c *chainConfig) accessCheck(principal contract.Principal, header []string) func(context.Context) error {
	return func(ctx context.Context) error {
		current, err := c.conventions.identify(ctx, c.auth, header)
		if err == nil && !slices.Equal(current.Roles, principal.Roles) {
			err = status.New(status.PermissionDenied, "", "the caller has lost a role")
		}
		return err
	}
}
