package proxy

import (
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

// handler serves the requests of one route.
type handler struct {
	route   *routes.Compiled
	service *Service
	auth    web.Authenticator
	guard   Admission
	trusted TrustedProxies
	hygiene *hygiene
	bodies  *atomic.Int64
	log     *slog.Logger
	proxy   *httputil.ReverseProxy
	buffers *buffers
	// traced says that this process keeps spans of requests.
	traced bool
	// via is what it adds to Via.
	via via
	// unaryMethods are for a gRPC route.
	unaryMethods unaryMethods
}

// roundTripper finds the trip of a request.
type roundTripper struct{}

func (roundTripper) RoundTrip(r *http.Request) (*http.Response, error) {
	return errandOf(r.Context()).trip.RoundTrip(r)
}

func (h *handler) reverseProxy() *httputil.ReverseProxy {
	p := &httputil.ReverseProxy{
		Rewrite: h.rewrite, Transport: roundTripper{}, BufferPool: h.buffers, ErrorHandler: h.fail, ModifyResponse: h.modify,
		ErrorLog: slog.NewLogLogger(h.log.Handler(), slog.LevelDebug),
	}
	if h.route.Streams || h.route.ToHandler {
		p.FlushInterval = -1 // what a handler flushes goes on
	}
	return p
}

// ServeHTTP serves a request that the route takes.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := h.route
	if h.circles(r) {
		web.WriteRefusal(w, r, http.StatusLoopDetected, "loop", "route "+c.Name+" has passed this request on before: its service sends it back here")
		return
	}
	if err := h.hygiene.clean(r); err != nil {
		web.WriteProblem(w, r, err)
		return
	}
	if c.Auth != routes.AuthNone && web.Preflight(r) {
		h.preflight(w, r)
		return
	}
	if c.Auth != routes.AuthNone && web.TokenOfPage(r) {
		w.Header().Set("Cache-Control", "private") // caches know by the header alone that an answer is for one
	}
	who, err := h.admit(r.Context(), r.Header["Authorization"])
	if err == nil {
		err = h.hygiene.detour(r, who)
	}
	if who.Subject != "" {
		web.Note(w, who.Subject)
	}
	if err != nil {
		if over := h.guard.AdmitOut(w.Header(), r, c, contract.Principal{}); over != nil {
			err = over // whoever guesses is counted too, by the address
		}
		web.WriteProblem(w, r, err)
		return
	}
	if err := h.guard.AdmitOut(w.Header(), r, c, who); err != nil {
		web.WriteProblem(w, r, err)
		return
	}
	if c.GRPC {
		h.serveGRPC(w, r, who)
		return
	}
	h.receive(w, r, who)
}

// receive waits for a body that is short, and asks for room then: a client that sends slowly takes nobody's place.
func (h *handler) receive(w http.ResponseWriter, r *http.Request, who contract.Principal) {
	c := h.route
	if limit := int64(c.MaxBody); limit > 0 && r.ContentLength != 0 {
		if r.ContentLength > limit {
			web.WriteProblem(w, r, h.tooLarge())
			return
		}
		r.Body = http.MaxBytesReader(w, r.Body, limit)
	}
	body, err := take(r, h.bodies, c.Streams)
	if err != nil {
		h.fail(w, r, err)
		return
	}
	defer body.free()
	done, err := h.guard.EnterOut(r.Context(), r, c, who)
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
	h.send(seen, r, &errand{who: who, leave: leave}, body)
}

// admit finds out who asks, and whether they may. It returns whom it knows also where they may not.
func (h *handler) admit(ctx context.Context, authorization []string) (contract.Principal, error) {
	c := h.route
	if c.Auth == routes.AuthNone {
		return contract.Principal{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	who, err := web.Identify(ctx, h.auth, authorization)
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
func (h *handler) send(w *watched, r *http.Request, e *errand, body *sending) {
	e.id, e.began = w.Header().Get(web.RequestIDHeader), func() {}
	e.trip = &trip{service: h.service, repeatable: h.repeatable(r), body: body, client: r.Context(), streams: h.streams(r), from: r.RemoteAddr}
	if h.route.ToHandler {
		e.trip.patience = min(balance.MaxWait, h.route.Timeout/2)
		e.measured = adapter.Measure(r, h.route.Service)
	}
	h.service.budget.Earn()
	ctx, cancel := h.bound(r, e, body)
	defer cancel()
	r = r.WithContext(context.WithValue(ctx, errandKey{}, e))
	e.in, e.body, w.clock = r, body, e.clock
	whole := false
	defer func() {
		e.called(w.status, nil)
		if !whole {
			h.brokeOff(w, r)
		}
	}()
	switch {
	case h.plain(r, body) && tellable(e.who):
		e.trip.plain = true
		h.forward(w, r, e)
	case !h.service.here() || !h.serveHere(w, r, e, body):
		w.own = w.Header().Clone()
		h.proxy.ServeHTTP(w, r)
	}
	whole = true
	if tried := e.trip.tried; failed(w.status) && len(tried) > 0 && !h.route.ToHandler {
		instance := "the instance at " + e.trip.at.Host
		if _, version := e.trip.identify(tried[len(tried)-1]); version != "" {
			instance += " (version " + version + ")"
		}
		web.Explain(w, instance+" answered with this status: see the service's log")
	}
}

// repeatable reports whether a request may be made again when it is not known what came of it. An Idempotency-Key is a word between
// the client and the service: the gateway cannot know that the second instance has heard of what the first has done.
func (h *handler) repeatable(r *http.Request) bool {
	switch retry := h.route.Retry; {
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
func (h *handler) modify(resp *http.Response) error {
	if resp.StatusCode < 100 {
		return errNoStatus // net/http would panic
	}
	asked := resp.Request.Header.Get("Upgrade")
	if resp.StatusCode == http.StatusSwitchingProtocols && (asked == "" || !strings.EqualFold(resp.Header.Get("Upgrade"), asked)) {
		return errUnasked
	}
	h.answered(errandOf(resp.Request.Context()), resp.StatusCode, resp.Header)
	return nil
}

// answered notes that an answer has begun, and takes out of its headers what is the gateway's to say.
func (h *handler) answered(e *errand, code int, header http.Header) {
	e.began()
	e.leave(code)
	e.called(code, header)
	h.relocate(e, header)
	if _, said := header["X-Accel-Buffering"]; !said && strings.HasPrefix(header.Get("Content-Type"), "text/event-stream") {
		header.Set("X-Accel-Buffering", "no") // nginx would keep the events until there are many
	}
	h.dropOwn(header)
}

// dropOwn removes the headers of a response that only the gateway may set.
func (h *handler) dropOwn(header http.Header) {
	header.Del(web.RequestIDHeader)
	for name := range header {
		// What browsers may is said once.
		if strings.HasPrefix(name, ours) || len(h.route.CORS.Origins) > 0 && strings.HasPrefix(name, "Access-Control-") {
			delete(header, name)
		}
	}
}
