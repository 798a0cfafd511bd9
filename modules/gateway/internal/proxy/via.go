package proxy

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"

	"holon/transport/adapter"
)

// newPseudonym names a gateway in Via, where its address is nobody's business.
func newPseudonym() string { return fmt.Sprintf("%s%08x", adapter.Gateway, rand.Uint32()) }

// viaOf is what a route adds to Via (RFC 9110, 7.6.3). It names the route too: a service may well ask this gateway for something
// else with the headers that it got, and only what comes to the same route again goes in a circle.
func viaOf(route, pseudonym string) via {
	by := " " + route + pseudonym
	return via{by: by, http1: "1.1" + by, http2: "2" + by}
}

// via is a route's entry in Via: without the protocol by which a request came, and with each.
type via struct{ by, http1, http2 string }

// of returns the entry for a request.
func (v via) of(r *http.Request) string {
	if r.ProtoMajor == 2 {
		return v.http2
	}
	return v.http1
}

// circles reports whether a request has passed this route before.
func (rw *rewriter) circles(r *http.Request) bool {
	return slices.ContainsFunc(r.Header["Via"], func(line string) bool { return strings.Contains(line, rw.via.by) })
}
