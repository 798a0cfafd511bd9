package httpapi

import (
	"net/http"
	"slices"
	"strings"
	"time"
)

// CORS is a policy for cross-origin requests from browsers.
type CORS struct {
	// Origins are the allowed origins, written as browsers send them. "*" allows all.
	Origins []string
	// Methods and Headers are the methods and request headers that a page may send. Expose are the response headers that it may read.
	// An empty list stands for the values that the gateway and its modules use.
	Methods, Headers, Expose []string
	Credentials              bool
	MaxAge                   time.Duration
}

// The defaults of CORS.Methods, Headers and Expose cover everything that the routes of modules accept and send.
var (
	defaultCORSMethods = []string{http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}
	defaultCORSHeaders = []string{"Authorization", "Content-Type", deviceHeader, "Idempotency-Key", "If-Match", "If-None-Match", "Last-Event-ID", "Traceparent", "Tracestate"}
	defaultCORSExpose  = []string{deviceHeader, "ETag", "Idempotent-Replayed", "Location", "RateLimit", "RateLimit-Policy", "Retry-After", "WWW-Authenticate", RequestIDHeader}
)

// IsPreflight reports whether a request is a browser's CORS preflight request, without a body or an upgrade.
func IsPreflight(r *http.Request) bool {
	return r.Method == http.MethodOptions && r.ContentLength == 0 && r.Header.Get("Upgrade") == "" &&
		r.Header.Get("Origin") != "" && r.Header.Get("Access-Control-Request-Method") != ""
}

func (c *CORS) allowsAll() bool { return slices.Contains(c.Origins, "*") }

func (c *CORS) allows(origin string) bool {
	return c.allowsAll() || origin != "" && slices.Contains(c.Origins, origin)
}

// setHeaders adds the headers that let a page of the origin read a response, which may be an error.
func (c *CORS) setHeaders(h http.Header, origin string) {
	if c.allowsAll() {
		origin = "*" // the same for all origins, so that a cache can share the response
	} else if !slices.Contains(h["Vary"], "Origin") {
		h.Add("Vary", "Origin")
	}
	if !c.allows(origin) {
		return
	}
	h.Set("Access-Control-Allow-Origin", origin)
	h.Set("Access-Control-Expose-Headers", joinOrDefault(c.Expose, defaultCORSExpose))
	if c.Credentials {
		h.Set("Access-Control-Allow-Credentials", "true")
	}
}

func joinOrDefault(values, defaults []string) string {
	if len(values) == 0 {
		values = defaults
	}
	return strings.Join(values, ", ")
}
