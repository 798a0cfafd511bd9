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
	auth    Authenticator
	guard   Guard
	client  func(*http.Request) netip.Addr
	dialect *dialect
	body    bodyReader
	stats   *routestats.Table
	metrics *serverMetrics
}

// routeChain has the steps that a request to one route takes before huma reads it.
type routeChain struct {
	*chainConfig
	route      Route
	info       *RouteInfo
	routeStats *routestats.Route
	params     binding.Params
	wrapper    http.Handler
}

// middlewares are a route's own, outermost first. They run before huma reads anything of the request. Where a body is
// to arrive, the clock of the work starts after it: a slow line is not slow work.
func (ch *routeChain) middlewares() huma.Middlewares {
	r, chain := ch.route, huma.Middlewares{ch.measure}
	if !r.takesBody && r.streams == "" {
		chain = append(chain, ch.bound)
	}
	if r.streams != "" {
		chain = append(chain, tokenOfStream)
	}
	if r.Access == SignedIn {
		chain = append(chain, ch.authenticate)
	}
	if ch.guard != nil {
		chain = append(chain, ch.admitted)
	}
	if len(r.Roles) > 0 {
		chain = append(chain, ch.require)
	}
	if r.NeedsToken {
		chain = append(chain, ch.tellToken)
	}
	if ch.wrapper != nil {
		chain = append(chain, through(ch.wrapper, r))
	}
	if r.takesBody {
		chain = append(chain, ch.take, ch.bound)
	}
	if ch.guard != nil && r.streams == "" {
		chain = append(chain, ch.entered)
	}
	if r.NeedsClient && ch.client != nil {
		chain = append(chain, ch.tellClient)
	}
	if ch.dialect.cookies != nil {
		chain = append(chain, openJar)
	}
	if r.Knows { // last: to the guard it is a public route, whatever an API key is for
		chain = append(chain, ch.recognise)
	}
	if len(ch.params) > 0 {
		chain = append(chain, ch.checkParams)
	}
	return chain
}

// measure counts and times the requests of a route. A panic, which the door will answer, has no status yet.
func (ch *routeChain) measure(c huma.Context, next func(huma.Context)) {
	_, rw := humago.Unwrap(c)
	w := rw.(*answer)
	w.visit.routed(ch.route.Method, ch.route.Path)
	ch.routeStats.Begin()
	defer w.measured(ch.routeStats, ch.metrics)
	s := w.sample(c.Context(), ch.routeStats, ch.info.Module, false)
	defer w.endSample(s)
	if s.IsBrief() {
		c = huma.WithContext(c, calltree.Brief(c.Context()))
	}
	next(c)
}

// bound sets the deadline that travels with every call the route makes.
func (ch *routeChain) bound(c huma.Context, next func(huma.Context)) {
	ctx, cancel := context.WithTimeout(c.Context(), ch.route.Timeout)
	defer cancel()
	next(huma.WithContext(c, ctx))
	if _, w := humago.Unwrap(c); ctx.Err() != nil && w.(*answer).status == http.StatusGatewayTimeout {
		w.(*answer).visit.why = "the work was not done within " + ch.route.Timeout.String() + " (gateway.request_timeout, or the route's own Timeout)"
	}
}

// tokenOfStream does it for a module's stream, which nobody else asks for.
func tokenOfStream(c huma.Context, next func(huma.Context)) {
	r, _ := humago.Unwrap(c)
	takeToken(r)
	next(c)
}

// authenticate puts the principal into the context or answers 401.
func (ch *routeChain) authenticate(c huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(c)
	p, err := ch.identify(c.Context(), r.Header.Values("Authorization"))
	if err != nil && ch.guard != nil { // whoever guesses is counted too, by the address
		if over := ch.guard.Admit(w.Header(), r, ch.info, contract.Principal{}); over != nil {
			err = over
		}
	}
	if err != nil {
		ch.dialect.errors.refuse(c, err)
		return
	}
	w.(*answer).visit.subject = p.Subject
	next(huma.WithContext(c, contract.WithPrincipal(c.Context(), p)))
}

// identify checks a token, within the route's timeout.
func (ch *routeChain) identify(ctx context.Context, header []string) (contract.Principal, error) {
	if _, bounded := ctx.Deadline(); !bounded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, ch.route.Timeout)
		defer cancel()
	}
	return ch.dialect.identify(ctx, ch.auth, header)
}

