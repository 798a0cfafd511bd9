package proxy

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"holon/modules/gateway/internal/routes"
	"holon/transport/adapter"
	"holon/transport/balance"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/web"
)

// Admission lets requests to a route in.
type Admission interface {
	// AdmitOut is asked once it is known who asks, and before the body is read. It returns an error of the closed set for a
	// request that may not go on, and may set headers of the answer.
	AdmitOut(h http.Header, r *http.Request, c *routes.Compiled, who contract.Principal) error
	// EnterOut is asked when all of the request is there, as far as it is waited for. It returns what is to be called with
	// the answer's status.
	EnterOut(ctx context.Context, r *http.Request, c *routes.Compiled, who contract.Principal) (done func(httpStatus int), err error)
}

// handler admits the requests of one route, and passes them to the route's forwarder.
type handler struct {
	route      *routes.Compiled
	admission  Admission
	authorizer *authorizer
	hygiene    *hygiene
	rewriter   *rewriter
	errors     *errorWriter
	// bodies counts the bytes of the request bodies that all routes hold in memory.
	bodies *atomic.Int64
	http   *forwarder
	grpc   *grpcForwarder
}

// authorizer authenticates the callers of a route, and checks that they have the roles and scopes that the route requires.
type authorizer struct {
	route *routes.Compiled
	auth  web.Authenticator
}

// forwarder sends the admitted HTTP requests of a route to its service, and copies the responses to the clients.
type forwarder struct {
	route      *routes.Compiled
	service    *Service
	table      func() *routes.Table
	authorizer *authorizer
	rewriter   *rewriter
	errors     *errorWriter
	// proxy serves the requests that cannot take the fast path.
	proxy *httputil.ReverseProxy
}

// roundTripper finds the trip of a request.
type roundTripper struct{}

func (roundTripper) RoundTrip(r *http.Request) (*http.Response, error) {
	return errandOf(r.Context()).trip.RoundTrip(r)
}

func (f *forwarder) reverseProxy(log *slog.Logger) *httputil.ReverseProxy {
	p := &httputil.ReverseProxy{
		Rewrite: f.rewriter.rewrite, Transport: roundTripper{}, BufferPool: buffers, ErrorHandler: f.fail, ModifyResponse: f.modify,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	if f.route.Streams || f.route.ToHandler {
		p.FlushInterval = -1 // what a handler flushes goes on
	}
	return p
}

// ServeHTTP serves a request that matches the route.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if h.rewriter.circles(r) {
		web.WriteRefusal(w, r, http.StatusLoopDetected, "loop", "route "+h.route.Name+" has passed this request on before: its service sends it back here")
		return
	}
	if err := h.hygiene.clean(r); err != nil {
		web.WriteProblem(w, r, err)
		return
	}
	// Browsers send a CORS preflight request without a token. If the gateway has not responded to it already, it goes to the service
	// anonymously, and the client receives only the CORS headers of the response.
	preflight := h.route.Auth != routes.AuthNone && web.Preflight(r)
	if preflight {
		r.Header.Del("Authorization")
		r.Header.Del("Cookie")
		w = terse{w}
	}
	who, err := h.admit(w, r, preflight)
	switch {
	case err != nil:
		web.WriteProblem(w, r, err)
	case h.route.GRPC && !preflight:
		h.grpc.serve(w, r, who)
	default:
		h.receive(w, r, who)
	}
}

// admit is the sequence of admission: it authenticates and authorizes the caller, and then applies the rate limits. The concurrency
// limit follows later, in receive or grpcForwarder.serve.
func (h *handler) admit(w http.ResponseWriter, r *http.Request, preflight bool) (who contract.Principal, err error) {
	if preflight {
		return who, h.admission.AdmitOut(w.Header(), r, h.route, who)
	}
	if h.route.Auth != routes.AuthNone && web.TokenOfPage(r) {
		w.Header().Set("Cache-Control", "private") // without an Authorization header, a cache would share the response
	}
	if who, err = h.authorizer.authorize(r.Context(), r.Header["Authorization"]); err == nil {
		err = h.hygiene.detour(r, who)
	}
	if who.Subject != "" {
		web.Note(w, who.Subject)
	}
	if err != nil { // a rejected request counts against the limit of its address, which slows down the guessing of tokens
		return who, cmp.Or(h.admission.AdmitOut(w.Header(), r, h.route, contract.Principal{}), err)
	}
	return who, h.admission.AdmitOut(w.Header(), r, h.route, who)
}

// receive waits for a body that is short, and asks for room then: a client that sends slowly takes nobody's place.
func (h *handler) receive(w http.ResponseWriter, r *http.Request, who contract.Principal) {
	c := h.route
	if limit := int64(c.MaxBody); limit > 0 && r.ContentLength != 0 {
		if r.ContentLength > limit {
			web.WriteProblem(w, r, h.errors.tooLarge())
			return
		}
		r.Body = http.MaxBytesReader(w, r.Body, limit)
	}
	body, err := take(r, h.bodies, c.Streams)
	if err != nil {
		h.errors.write(w, r, err)
		return
	}
	defer body.free()
	done, err := h.admission.EnterOut(r.Context(), r, c, who)
	if err != nil {
		web.WriteProblem(w, r, err)
		return
	}
	w.Header().Del("X-Content-Type-Options") // of what the upstream says it says so itself
	body.allowEarlyResponse(w, r)
	seen := &watched{ResponseWriter: w}
	var once sync.Once
	leave := func(status int) { once.Do(func() { done(status) }) }
	defer func() { leave(seen.status) }()
	h.http.send(seen, r, &errand{who: who, leave: leave}, body)
}

