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

// ours begins the names of headers by which a gateway speaks to upstreams; clients cannot.
const ours = adapter.Ours

// guarded are headers that a client may not have dropped on the way by naming them in Connection.
var guarded = map[string]bool{
	"Authorization": true, "Cookie": true, "Host": true, "Content-Length": true, "Content-Type": true, "Idempotency-Key": true,
	"X-Request-Id": true, "Forwarded": true, "Traceparent": true, "Tracestate": true, "Origin": true,
}

// hygiene decides what of a request may reach the service of one route.
type hygiene struct {
	route   *routes.Compiled
	table   func() *routes.Table
	trusted TrustedProxies
	log     *slog.Logger
	// logged has the names of the removed headers that the log has mentioned, count how many.
	logged sync.Map
	count  atomic.Int32
}

// maxLogged bounds how many names of removed headers a route logs: clients can invent them.
const maxLogged = 16

// clean refuses a request that its upstream could read in another way than this gateway, and takes out of it what only a
// gateway may say.
func (h *hygiene) clean(r *http.Request) error {
	if r.Method == http.MethodConnect || r.Method == http.MethodTrace {
		return status.New(status.Malformed, "", "%s is not passed on", r.Method)
	}
	if err := unclear(routes.RequestPath(r.URL), h.route); err != nil {
		return err
	}
	for _, line := range r.Header["Connection"] {
		for token := range strings.SplitSeq(line, ",") {
			name := http.CanonicalHeaderKey(strings.TrimSpace(token))
			if guarded[name] || strings.HasPrefix(name, "X-Forwarded-") || strings.HasPrefix(name, ours) || routes.ClassifyHeader(name) == routes.MethodOverrideHeader {
				return status.New(status.Malformed, "", "the Connection header names %s, which is not for one connection only", name)
			}
		}
	}
	if err := offered(r, h.route); err != nil {
		return err
	}
	for name := range r.Header {
		if kind := h.kindOf(r, name); kind != routes.OrdinaryHeader {
			if err := h.header(r, name, kind); err != nil {
				return err
			}
		}
	}
	r.Trailer = nil // nobody has looked at what comes behind a body
	delete(r.Header, "Trailer")
	return nil
}

// kindOf is routes.KindOf within one request. A trusted proxy may set a header of any name, such as Remote-Groups, and leave the
// client's Remote_Groups beside it.
func (h *hygiene) kindOf(r *http.Request, name string) routes.HeaderKind {
	kind := routes.ClassifyHeader(name)
	if kind == routes.OrdinaryHeader && len(h.trusted) > 0 && r.Header[routes.ResembledHeader(name)] != nil && h.trusted.has(addrOf(r.RemoteAddr)) {
		return routes.ProxyHeader
	}
	return kind
}

// header passes, removes or refuses a header that a service might believe. What a client means is refused, so that it is not lost
// unnoticed. What proxies add is removed, so that their requests work.
func (h *hygiene) header(r *http.Request, name string, kind routes.HeaderKind) error {
	switch c := h.route; {
	case kind == routes.ReservedHeader, c.ToModule: // a module's typed routes ignore these headers
		delete(r.Header, name)
	case kind == routes.MethodOverrideHeader:
		return h.override(r, name)
	case c.Passes(name):
	case kind == routes.UserHeader && !h.trusted.has(addrOf(r.RemoteAddr)):
		return h.refuse(name, "a service may take it for the user's identity")
	default:
		delete(r.Header, name)
		h.logRemoved(r.Context(), name)
	}
	return nil
}

// override lets a header replace POST by a method that the client could also have sent to this route.
func (h *hygiene) override(r *http.Request, name string) error {
	several := len(methodsOf(r)) > 2
	for _, value := range r.Header[name] {
		method := strings.ToUpper(value)
		if method == r.Method || method == "" {
			continue
		}
		if !h.route.Passes(name) {
			return h.refuse(name, "a service may run another method than the gateway has checked")
		}
		if r.Method != http.MethodPost || !httpguts.ValidHeaderFieldName(method) || method == http.MethodConnect || method == http.MethodTrace || several {
			return status.New(status.Malformed, "header_refused", "%s can only replace POST, by one method other than CONNECT and TRACE", name)
		}
		if c := h.table().Match(method, r.Host, routes.RequestPath(r.URL)); c == nil || c.Name != h.route.Name {
			return status.New(status.Malformed, "header_refused", "%s asks for a method that route %s does not take for this path", name, h.route.Name).
				With(status.DetailHint, "send the request with that method itself, or add it to the methods of the route")
		}
	}
	return nil
}

