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
	Come(says Claim, leaving <-chan struct{}) (at int64, ok bool)
	Leave(at int64)
}

// Claim is what a request says of itself, which nobody has looked at.
type Claim struct {
	// Known requests have an Authorization header or the Cookie, Keyed ones an Idempotency-Key.
	Known, Keyed bool
}

// vital reports whether a request is for what has to answer just when there is too much to do.
func (d *dispatcher) vital(r *http.Request) bool {
	if p := d.find(r); p != nil {
		return p.Vital
	}
	return slices.ContainsFunc(d.routes.routes, func(one *RouteInfo) bool {
		return one.Alone && one.Path == r.URL.Path && (one.Method == r.Method || r.Method == http.MethodHead)
	})
}

// await waits for a request's turn.
func (d *dispatcher) await(r *http.Request) (turn int64, admitted bool) {
	return d.doorman.Come(Claim{Known: r.Header["Authorization"] != nil || d.dialect.cookies.sentWith(r), Keyed: r.Header["Idempotency-Key"] != nil}, leaving(r.Context()).Done())
}

// tooMany answers a request that the node has no room for.
func (d *dispatcher) tooMany(w *answer, r *http.Request) {
	if _, page := r.Header["Origin"]; page {
		d.meet(w, r, d.find(r))
	}
	if w.answersPage(r) {
		return // for less than a refusal costs, and the page would not see that
	}
	d.metrics.countRefusal(overload)
	d.overloaded.Do(func() {
		d.log.Warn("this node is overloaded, and refuses some requests", "metric", "holon_http_refused_total", "hint", "gateway.shed")
	})
	h := w.Header()
	if d.dialect.errors.custom() || isGRPC(r) {
		h.Set("X-Content-Type-Options", "nosniff")
		WriteProblem(w, r, errCrowded)
		return
	}
	for name, values := range crowdedHeader {
		h[name] = slices.Clip(values)
	}
	w.WriteHeader(http.StatusServiceUnavailable)
	if r.Method != http.MethodHead {
		_, _ = w.Write(crowded) // the client hung up: nobody is left to tell
	}
}

var errCrowded = status.New(status.Unavailable, "crowded", "this node is overloaded").
	With(status.DetailHint, "repeat the request after the time in Retry-After; it had no effect")

// crowded is the answer to all who find no room. It has no trace: nothing is written down of them.
var crowded, crowdedHeader = func() ([]byte, http.Header) {
	p := ProblemOf(context.Background(), errCrowded)
	body, err := json.Marshal(p)
	if err != nil {
		panic(err) // it is a constant
	}
	h := p.GetHeaders()
	h.Set("Content-Type", problemType)
	h.Set("Content-Length", strconv.Itoa(len(body)))
	h.Set("X-Content-Type-Options", "nosniff")
	return body, h
}()