// authorize finds out who asks, and whether they may. It returns whom it knows also where they may not.
func (a *authorizer) authorize(ctx context.Context, authorization []string) (contract.Principal, error) {
	c := a.route
	if c.Auth == routes.AuthNone {
		return contract.Principal{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	who, err := web.Identify(ctx, a.auth, authorization)
	if err != nil && len(authorization) == 0 && c.Implicit {
		e := status.From(err)
		err = e.With(status.DetailHint, e.Details[status.DetailHint]+". To let everyone in, declare module "+c.Service+" with Access: web.Public")
	}
	if err != nil {
		return contract.Principal{}, err
	}
	if lacks := lacking(c, who); lacks != nil {
		return who, lacks.With(status.DetailTokenFault, web.FaultScope)
	}
	return who, nil
}

// lacking says what somebody lacks who may not use a route, nil for nothing.
func lacking(c *routes.Compiled, who contract.Principal) *status.Error {
	switch {
	case !who.Covers("service", c.Name) && (!c.ToHandler || !who.Covers("module", c.Service)):
		return status.New(status.PermissionDenied, "out_of_scope", "the API key is not for service %s", c.Name).
			With(status.DetailHint, "it lacks the scope "+c.Scope())
	case len(c.Roles) > 0 && !slices.ContainsFunc(c.Roles, func(role string) bool { return slices.Contains(who.Roles, role) }):
		return status.New(status.PermissionDenied, "", "this needs one of the roles %s", strings.Join(c.Roles, ", "))
	}
	for _, scope := range c.Scopes {
		if !slices.Contains(who.Scopes, scope) {
			return status.New(status.PermissionDenied, "", "this needs the scope %s", scope).
				With(status.DetailScope, strings.Join(c.Scopes, " "))
		}
	}
	return nil
}

// send lets the request go and brings its answer back.
func (f *forwarder) send(w *watched, r *http.Request, e *errand, body *sending) {
	e.id = w.Header().Get(web.RequestIDHeader)
	e.trip = &trip{service: f.service, repeatable: isRepeatable(f.route, r), body: body, client: r.Context(), streams: isStream(f.route, r), from: r.RemoteAddr}
	if f.route.ToHandler {
		e.trip.patience = min(balance.MaxWait, f.route.Timeout/2)
		e.measured = adapter.Measure(r, f.route.Service)
	}
	f.service.budget.Earn()
	ctx, cancel := f.bound(r, e)
	defer cancel()
	r = r.WithContext(context.WithValue(ctx, errandKey{}, e))
	e.in, e.writer, w.clock = r, w, e.clock
	whole := false
	defer func() {
		e.called(w.status, nil)
		if !whole {
			f.errors.brokeOff(w, r)
		}
	}()
	switch {
	case f.plain(r, body) && tellable(e.who):
		e.trip.plain = true
		f.forward(w, r, e)
	case !f.service.here() || !f.serveHere(w, r, e):
		w.own = w.Header().Clone()
		f.proxy.ServeHTTP(w, r)
	}
	whole = true
	if tried := e.trip.tried; failed(w.status) && len(tried) > 0 && !f.route.ToHandler {
		instance := "the instance at " + e.trip.at.Host
		if _, version := e.trip.identify(tried[len(tried)-1]); version != "" {
			instance += " (version " + version + ")"
		}
		web.Explain(w, instance+" answered with this status: see the service's log")
	}
}

// isRepeatable reports whether a request may be made again when it is not known what came of it. An Idempotency-Key is a word between
// the client and the service: the gateway cannot know that the second instance has heard of what the first has done.
func isRepeatable(c *routes.Compiled, r *http.Request) bool {
	switch retry := c.Retry; {
	case retry.Off, r.Header.Get("Upgrade") != "":
		return false
	case slices.Contains(retry.Methods, r.Method):
		return true
	default:
		return retry.Keys && r.Header.Get("Idempotency-Key") != ""
	}
}

// errUnasked says that an upstream changed to a protocol that nobody had asked for.
var errUnasked = errors.New("it changed to another protocol unasked")

// errNoStatus says that an upstream answered with a status that none can have.
var errNoStatus = errors.New("its answer has no status")

// modify looks at an answer before it is passed on.
func (f *forwarder) modify(resp *http.Response) error {
	if resp.StatusCode < 100 {
		return errNoStatus // net/http would panic
	}
	asked := resp.Request.Header.Get("Upgrade")
	if resp.StatusCode == http.StatusSwitchingProtocols && (asked == "" || !strings.EqualFold(resp.Header.Get("Upgrade"), asked)) {
		return errUnasked
	}
	f.answered(errandOf(resp.Request.Context()), resp.StatusCode, resp.Header)
	return nil
}

// answered notes that an answer has begun, and takes out of its headers what is the gateway's to say.
func (f *forwarder) answered(e *errand, code int, header http.Header) {
	e.began()
	e.leave(code)
	e.called(code, header)
	redirectRewriter{route: f.route, service: f.service, table: f.table, in: e.in, upstream: e.trip.at, forwardedPrefix: e.prefix}.relocate(header)
	if _, said := header["X-Accel-Buffering"]; !said && strings.HasPrefix(header.Get("Content-Type"), "text/event-stream") {
		header.Set("X-Accel-Buffering", "no") // nginx would keep the events until there are many
	}
	f.rewriter.dropOwn(header)
}

// dropOwn removes the headers of a response that only the gateway may set.
func (rw *rewriter) dropOwn(header http.Header) {
	header.Del(web.RequestIDHeader)
	for name := range header {
		// What browsers may is said once.
		if strings.HasPrefix(name, ours) || len(rw.route.CORS.Origins) > 0 && strings.HasPrefix(name, "Access-Control-") {
			delete(header, name)
		}
	}
}
