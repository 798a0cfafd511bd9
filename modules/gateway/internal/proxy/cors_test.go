package proxy_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/internal/routes"
	"holon/transport/contract"
	"holon/transport/status"
)

const page = "https://shop.example"

// preflight sends a CORS preflight request as a browser does.
func (f *front) preflight(path, method string, more ...string) response {
	f.t.Helper()
	return f.request("OPTIONS", path, "", append([]string{"Origin", page, "Access-Control-Request-Method", method}, more...)...)
}

// TestErrorsHaveCORSHeaders includes the errors that the gateway generates, before and after it contacts the service.
func TestErrorsHaveCORSHeaders(t *testing.T) {
	t.Parallel()
	gone := refusingUpstream(t)
	let := func(r *routes.Route) { r.CORS.Origins = []string{page} }
	f := newFront(t, with(to("gone", "/gone", gone), let), with(with(to("closed", "/closed", gone), let), func(r *routes.Route) { r.Auth = routes.AuthAny }))
	for path, want := range map[string]int{"/gone": 503, "/closed": 401, "/closed?" + strings.Repeat("x", 1<<14): 414} {
		if a := f.request("GET", path, "", "Origin", page); a.code != want || a.header.Get("Access-Control-Allow-Origin") != page {
			t.Errorf("%.20s: %d %v", path, a.code, a.header)
		}
	}
	if may := f.preflight("/gone", "POST").header.Get("Access-Control-Allow-Headers"); !strings.Contains(may, "Authorization, Content-Type") {
		t.Errorf("without a word on headers a page may send %q", may)
	}
}

// TestPreflightMatchesRequestedMethod uses two routes with the same path, each with its own CORS policy.
func TestPreflightMatchesRequestedMethod(t *testing.T) {
	t.Parallel()
	u := newUpstream(t, echo)
	one := func(name, method string, origins ...string) routes.Route {
		return with(to(name, "/shop", u), func(r *routes.Route) { r.Methods, r.CORS.Origins = []string{method}, origins })
	}
	f := newFront(t, one("read", "GET", "*"), one("write", "POST", page), one("drop", "DELETE"))
	for method, want := range map[string]string{"GET": "*", "POST": page, "DELETE": "", "PUT": ""} {
		a := f.preflight("/shop", method)
		if got := a.header.Get("Access-Control-Allow-Origin"); got != want {
			t.Errorf("%s: %q, not %q", method, got, want)
		}
		if want != "" && a.header.Get("Access-Control-Allow-Methods") != method {
			t.Errorf("%s: %v", method, a.header)
		}
	}
	if u.count() != 0 {
		t.Error("a service was asked that takes no OPTIONS")
	}
}

// countingAdmission records the admitted principals.
type countingAdmission struct {
	admitAll
	who  []contract.Principal
	full bool
}

func (c *countingAdmission) AdmitProxied(_ http.Header, _ *http.Request, _ *routes.CompiledRoute, principal contract.Principal) error {
	c.who = append(c.who, principal)
	if c.full {
		return status.New(status.Exhausted, "rate_limited", "too often")
	}
	return nil
}

// TestPreflightGoesToTheService uses a service that handles CORS itself. Only preflight requests pass without a token, and only CORS
// headers come back.
func TestPreflightGoesToTheService(t *testing.T) {
	t.Parallel()
	u := newUpstream(t, func(w http.ResponseWriter, _ *http.Request) { // ignores the method
		w.Header().Set("Access-Control-Allow-Origin", page)
		w.Header().Set("Set-Cookie", "secret=1")
		w.Header().Set("X-Secret", "1")
		_, _ = w.Write([]byte("secret"))
	})
	guard := &countingAdmission{}
	f := newFrontWith(t, func(p *proxy.Params) { p.Admission = guard }, with(to("shop", "/shop", u), func(r *routes.Route) {
		r.Auth, r.Roles, r.ForwardToken, r.Upgrade, r.Streams = routes.AuthAny, []string{"admin"}, true, true, true
	}))
	a := f.preflight("/shop", "PUT", "Authorization", "Bearer ada", "Cookie", "a=b", "X-Holon-Subject", "u1")
	if a.code != 200 || a.header.Get("Access-Control-Allow-Origin") != page || a.body != "" || a.header["Set-Cookie"] != nil || a.header["X-Secret"] != nil {
		t.Errorf("%d %v %q", a.code, a.header, a.body)
	}
	got := u.last()
	for _, name := range []string{"Authorization", "Cookie", "X-Holon-Subject"} {
		if got.Header.Get(name) != "" {
			t.Errorf("the service got %s", name)
		}
	}
	if got.Method != http.MethodOptions || got.Header.Get("Access-Control-Request-Method") != "PUT" || !slices.EqualFunc(guard.who, []contract.Principal{{}}, samePrincipal) {
		t.Errorf("%s %v, for %v", got.Method, got.Header, guard.who)
	}
	for what, a := range map[string]response{
		"OPTIONS that asks nothing":     f.request("OPTIONS", "/shop", "", "Origin", page),
		"a question without a page":     f.request("OPTIONS", "/shop", "", "Access-Control-Request-Method", "PUT"),
		"a question that brings a body": f.request("OPTIONS", "/shop", "x", "Origin", page, "Access-Control-Request-Method", "PUT"),
		"another method":                f.request("GET", "/shop", "", "Origin", page, "Access-Control-Request-Method", "PUT"),
		"an upgrade":                    f.preflight("/shop", "GET", "Connection", "Upgrade", "Upgrade", "websocket"),
	} {
		if a.code != 401 {
			t.Errorf("%s: %d", what, a.code)
		}
	}
	guard.full = true
	if a := f.preflight("/shop", "PUT"); a.code != 429 || u.count() != 1 {
		t.Errorf("too many questions: %d, and the service got %d", a.code, u.count())
	}
}

func samePrincipal(a, b contract.Principal) bool { return a.Subject == b.Subject && a.Key == b.Key }
