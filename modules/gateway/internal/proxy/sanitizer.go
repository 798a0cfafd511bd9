package proxy

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/net/http/httpguts"

	"holon/modules/gateway/internal/routes"
	"holon/transport/adapter"
	"holon/transport/contract"
	"holon/transport/status"
)

// holonHeaderPrefix begins the names of headers by which a gateway speaks to upstreams; clients cannot.
const holonHeaderPrefix = adapter.Ours

// endToEndHeaders are headers that a client may not have dropped on the way by naming them in Connection.
var endToEndHeaders = map[string]bool{
	"Authorization": true, "Cookie": true, "Host": true, "Content-Length": true, "Content-Type": true, "Idempotency-Key": true,
	"X-Request-Id": true, "Forwarded": true, "Traceparent": true, "Tracestate": true, "Origin": true,
}

// sanitizer decides what of a request may reach the service of one route.
type sanitizer struct {
	route   *routes.Compiled
	table   func() *routes.Table
	trusted TrustedProxies
	log     *slog.Logger
	// loggedHeaders has the names of the removed headers that the log has mentioned, count how many.
	loggedHeaders sync.Map
	loggedCount   atomic.Int32
}

// maxLoggedHeaders bounds how many names of removed headers a route logs: clients can invent them.
const maxLoggedHeaders = 16

// sanitize refuses a request that its upstream could read in another way than this gateway, and takes out of it what only a
// gateway may say.
func (s *sanitizer) sanitize(r *http.Request) error {
	if r.Method == http.MethodConnect || r.Method == http.MethodTrace {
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
	r.Trailer = nil // nobody has looked at what comes behind a body
	delete(r.Header, "Trailer")
	return nil
}

// classifyHeader is routes.KindOf within one request. A trusted proxy may set a header of any name, such as Remote-Groups, and leave the
// client's Remote_Groups beside it.
func (s *sanitizer) classifyHeader(r *http.Request, name string) routes.HeaderKind {
	kind := routes.ClassifyHeader(name)
	if kind == routes.OrdinaryHeader && len(s.trusted) > 0 && r.Header[routes.ResembledHeader(name)] != nil && s.trusted.contains(parseRemoteAddr(r.RemoteAddr)) {
		return routes.ProxyHeader
	}
	return kind
}

// filterHeader passes, removes or refuses a header that a service might believe. What a client means is refused, so that it is not lost
// unnoticed. What proxies add is removed, so that their requests work.
func (s *sanitizer) filterHeader(r *http.Request, name string, kind routes.HeaderKind) error {
	switch c := s.route; {
	case kind == routes.ReservedHeader, c.ToModule: // a module's typed routes ignore these headers
		delete(r.Header, name)
	case kind == routes.MethodOverrideHeader:
		return s.checkMethodOverride(r, name)
	case c.Passes(name):
	case kind == routes.UserHeader && !s.trusted.contains(parseRemoteAddr(r.RemoteAddr)):
		return s.refusedHeaderError(name, "a service may take it for the user's identity")
	default:
		delete(r.Header, name)
		s.logRemoved(r.Context(), name)
	}
	return nil
}

// checkMethodOverride lets a header replace POST by a method that the client could also have sent to this route.
func (s *sanitizer) checkMethodOverride(r *http.Request, name string) error {
	several := len(effectiveMethods(r)) > 2
	for _, value := range r.Header[name] {
		method := strings.ToUpper(value)
		if method == r.Method || method == "" {
			continue
		}
		if !s.route.Passes(name) {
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

// effectiveMethods returns the methods that a service may run for a request: its own, and those of its overrides.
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

func (s *sanitizer) refusedHeaderError(name, why string) error {
	return status.New(status.Malformed, "header_refused", "the header %s is not passed on: %s", name, why).
		With(status.DetailHint, "leave the header out, or "+s.passHeaderHint(name))
}

// passHeaderHint says how to let a header through.
func (s *sanitizer) passHeaderHint(name string) string {
	if s.route.Implicit {
		return "add " + name + " to PassHeaders of module " + s.route.Service
	}
	return "add " + name + " to pass_headers of route " + s.route.Name
}

// logRemoved tells the operator of a removed header, once.
func (s *sanitizer) logRemoved(ctx context.Context, name string) {
	if _, logged := s.loggedHeaders.Load(name); logged || s.loggedCount.Load() >= maxLoggedHeaders {
		return
	}
	if _, logged := s.loggedHeaders.LoadOrStore(name, true); !logged {
		s.loggedCount.Add(1)
		s.log.InfoContext(ctx, "a header that clients could forge is removed from requests", "route", s.route.Name, "header", name,
			"hint", "if the service needs it, "+s.passHeaderHint(name))
	}
}

// sanitizeUpgrade decides on an offer to change to another protocol, which a server may pass over (RFC 9110, 7.8): clients that would
// like HTTP/2 make one with each first request, and are answered by HTTP/1.1. Who offers a WebSocket can do nothing without one.
func sanitizeUpgrade(r *http.Request, c *routes.Compiled) error {
	protocols := r.Header.Get("Upgrade")
	requestsUpgrade := httpguts.HeaderValuesContainsToken(r.Header["Connection"], "upgrade")
	if protocols == "" && !requestsUpgrade {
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

// allowedUpgrade returns the first of the offered protocols that may be passed on, "" for none: WebSocket, or any for a handler of ours
// that says so. HTTP itself never is: requests would follow that nobody has looked at.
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

// isUnambiguousPath reports whether all servers see the same segments in an escaped path, as they do in nearly all.
func isUnambiguousPath(path string) bool {
	if strings.ContainsAny(path, `\;`) || strings.Contains(path, "//") {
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

// checkAmbiguousPath refuses a path in which a server may see other segments than the gateway, unless the route allows that. No route allows a
// path that could climb out of it.
func checkAmbiguousPath(path string, c *routes.Compiled) error {
	if isUnambiguousPath(path) {
		return nil
	}
	interpretations, complete := routes.PathInterpretations(path)
	switch {
	case !complete:
		return status.New(status.Malformed, "unclear_path", "the path is encoded too many times")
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

func ambiguousPathError(part, setting string, c *routes.Compiled) error {
	err := status.New(status.Malformed, "unclear_path", "the path contains %s, which servers read in different ways", part)
	switch {
	case c.ToModule:
		return err
	case c.Implicit:
		return err.With(status.DetailHint, "if the handler expects it, declare module "+c.Service+" with RawPaths: true")
	}
	return err.With(status.DetailHint, "if the service expects it, set "+setting+": true for route "+c.Name)
}

// checkRouteBypass refuses a path that the service may read as one of another route, if that route would not admit the client.
func (s *sanitizer) checkRouteBypass(r *http.Request, principal contract.Principal) error {
	path, c := routes.RequestPath(r.URL), s.route
	if isUnambiguousPath(path) {
		return nil
	}
	interpretations, _ := routes.PathInterpretations(path) // clean has refused a path with too many
	methods := effectiveMethods(r)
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

// sameService reports whether two routes are known to reach one service.
func sameService(a, b *routes.Compiled) bool {
	return a.Service != "" && a.Service == b.Service || slices.ContainsFunc(a.StaticTargets(), func(x routes.Target) bool {
		return slices.ContainsFunc(b.StaticTargets(), func(y routes.Target) bool { return x.URL.Host == y.URL.Host })
	})
}
