package proxy

import (
	"context"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/net/http/httpguts"

	"holon/modules/gateway/internal/routes"
	"holon/transport/contract"
	"holon/transport/runtime/http/adapter"
	"holon/transport/status"
)

// holonHeaderPrefix starts the names of the headers that only a gateway may send to an upstream.
const holonHeaderPrefix = adapter.HeaderPrefix

// endToEndHeaders are the headers that a client must not name in Connection, which would make a proxy remove them.
var endToEndHeaders = map[string]bool{
	"Authorization": true, "Cookie": true, "Host": true, "Content-Length": true, "Content-Type": true, "Idempotency-Key": true,
	"X-Request-Id": true, "Forwarded": true, "Traceparent": true, "Tracestate": true, "Origin": true,
}

// requestSanitizer checks the requests of one route. It rejects or removes whatever could mislead the upstream.
type requestSanitizer struct {
	route   *routes.CompiledRoute
	table   func() *routes.Table
	trusted TrustedProxies
	log     *slog.Logger
	// loggedHeaders is the set of removed header names that have been logged, and loggedCount is its size.
	loggedHeaders sync.Map
	loggedCount   atomic.Int32
}

// maxLoggedHeaders limits how many names of removed headers a route logs, because clients can invent any number of them.
const maxLoggedHeaders = 16

// sanitize rejects a request that the upstream could interpret differently from the gateway, and removes the headers that only a
// gateway may set.
func (s *requestSanitizer) sanitize(r *http.Request) error {
	isForbiddenTrace := r.Method == http.MethodTrace && !s.route.AsSent
	if r.Method == http.MethodConnect || isForbiddenTrace {
		return status.New(status.Malformed, "", "%s is not passed on", r.Method)
	}
	if err := checkAmbiguousPath(routes.RequestPath(r.URL), s.route); err != nil {
		return err
	}
	for _, line := range r.Header["Connection"] {
		for token := range strings.SplitSeq(line, ",") {
			name := http.CanonicalHeaderKey(strings.TrimSpace(token))
			if endToEndHeaders[name] || strings.HasPrefix(name, "X-Forwarded-") || strings.HasPrefix(name, holonHeaderPrefix) || routes.ClassifyHeader(name) == routes.MethodOverrideHeader {
				return status.New(status.Malformed, "", "the Connection header names %s, which is not a hop-by-hop header", name)
			}
		}
	}
	if err := sanitizeUpgrade(r, s.route); err != nil {
		return err
	}
	for name := range r.Header {
		if kind := s.classifyHeader(r, name); kind != routes.OrdinaryHeader {
			if err := s.filterHeader(r, name, kind); err != nil {
				return err
			}
		}
	}
	if !s.route.AsSent {
		r.Trailer = nil // trailers would bypass these checks
	}
	delete(r.Header, "Trailer")
	return nil
}

// classifyHeader returns the kind of a request header, which decides whether the header is forwarded. It extends routes.ClassifyHeader
// to catch forged variants of a trusted proxy's headers. For example, if the proxy sends Remote-Groups, a client may have added
// Remote_Groups. That variant is classified as a ProxyHeader.
func (s *requestSanitizer) classifyHeader(r *http.Request, name string) routes.HeaderKind {
	kind := routes.ClassifyHeader(name)
	if kind == routes.OrdinaryHeader && len(s.trusted) > 0 && r.Header[routes.NormalizedHeaderName(name)] != nil && s.trusted.contains(parseRemoteAddr(r.RemoteAddr)) {
		return routes.ProxyHeader
	}
	return kind
}

// filterHeader forwards, removes or rejects a request header that could mislead the upstream. If clients set such a header on purpose,
// the request is rejected, so that the header is not lost unnoticed. If proxies add the header, it is only removed, so that requests
// through those proxies still work.
func (s *requestSanitizer) filterHeader(r *http.Request, name string, kind routes.HeaderKind) error {
	switch c := s.route; {
	case kind == routes.ReservedHeader, c.ToModule: // a module's typed routes ignore these headers
		delete(r.Header, name)
	case kind == routes.MethodOverrideHeader:
		return s.checkMethodOverride(r, name)
	case c.Passes(name):
	case c.AsSent: // the handler gets the header from headersAsSent
		delete(r.Header, name)
	case kind == routes.UserHeader && !s.trusted.contains(parseRemoteAddr(r.RemoteAddr)):
		return s.refusedHeaderError(name, "a service may take it for the user's identity")
	default:
		delete(r.Header, name)
		s.logRemovedHeader(r.Context(), name)
	}
	return nil
}

