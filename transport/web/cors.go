package web

import (
	"net/http"
	"slices"
	"strconv"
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
	pageMethods = []string{http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}
	pageSends   = []string{"Authorization", "Content-Type", "Idempotency-Key", "If-Match", "If-None-Match", "Last-Event-ID", "Traceparent", "Tracestate"}
	pageReads   = []string{"ETag", "Idempotent-Replayed", "Location", "RateLimit", "RateLimit-Policy", "Retry-After", "WWW-Authenticate", RequestIDHeader}
)

// LetIn says what pages of other origins may do on the routes of modules, nil for nothing.
func (a *API) LetIn(c *CORS) { a.pages.Store(c) }

// Preflight reports whether a request is a browser's question what a page of another origin may send. There is nothing else in it.
func Preflight(r *http.Request) bool {
	return r.Method == http.MethodOptions && r.ContentLength == 0 && r.Header.Get("Upgrade") == "" &&
		r.Header.Get("Origin") != "" && r.Header.Get("Access-Control-Request-Method") != ""
}

// find returns the passage that takes a request, nil where none does or where a module's route does. Before a page of another origin
// sends something, its browser asks by OPTIONS: that is for the route of what is to be sent.
func (a *API) find(r *http.Request) *ProxyRoute {
	if a.outside == nil || !strings.HasPrefix(r.URL.Path, "/") {
		return nil
	}
	if Preflight(r) {
		sent := r.WithContext(r.Context())
		sent.Method = r.Header.Get("Access-Control-Request-Method")
		p := a.outside.Find(sent)
		if p != nil && p.CORS != nil || p == nil && a.pages.Load() != nil && a.has(sent) {
			return p
		}
	}
	return a.outside.Find(r)
}

// has reports whether a module's route takes a request.
func (a *API) has(r *http.Request) bool {
	_, pattern := a.mux.Handler(r)
	return pattern != "/" && pattern != ""
}

// meet notes what the page may do that asks, if one does: on a passage, or on the routes of modules for nil.
func (a *API) meet(w *answer, r *http.Request, p *ProxyRoute) {
	w.origin, w.pages = r.Header.Get("Origin"), a.pages.Load()
	if p != nil {
		w.pages = p.CORS
	}
}

// answersPage answers a browser's question, where it is for the edge to answer.
func (w *answer) answersPage(r *http.Request) bool {
	if w.pages == nil || !Preflight(r) {
		return false
	}
	if c, h := w.pages, w.Header(); c.allows(w.origin) { // without the headers it is a no
		h.Set("Access-Control-Allow-Methods", orElse(c.Methods, pageMethods))
		h.Set("Access-Control-Allow-Headers", orElse(c.Headers, pageSends))
		h.Set("Access-Control-Max-Age", strconv.Itoa(int(c.MaxAge/time.Second)))
	}
	w.WriteHeader(http.StatusNoContent)
	return true
}

func (c *CORS) everybody() bool { return slices.Contains(c.Origins, "*") }

func (c *CORS) allows(origin string) bool {
	return c.everybody() || origin != "" && slices.Contains(c.Origins, origin)
}

// tell lets the page read an answer, also one that is an error.
func (c *CORS) tell(h http.Header, origin string) {
	if c.everybody() {
		origin = "*" // the same for all, so that a cache may give it to all
	} else if !slices.Contains(h["Vary"], "Origin") {
		h.Add("Vary", "Origin")
	}
	if !c.allows(origin) {
		return
	}
	h.Set("Access-Control-Allow-Origin", origin)
	h.Set("Access-Control-Expose-Headers", orElse(c.Expose, pageReads))
	if c.Credentials {
		h.Set("Access-Control-Allow-Credentials", "true")
	}
}

func orElse(said, otherwise []string) string {
	if len(said) == 0 {
		said = otherwise
	}
	return strings.Join(said, ", ")
}