// methodsOf returns the methods that a service may run for a request: its own, and those of its overrides.
func methodsOf(r *http.Request) []string {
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

func (h *hygiene) refuse(name, why string) error {
	return status.New(status.Malformed, "header_refused", "the header %s is not passed on: %s", name, why).
		With(status.DetailHint, "leave the header out, or "+h.toPass(name))
}

// toPass says how to let a header through.
func (h *hygiene) toPass(name string) string {
	if h.route.Implicit {
		return "add " + name + " to PassHeaders of module " + h.route.Service
	}
	return "add " + name + " to pass_headers of route " + h.route.Name
}

// logRemoved tells the operator of a removed header, once.
func (h *hygiene) logRemoved(ctx context.Context, name string) {
	if _, logged := h.logged.Load(name); logged || h.count.Load() >= maxLogged {
		return
	}
	if _, logged := h.logged.LoadOrStore(name, true); !logged {
		h.count.Add(1)
		h.log.InfoContext(ctx, "a header that clients could forge is removed from requests", "route", h.route.Name, "header", name,
			"hint", "if the service needs it, "+h.toPass(name))
	}
}

// offered decides on an offer to change to another protocol, which a server may pass over (RFC 9110, 7.8): clients that would
// like HTTP/2 make one with each first request, and are answered by HTTP/1.1. Who offers a WebSocket can do nothing without one.
func offered(r *http.Request, c *routes.Compiled) error {
	protocols := r.Header.Get("Upgrade")
	asks := httpguts.HeaderValuesContainsToken(r.Header["Connection"], "upgrade")
	if protocols == "" && !asks {
		return nil
	}
	to := changesTo(r.Header["Upgrade"], c.ToHandler && c.Upgrade)
	switch {
	case protocols != "" && asks && to == "":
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
	r.Header.Set("Upgrade", to)
	return nil
}

// changesTo returns the first of the offered protocols that may be passed on, "" for none: WebSocket, or any for a handler of ours
// that says so. HTTP itself never is: requests would follow that nobody has looked at.
func changesTo(lines []string, any bool) string {
	for _, line := range lines {
		for p := range strings.SplitSeq(line, ",") {
			p = strings.TrimSpace(p)
			low := strings.ToLower(p)
			if low == "websocket" || any && p != "" && low != "h2c" && !strings.HasPrefix(low, "http/") && !strings.HasPrefix(low, "tls/") {
				return p
			}
		}
	}
	return ""
}

// oneReading reports whether all servers see the same segments in an escaped path, as they do in nearly all.
func oneReading(path string) bool {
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

// unclear refuses a path in which a server may see other segments than the gateway, unless the route allows that. No route allows a
// path that could climb out of it.
func unclear(path string, c *routes.Compiled) error {
	if oneReading(path) {
		return nil
	}
	readings, complete := routes.PathInterpretations(path)
	switch {
	case !complete:
		return status.New(status.Malformed, "unclear_path", "the path is encoded too many times")
	case slices.ContainsFunc(readings, routes.HasDotSegment):
		return status.New(status.Malformed, "unclear_path", "the path has a segment that some servers read as . or ..")
	case c.RawPaths:
		return nil
	}
	own, sent := strings.ToLower(readings[0]), strings.ReplaceAll(strings.ToLower(path), "%2f", "/")
	for _, part := range []string{`\`, "%252f", "%255c", "%2500"} {
		if strings.Contains(own, part) {
			return unclearPart(part, "raw_paths", c)
		}
	}
	for _, part := range []string{";/", "/;"} {
		if strings.Contains(sent, part) {
			return unclearPart(part, "raw_paths", c)
		}
	}
	if !c.EncodedSlashes && strings.Contains(own, "%2f") {
		return unclearPart("%2f", "encoded_slashes", c)
	}
	return nil
}

func unclearPart(part, setting string, c *routes.Compiled) error {
	err := status.New(status.Malformed, "unclear_path", "the path contains %s, which servers read in different ways", part)
	switch {
	case c.ToModule:
		return err
	case c.Implicit:
		return err.With(status.DetailHint, "if the handler expects it, declare module "+c.Service+" with RawPaths: true")
	}
	return err.With(status.DetailHint, "if the service expects it, set "+setting+": true for route "+c.Name)
}

// detour refuses a path that the service may read as one of another route, if that route would not admit the client.
func (h *hygiene) detour(r *http.Request, who contract.Principal) error {
	path, c := routes.RequestPath(r.URL), h.route
	if oneReading(path) {
		return nil
	}
	readings, _ := routes.PathInterpretations(path) // clean has refused a path with too many
	methods := methodsOf(r)
	for _, reading := range readings {
		for _, method := range methods {
			other := h.table().Match(method, r.Host, reading)
			if other == nil || other.Name == c.Name || other.Auth == routes.AuthNone || !c.RawPaths && !sameService(c, other) {
				continue
			}
			if c.Auth == routes.AuthNone || lacking(other, who) != nil {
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