// admitted asks the guard whether a client may ask.
func (ch *routeChain) admitted(c huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(c)
	if err := ch.guard.Admit(w.Header(), r, ch.info, contract.PrincipalOf(c.Context())); err != nil {
		ch.dialect.errors.refuse(c, err)
		return
	}
	next(c)
}

// require answers 403 to callers who have none of the roles.
func (ch *routeChain) require(c huma.Context, next func(huma.Context)) {
	has := contract.PrincipalOf(c.Context()).Roles
	if !slices.ContainsFunc(ch.route.Roles, func(role string) bool { return slices.Contains(has, role) }) {
		ch.dialect.errors.refuse(c, status.New(status.PermissionDenied, "", "this needs one of the roles %s", strings.Join(ch.route.Roles, ", ")).
			With(status.DetailTokenFault, FaultScope))
		return
	}
	next(c)
}

// tellToken puts the request's token into the context, for TokenOf.
func (ch *routeChain) tellToken(c huma.Context, next func(huma.Context)) {
	r, _ := humago.Unwrap(c)
	if token, err := ch.dialect.token(r.Header["Authorization"]); err == nil {
		c = huma.WithValue(c, tokenKey{}, token)
	}
	next(c)
}

// take reads the whole body, and with it the Idempotency-Key of a route that has one, before anything looks inside.
func (ch *routeChain) take(c huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(c)
	var once contract.Once
	var err error
	if ch.route.Keyed {
		once.Key, err = keyOf(r.Header)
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
			body, err = digestOf(form)
		}
	default:
		body, err = ch.body.takeBytes(r, ch.route, c.Operation())
		if ch.route.takesJSON && ch.route.takesRaw {
			c = huma.WithValue(c, rawBodyKey{}, body)
		}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		WriteLateBody(w, r)
		return
	}
	if err != nil {
		ch.dialect.errors.refuse(c, explainEncoding(r, err))
		return
	}
	if once.Key != "" {
		once.Fingerprint = fingerprint(r.URL, body)
		c = huma.WithValue(c, onceKey{}, &asked{once: once})
	}
	next(c)
}

// entered asks the guard whether there is room.
func (ch *routeChain) entered(c huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(c)
	done, err := ch.guard.Enter(c.Context(), r, ch.info, contract.PrincipalOf(c.Context()))
	if err != nil {
		ch.dialect.errors.refuse(c, err)
		return
	}
	answer := w.(*answer)
	defer func() { done(answer.status) }()
	next(c)
}

// tellClient puts the client's address into the context.
func (ch *routeChain) tellClient(c huma.Context, next func(huma.Context)) {
	r, _ := humago.Unwrap(c)
	next(huma.WithValue(c, clientKey{}, ch.client(r)))
}

// recogniseTimeout is how long a public route waits to learn who asks.
const recogniseTimeout = time.Second

// recognise puts the principal of a good token into the context.
func (ch *routeChain) recognise(c huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(c)
	if _, sent := r.Header["Authorization"]; !sent {
		next(c)
		return
	}
	ctx, cancel := context.WithTimeout(c.Context(), recogniseTimeout)
	p, err := ch.dialect.identify(ctx, ch.auth, r.Header["Authorization"])
	cancel()
	if err == nil {
		w.(*answer).visit.subject = p.Subject
		c = huma.WithContext(c, contract.WithPrincipal(c.Context(), p))
	}
	next(c)
}

// checkParams refuses parameters that huma would change.
func (ch *routeChain) checkParams(c huma.Context, next func(huma.Context)) {
	r, _ := humago.Unwrap(c)
	if err := ch.params.Check(r); err != nil {
		ch.dialect.errors.refuse(c, err)
		return
	}
	next(c)
}

// still returns what tells whether a token speaks for whom it did. One of somebody who has lost a role speaks for somebody else.
func (c *chainConfig) still(who contract.Principal, header []string) func(context.Context) error {
	return func(ctx context.Context) error {
		now, err := c.dialect.identify(ctx, c.auth, header)
		if err == nil && !slices.Equal(now.Roles, who.Roles) {
			err = status.New(status.PermissionDenied, "", "the caller has lost a role")
		}
		return err
	}
}
