package web

import (
	"net/http"
	"slices"
	"strings"
	"time"
)

// CORS is what browsers let pages of other origins do.
type CORS struct {
	// Origins are those that may, as browsers send them; * is everybody.
	Origins []string
	// Methods, Headers and Expose are the methods and headers that a page may send, and the headers of answers that it may read;
	// none means those that the gateway and its modules have a use for.
	Methods, Headers, Expose []string
	Credentials              bool
	MaxAge                   time.Duration
}

// What a page may that was told nothing else: all that the routes of modules take and say.
var (
	defaultCORSMethods = []string{http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}
	defaultCORSHeaders = []string{"Authorization", "Content-Type", "Idempotency-Key", "If-Match", "If-None-Match", "Last-Event-ID", "Traceparent", "Tracestate"}
	defaultCORSExpose  = []string{"ETag", "Idempotent-Replayed", "Location", "RateLimit", "RateLimit-Policy", "Retry-After", "WWW-Authenticate", RequestIDHeader}
)

// IsPreflight reports whether a request is a browser's question what a page of another origin may send. There is nothing else in it.
func IsPreflight(r *http.Request) bool {
	return r.Method == http.MethodOptions && r.ContentLength == 0 && r.Header.Get("Upgrade") == "" &&
		r.Header.Get("Origin") != "" && r.Header.Get("Access-Control-Request-Method") != ""
}

func (c *CORS) allowsAll() bool { return slices.Contains(c.Origins, "*") }

func (c *CORS) allows(origin string) bool {
	return c.allowsAll() || origin != "" && slices.Contains(c.Origins, origin)
}

// setHeaders lets the page read an answer, also one that is an error.
func (c *CORS) setHeaders(h http.Header, origin string) {
	if c.allowsAll() {
		origin = "*" // the same for all, so that a cache may give it to all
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
