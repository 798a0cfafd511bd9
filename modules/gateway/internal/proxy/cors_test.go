package proxy_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/routes"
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

// TestOnlyAPublicServiceAnswersItsPreflights uses a service that handles CORS itself.
func TestOnlyAPublicServiceAnswersItsPreflights(t *testing.T) {
	t.Parallel()
	u := newUpstream(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Access-Control-Allow-Origin", page) })
	f := newFront(t, to("open", "/open", u), with(to("closed", "/closed", u), func(r *routes.Route) { r.Auth = routes.AuthAny }))

	refusal := f.preflight("/closed", "PUT")
	require.Equal(t, http.StatusForbidden, refusal.code)
	require.Contains(t, refusal.body, "the route's cors.origins in gateway.routes")
	require.Empty(t, refusal.header.Get("Access-Control-Allow-Origin"))

	require.Equal(t, page, f.preflight("/open", "PUT").header.Get("Access-Control-Allow-Origin"))
}