// headersAsSent returns the headers for a handler with AsSent. They lack only those that are reserved for gateways, and an
// upgrade that allowedUpgrade refuses.
func headersAsSent(r *http.Request) http.Header {
	h := r.Header.Clone()
	maps.DeleteFunc(h, func(name string, _ []string) bool { return routes.ClassifyHeader(name) == routes.ReservedHeader })
	offers := strings.Split(strings.Join(h["Upgrade"], ","), ",")
	isForbidden := func(protocol string) bool { return allowedUpgrade([]string{protocol}, true) == "" }
	if slices.ContainsFunc(offers, isForbidden) {
		delete(h, "Upgrade")
	}
	return h
}

// checkMethodOverride validates a header such as X-HTTP-Method-Override. The route must list the header in pass_headers, and the
// request must be a POST. The route must also accept the new method when a client sends it directly.
func (s *requestSanitizer) checkMethodOverride(r *http.Request, name string) error {
	several := len(effectiveMethods(r)) > 2
	for _, value := range r.Header[name] {
		method := strings.ToUpper(value)
		if method == r.Method || method == "" {
			continue
		}
		if !s.route.Passes(name) && !s.route.AsSent {
			return s.refusedHeaderError(name, "a service may run another method than the gateway has checked")
		}
		if r.Method != http.MethodPost || !httpguts.ValidHeaderFieldName(method) || method == http.MethodConnect || method == http.MethodTrace || several {
			return status.New(status.Malformed, "header_refused", "%s can only replace POST, by one method other than CONNECT and TRACE", name)
		}
		if c := s.table().Match(method, r.Host, routes.RequestPath(r.URL)); c == nil || c.Name != s.route.Name {
			return status.New(status.Malformed, "header_refused", "%s asks for a method that route %s does not take for this path", name, s.route.Name).
				With(status.DetailHint, "send the request with that method itself, or add it to the methods of the route")
		}
	}
	return nil
}

// effectiveMethods returns the methods that an upstream might apply for r: the request's own, and those in its override headers.
func effectiveMethods(r *http.Request) []string {
	methods := []string{r.Method}
	for name, values := range r.Header {
		if routes.ClassifyHeader(name) != routes.MethodOverrideHeader {
			continue
		}
		for _, value := range values {
			if method := strings.ToUpper(value); method != "" && !slices.Contains(methods, method) {
				methods = append(methods, method)
			}
		}
	}
	return methods
}

func (s *requestSanitizer) refusedHeaderError(name, why string) error {
	return status.New(status.Malformed, "header_refused", "the header %s is not passed on: %s", name, why).
		With(status.DetailHint, "leave the header out, or "+s.headerForwardingHint(name))
}

// headerForwardingHint returns advice on which setting lets the header through.
func (s *requestSanitizer) headerForwardingHint(name string) string {
	if s.route.Implicit {
		return "add " + name + " to PassHeaders of module " + s.route.Service
	}
	return "add " + name + " to pass_headers of route " + s.route.Name
}

// logRemovedHeader logs the first removal of each header name.
func (s *requestSanitizer) logRemovedHeader(ctx context.Context, name string) {
	if _, logged := s.loggedHeaders.Load(name); logged || s.loggedCount.Load() >= maxLoggedHeaders {
		return
	}
	if _, logged := s.loggedHeaders.LoadOrStore(name, true); !logged {
		s.loggedCount.Add(1)
		s.log.InfoContext(ctx, "a header that clients could forge is removed from requests", "route", s.route.Name, "header", name,
			"hint", "if the service needs it, "+s.headerForwardingHint(name))
	}
}

// sanitizeUpgrade checks a request's Upgrade header. If the route does not allow the protocol, the header is removed and the request
// continues (RFC 9110, section 7.8). That suits clients that offer HTTP/2 but accept HTTP/1.1. A WebSocket client cannot fall back, so
// it gets an error on a route without upgrades.
func sanitizeUpgrade(r *http.Request, c *routes.CompiledRoute) error {
	protocols := r.Header.Get("Upgrade")
	requestsUpgrade := httpguts.HeaderValuesContainsToken(r.Header["Connection"], "upgrade")
	if protocols == "" && (!requestsUpgrade || c.AsSent) {
		return nil
	}
	protocol := allowedUpgrade(r.Header["Upgrade"], c.ToHandler && c.Upgrade)
	switch {
	case protocols != "" && requestsUpgrade && protocol == "":
		r.Header.Del("Upgrade")
		r.Header.Del("Http2-Settings")
		return nil
	case !c.Upgrade && c.Implicit:
		return status.New(status.Malformed, "no_upgrade", "module %s does not change to another protocol", c.Service).
			With(status.DetailHint, "send the request without Connection: Upgrade, or declare the module with Upgrades: true")
	case !c.Upgrade:
		return status.New(status.Malformed, "no_upgrade", "this route does not change to another protocol").
			With(status.DetailHint, "send the request without Connection: Upgrade, or set upgrade: true for the route")
	case r.ContentLength != 0:
		return status.New(status.Malformed, "", "a request that asks for an upgrade cannot have a body")
	}
	r.Header.Set("Upgrade", protocol)
	return nil
}

