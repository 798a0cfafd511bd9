package httpapi

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"

	"holon/transport/runtime/http/grpcwire"
	"holon/transport/status"
)

// Admission protects the node from overload. While the node has no free capacity, a request waits before its token is checked and its
// body is read.
//
// The gateway's package guard (modules/gateway/internal/guard) implements it, and the gateway's edge.New passes it to [New] as
// Params.Doorman.
//
// Despite its name, Admission is unrelated to [Admit] and Guard.Admit. They run later, and decide whether a particular caller may
// proceed, by its token and its rate limits.
type Admission interface {
	// Busy reports whether the node is overloaded, so that a new request must wait for capacity by calling Come. The API calls Busy
	// once for each request.
	Busy() bool
	// Come waits until the node has capacity for a request, and reports whether the request may proceed. Unless ticket is 0, the API
	// passes it to Leave when the admitted request ends. draining is closed when the server begins to drain, and all requests may then
	// proceed.
	Come(hints AdmissionHints, draining <-chan struct{}) (ticket int64, admitted bool)
	Leave(ticket int64)
}

// AdmissionHints helps to decide which requests to serve first under overload. The hints come from headers that have not been verified
// yet.
type AdmissionHints struct {
	// Known is true if the request has an Authorization header or the sign-in cookie. Keyed is true if it has an Idempotency-Key.
	Known, Keyed bool
}

// exemptFromShedding reports whether a request must be served even under overload. Proxy routes with Vital set are exempt, and so are
// routes that call no module and have no path parameters. Params.ExemptEmbeddedAsSent adds a third kind.
func (d *dispatcher) exemptFromShedding(r *http.Request) bool {
	if p := d.findProxyRoute(r); p != nil {
		return p.Vital || (d.exemptEmbeddedAsSent && p.isEmbeddedAsSent(r))
	}
	return slices.ContainsFunc(d.table.routes, func(route *RouteInfo) bool {
		return route.Alone && route.Path == r.URL.Path && (route.Method == r.Method || r.Method == http.MethodHead)
	})
}

// awaitAdmission makes a request wait until the overloaded node has capacity, and reports whether the request may proceed.
func (d *dispatcher) awaitAdmission(r *http.Request) (ticket int64, admitted bool) {
	mayBeIdentified := d.conventions.identify != nil && r.Header["Cookie"] != nil
	known := r.Header["Authorization"] != nil || d.conventions.cookies.presentIn(r) || mayBeIdentified
	return d.admission.Come(AdmissionHints{Known: known, Keyed: r.Header["Idempotency-Key"] != nil}, DrainContext(r.Context()).Done())
}

// rejectOverloaded sends 503 for a request that was rejected because the node is overloaded.
func (d *dispatcher) rejectOverloaded(w *response, r *http.Request) {
	if _, hasOrigin := r.Header["Origin"]; hasOrigin {
		d.selectCORS(w, r, d.findProxyRoute(r))
	}
	if w.servePreflight(r) {
		return // a preflight response is cheaper than an error, which the browser would hide from the page
	}
	d.metrics.countRefusal(limitOverload)
	d.overloadWarning.Do(func() {
		d.log.Warn("this node is overloaded, and refuses some requests", "metric", "holon_http_refused_total", "hint", "gateway.shed")
	})
	h := w.Header()
	if d.conventions.errors.isCustom() || grpcwire.IsCall(r) {
		h.Set("X-Content-Type-Options", "nosniff")
		WriteProblem(w, r, errOverloaded)
		return
	}
	for name, values := range overloadedHeader {
		h[name] = slices.Clip(values)
	}
	w.WriteHeader(http.StatusServiceUnavailable)
	if r.Method != http.MethodHead {
		_, _ = w.Write(overloadedBody) // fails only if the client has disconnected
	}
}

var errOverloaded = status.New(status.Unavailable, "crowded", "this node is overloaded").
	With(status.DetailHint, "repeat the request after the time in Retry-After; it had no effect. "+
		"The limit is the node's CPU capacity; set gateway.shed to services to lift it")

// overloadedBody and overloadedHeader are the response to requests that are rejected for overload. They are prepared once, to keep a
// rejection cheap. There is no trace ID, because such requests are neither traced nor recorded.
var overloadedBody, overloadedHeader = func() ([]byte, http.Header) {
	p := ProblemOf(context.Background(), errOverloaded)
	body, err := json.Marshal(p)
	if err != nil {
		panic(err) // the input is constant
	}
	h := p.GetHeaders()
	h.Set("Content-Type", problemMediaType)
	h.Set("Content-Length", strconv.Itoa(len(body)))
	h.Set("X-Content-Type-Options", "nosniff")
	return body, h
}()
