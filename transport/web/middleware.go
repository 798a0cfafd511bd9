package web

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"holon/transport/contract"
	"holon/transport/internal/calltree"
	"holon/transport/status"
)

// middlewares are a route's own, outermost first. They run before huma reads anything of the request. Where a body is
// to arrive, the clock of the work starts after it: a slow line is not slow work.
func (a *API) middlewares(r Route, info *RouteInfo) huma.Middlewares {
	chain := huma.Middlewares{a.measure(r)}
	if !r.takesBody && r.streams == "" {
		chain = append(chain, a.bound(r.Timeout))
	}
	if r.streams != "" {
		chain = append(chain, tokenOfStream)
	}
	if r.Access == SignedIn {
		chain = append(chain, a.authenticate(r.Timeout, info))
	}
	if a.guard != nil {
		chain = append(chain, a.admitted(info))
	}
	if len(r.Roles) > 0 {
		chain = append(chain, a.require(r.Roles))
	}
	if r.NeedsToken {
		chain = append(chain, a.tellToken)
	}
	if a.wrapper != nil {
		chain = append(chain, through(a.wrapper, r))
	}
	if r.takesBody {
		chain = append(chain, a.take(r), a.bound(r.Timeout))
	}
	if a.guard != nil && r.streams == "" {
		chain = append(chain, a.entered(info))
	}
	if r.NeedsClient && a.client != nil {
		chain = append(chain, a.tellClient)
	}
	if a.dialect.cookies != nil {
		chain = append(chain, openJar)
	}
	if r.Knows { // last: to the guard it is a public route, whatever an API key is for
		chain = append(chain, a.recognise)
	}
	return chain
}

// measure counts and times the requests of a route. A panic, which the door will answer, has no status yet.
func (a *API) measure(r Route) func(huma.Context, func(huma.Context)) {
	m, module := a.metrics.bind(r), a.module
	return func(c huma.Context, next func(huma.Context)) {
		_, rw := humago.Unwrap(c)
		w := rw.(*answer)
		w.visit.routed(r)
		m.begin()
		defer a.measured(w, m)
		s := w.sample(c.Context(), m, module, false)
		defer s.end(w)
		if s.isBrief() {
			c = huma.WithContext(c, calltree.Brief(c.Context()))
		}
		next(c)
	}
}

// measured counts a request that a route took.
func (a *API) measured(w *answer, m *routeMetrics) {
	v := &w.visit
	v.took = time.Since(v.began)
	m.end(w.outcome(), v.began, v.took)
	if w.status == http.StatusGatewayTimeout {
		a.metrics.refused.count(requestTimeout)
	}
}

// bound sets the deadline that travels with every call the route makes.
func (a *API) bound(timeout time.Duration) func(huma.Context, func(huma.Context)) {
	return func(c huma.Context, next func(huma.Context)) {
		ctx, cancel := context.WithTimeout(c.Context(), timeout)
		defer cancel()
		next(huma.WithContext(c, ctx))
		if _, w := humago.Unwrap(c); ctx.Err() != nil && w.(*answer).status == http.StatusGatewayTimeout {
			w.(*answer).visit.why = "the work was not done within " + timeout.String() + " (gateway.request_timeout, or the route's own Timeout)"
		}
	}
}

// authenticate puts the principal into the context or answers 401.
func (a *API) authenticate(timeout time.Duration, info *RouteInfo) func(huma.Context, func(huma.Context)) {
	check := func(ctx context.Context, header []string) (contract.Principal, error) {
		if _, bounded := ctx.Deadline(); !bounded {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, timeout)
			defer cancel()
		}
		return a.dialect.identify(ctx, a.auth, header)
	}
	return func(c huma.Context, next func(huma.Context)) {
		r, w := humago.Unwrap(c)
		p, err := check(c.Context(), r.Header.Values("Authorization"))
		if err != nil && a.guard != nil { // whoever guesses is counted too, by the address
			if over := a.guard.Admit(w.Header(), r, info, contract.Principal{}); over != nil {
				err = over
			}
		}
		if err != nil {
			a.refuse(c, err)
			return
		}
		w.(*answer).visit.subject = p.Subject
		next(huma.WithContext(c, contract.WithPrincipal(c.Context(), p)))
	}
}

// require answers 403 to callers who have none of the roles.
func (a *API) require(roles []string) func(huma.Context, func(huma.Context)) {
	lacking := status.New(status.PermissionDenied, "", "this needs one of the roles %s", strings.Join(roles, ", ")).
		With(status.DetailTokenFault, FaultScope)
	return func(c huma.Context, next func(huma.Context)) {
		has := contract.PrincipalOf(c.Context()).Roles
		if !slices.ContainsFunc(roles, func(role string) bool { return slices.Contains(has, role) }) {
			a.refuse(c, lacking)
			return
		}
		next(c)
	}
}

// tellToken puts the request's token into the context, for TokenOf.
func (a *API) tellToken(c huma.Context, next func(huma.Context)) {
	r, _ := humago.Unwrap(c)
	if token, err := a.dialect.token(r.Header["Authorization"]); err == nil {
		c = huma.WithValue(c, tokenKey{}, token)
	}
	next(c)
}

// recogniseTimeout is how long a public route waits to learn who asks.
const recogniseTimeout = time.Second

// recognise puts the principal of a good token into the context.
func (a *API) recognise(c huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(c)
	if _, sent := r.Header["Authorization"]; !sent {
		next(c)
		return
	}
	ctx, cancel := context.WithTimeout(c.Context(), recogniseTimeout)
	p, err := a.dialect.identify(ctx, a.auth, r.Header["Authorization"])
	cancel()
	if err == nil {
		w.(*answer).visit.subject = p.Subject
		c = huma.WithContext(c, contract.WithPrincipal(c.Context(), p))
	}
	next(c)
}

// refuse answers before huma had a chance to.
func (a *API) refuse(c huma.Context, err error) {
	r, w := humago.Unwrap(c)
	writeProblem(w, r, a.problem(c.Context(), err))
}