// allowedUpgrade returns the first offered protocol that may be passed on, or "". WebSocket is allowed, and with anyProtocol so are
// others. HTTP itself and TLS never are, because they would carry further requests that the gateway has not checked.
func allowedUpgrade(values []string, anyProtocol bool) string {
	for _, line := range values {
		for p := range strings.SplitSeq(line, ",") {
			p = strings.TrimSpace(p)
			low := strings.ToLower(p)
			if low == "websocket" || anyProtocol && p != "" && low != "h2c" && !strings.HasPrefix(low, "http/") && !strings.HasPrefix(low, "tls/") {
				return p
			}
		}
	}
	return ""
}

// isUnambiguousPath reports whether all servers split an escaped path into the same segments. That is true for nearly all paths.
func isUnambiguousPath(path string) bool {
	if strings.ContainsAny(path, `\;`) || strings.Contains(path, "//") || routes.HasDotSegment(path) {
		return false
	}
	for rest := path; ; {
		var found bool
		if _, rest, found = strings.Cut(rest, "%"); !found {
			return true
		}
		switch strings.ToLower(rest[:min(2, len(rest))]) {
		case "00", "25", "2e", "2f", "3b", "5c":
			return false
		}
	}
}

// checkAmbiguousPath rejects a path that a server might split into other segments than the gateway does, unless the route allows such
// paths. A path that could escape from the route's prefix is always rejected.
func checkAmbiguousPath(path string, c *routes.CompiledRoute) error {
	if isUnambiguousPath(path) {
		return nil
	}
	interpretations, complete := routes.PathInterpretations(path)
	switch {
	case !complete:
		return status.New(status.Malformed, "unclear_path", "the path is encoded too many times")
	case c.AsSent && c.Path == routes.AllPaths && (c.Tenant == nil || c.Tenant.ByHost):
		return nil
	case slices.ContainsFunc(interpretations, routes.HasDotSegment):
		return status.New(status.Malformed, "unclear_path", "the path has a segment that some servers read as . or ..")
	case c.RawPaths:
		return nil
	}
	own, sent := strings.ToLower(interpretations[0]), strings.ReplaceAll(strings.ToLower(path), "%2f", "/")
	for _, part := range []string{`\`, "%252f", "%255c", "%2500"} {
		if strings.Contains(own, part) {
			return ambiguousPathError(part, "raw_paths", c)
		}
	}
	for _, part := range []string{";/", "/;"} {
		if strings.Contains(sent, part) {
			return ambiguousPathError(part, "raw_paths", c)
		}
	}
	if !c.EncodedSlashes && strings.Contains(own, "%2f") {
		return ambiguousPathError("%2f", "encoded_slashes", c)
	}
	return nil
}

func ambiguousPathError(part, setting string, c *routes.CompiledRoute) error {
	err := status.New(status.Malformed, "unclear_path", "the path contains %s, which servers read in different ways", part)
	switch {
	case c.ToModule:
		return err
	case c.Implicit:
		return err.With(status.DetailHint, "if the handler expects it, declare module "+c.Service+" with RawPaths: true")
	}
	return err.With(status.DetailHint, "if the service expects it, set "+setting+": true for route "+c.Name)
}

// rejectAuthBypassByPath stops a client from reaching a protected route through an ambiguous path. For example, an upstream may read
// /api/admin%2Fusers as /api/admin/users. The request is rejected if such a reading matches another route that would not admit the
// caller.
func (s *requestSanitizer) rejectAuthBypassByPath(r *http.Request, principal contract.Principal) error {
	path, c := routes.RequestPath(r.URL), s.route
	if isUnambiguousPath(path) {
		return nil
	}
	interpretations, _ := routes.PathInterpretations(path) // sanitize has already rejected a path with too many
	methods := effectiveMethods(r)
	for _, interpretation := range interpretations {
		if routes.HasDotSegment(interpretation) { // only with AsSent
			interpretations = append(interpretations, (&url.URL{Path: "/"}).ResolveReference(&url.URL{Path: interpretation}).Path)
		}
	}
	for _, interpretation := range interpretations {
		for _, method := range methods {
			other := s.table().Match(method, r.Host, interpretation)
			if other == nil || other.Name == c.Name || other.Auth == routes.AuthNone || !c.RawPaths && !sameService(c, other) {
				continue
			}
			if c.Auth == routes.AuthNone || checkPermissions(other, principal) != nil {
				return status.New(status.Malformed, "unclear_path", "some servers read the path as one of route %s, which admits fewer clients", other.Name)
			}
		}
	}
	return nil
}

// sameService reports whether two routes name the same service or share an upstream host.
func sameService(a, b *routes.CompiledRoute) bool {
	return a.Service != "" && a.Service == b.Service || slices.ContainsFunc(a.StaticTargets(), func(x routes.Target) bool {
		return slices.ContainsFunc(b.StaticTargets(), func(y routes.Target) bool { return x.URL.Host == y.URL.Host })
	})
}
