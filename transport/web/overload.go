package web

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"

	"holon/transport/status"
)

// Admission knows what this node can do. A request that it has no room for waits before its token is checked and its body
// is read.
type Admission interface {
	// Busy reports whether a request has to Come. It is asked once about each.
	Busy() bool
	// Come waits until a request may begin, and reports whether it may; if so, it ends with Leave, unless at is 0. When leaving is
	// closed, all may.
	Come(says AdmissionHints, leaving <-chan struct{}) (at int64, ok bool)
	Leave(at int64)
}

// AdmissionHints is what a request says of itself, which nobody has looked at.
type AdmissionHints struct {
	// Known requests have an Authorization header or the Cookie, Keyed ones an Idempotency-Key.
	Known, Keyed bool
}

// exemptFromShedding reports whether a request is for what has to answer just when there is too much to do.
func (d *dispatcher) exemptFromShedding(r *http.Request) bool {
	if p := d.findProxyRoute(r); p != nil {
		return p.Vital
	}
	return slices.ContainsFunc(d.table.routes, func(route *RouteInfo) bool {
		return route.Alone && route.Path == r.URL.Path && (route.Method == r.Method || r.Method == http.MethodHead)
	})
}

// awaitAdmission waits for a request's turn.
func (d *dispatcher) awaitAdmission(r *http.Request) (turn int64, admitted bool) {
	return d.admission.Come(AdmissionHints{Known: r.Header["Authorization"] != nil || d.conventions.cookies.presentIn(r), Keyed: r.Header["Idempotency-Key"] != nil}, drainContext(r.Context()).Done())
}

// rejectOverloaded answers a request that the node has no room for.
func (d *dispatcher) rejectOverloaded(w *response, r *http.Request) {
	if _, hasOrigin := r.Header["Origin"]; hasOrigin {
		d.selectCORS(w, r, d.findProxyRoute(r))
	}
	if w.servePreflight(r) {
		return // for less than a refusal costs, and the page would not see that
	}
	d.metrics.countRefusal(limitOverload)
	d.overloadWarning.Do(func() {
		d.log.Warn("this node is overloaded, and refuses some requests", "metric", "holon_http_refused_total", "hint", "gateway.shed")
	})
	h := w.Header()
	if d.conventions.errors.isCustom() || isGRPC(r) {
		h.Set("X-Content-Type-Options", "nosniff")
		WriteProblem(w, r, errOverloaded)
		return
	}
	for name, values := range overloadedHeader {
		h[name] = slices.Clip(values)
	}
	w.WriteHeader(http.StatusServiceUnavailable)
	if r.Method != http.MethodHead {
		_, _ = w.Write(overloadedBody) // the client hung up: nobody is left to tell
	}
}

var errOverloaded = status.New(status.Unavailable, "crowded", "this node is overloaded").
	With(status.DetailHint, "repeat the request after the time in Retry-After; it had no effect")

// overloadedBody is the answer to all who find no room. It has no trace: nothing is written down of them.
var overloadedBody, overloadedHeader = func() ([]byte, http.Header) {
	p := ProblemOf(context.Background(), errOverloaded)
	body, err := json.Marshal(p)
	if err != nil {
		panic(err) // it is a constant
	}
	h := p.GetHeaders()
	h.Set("Content-Type", problemMediaType)
	h.Set("Content-Length", strconv.Itoa(len(body)))
	h.Set("X-Content-Type-Options", "nosniff")
	return body, h
}()
