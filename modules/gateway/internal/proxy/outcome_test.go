package proxy_test

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/internal/routes"
	"holon/modules/gateway/runtime/gatewaystatus"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/testkit/testenv"
)

// deadUpstream returns an upstream that refuses connections. It has the port of an open client connection, because the system could
// give a closed listener's port to another test.
func deadUpstream(t *testing.T) *upstream {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	conn, err := net.Dial("tcp", ln.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = conn.Close(), ln.Close() })
	return &upstream{Server: &httptest.Server{URL: "http://" + conn.LocalAddr().String()}}
}

func fails(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) }

func breaks(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

// TestUnavailableMeansNothingDone checks that a request which an instance has received never gets 503, even if another instance was
// tried afterwards.
func TestUnavailableMeansNothingDone(t *testing.T) {
	t.Parallel()
	for _, h := range []http.HandlerFunc{fails, breaks} {
		u := newUpstream(t, h)
		f := newFront(t, to("s", "/s", deadUpstream(t), u))
		for range 6 {
			before := u.count()
			got := f.request("POST", "/s", "x", "Idempotency-Key", "k")
			require.Equal(t, before+1, u.count())
			require.Contains(t, []int{500, 502}, got.code)
		}
	}
}

// TestRetriesAreCounted checks that only a request that was really sent again counts as a retry.
func TestRetriesAreCounted(t *testing.T) {
	t.Parallel()
	f := newFront(t, to("broke", "/broke", newUpstream(t, breaks)), to("five", "/five", newUpstream(t, fails)))
	f.request("GET", "/broke", "")
	f.request("GET", "/five", "")
	for _, s := range f.router.Services() {
		require.Zero(t, s.Retried, s.Route)
	}
}

// TestEjectionLimitSpansVersions holds that the only instance of a version is ejected where another version serves too.
func TestEjectionLimitSpansVersions(t *testing.T) {
	t.Parallel()
	bad, good := newUpstream(t, fails), newUpstream(t, echo)
	f := newFront(t, with(to("s", "/s"), func(r *routes.Route) {
		r.Upstreams = []routes.Upstream{{URL: bad.URL, Version: "1.0.0"}, {URL: good.URL, Version: "2.0.0"}}
	}))
	failed := 0
	for i := 0; failed < 5 && i < 60; i++ {
		if f.request("POST", "/s", "x").code == 500 {
			failed++
		}
	}
	require.Equal(t, 5, failed)
	require.NotEqual(t, gatewaystatus.Closed, f.router.Services()[0].Instances[0].Breaker, "open, or half-open a second later")
}

// TestTLSFailureFailsOver checks that a request goes to another instance if the first has an invalid certificate.
func TestTLSFailureFailsOver(t *testing.T) {
	t.Parallel()
	secure := httptest.NewUnstartedServer(http.HandlerFunc(echo))
	secure.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0)
	secure.StartTLS()
	t.Cleanup(secure.Close)
	f := newFront(t, to("s", "/s", &upstream{Server: secure}, newUpstream(t, echo)), to("only", "/only", &upstream{Server: secure}))
	for range 6 {
		require.Equal(t, 200, f.request("POST", "/s", "x").code)
	}
	got := f.request("GET", "/only", "")
	require.Equal(t, 503, got.code)
	require.Contains(t, got.body, "its certificate is from an unknown authority (ca_file)")
}

// TestHandshakeThatTimesOut holds that a request goes to another instance when one accepts connections and then hangs.
func TestHandshakeThatTimesOut(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer silent.Close()
	f := newFront(t, with(to("s", "/s", newUpstream(t, echo)), func(r *routes.Route) {
		r.Upstreams = append(r.Upstreams, routes.Upstream{URL: "https://" + silent.Addr().String()})
	}))
	failed := func() bool {
		return slices.ContainsFunc(f.router.Services()[0].Instances, func(i gatewaystatus.Instance) bool { return i.Failures > 0 })
	}
	for i := 0; i < 100 && !failed(); i++ {
		require.Equal(t, 200, f.request("POST", "/s", "x").code)
	}
	require.True(t, failed(), "the silent instance was never chosen")
}

// TestUnrequestedUpgrade checks that a request does not stay in flight if the upstream switches protocols without being requested to.
func TestUnrequestedUpgrade(t *testing.T) {
	t.Parallel()
	u := newUpstream(t, func(w http.ResponseWriter, _ *http.Request) {
		c, _, err := http.NewResponseController(w).Hijack()
		if err == nil {
			_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n")
			_, _ = io.Copy(io.Discard, c)
		}
	})
	f := newFront(t, to("s", "/s", u))
	for range 3 {
		require.Equal(t, 502, f.request("GET", "/s", "").code)
	}
	require.Zero(t, f.router.Services()[0].Instances[0].InFlight)
}

// TestMetricsCountFinalStatus checks that metrics count the final status and not interim ones, and 101 for an upgrade.
func TestMetricsCountFinalStatus(t *testing.T) {
	t.Parallel()
	early := newUpstream(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusEarlyHints)
		w.WriteHeader(http.StatusInternalServerError)
	})
	talk := newUpstream(t, func(w http.ResponseWriter, _ *http.Request) {
		c, _, err := http.NewResponseController(w).Hijack()
		if err == nil {
			_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
			_ = c.Close()
		}
	})
	f := newFront(t, to("early", "/early", early), with(to("talk", "/talk", talk), func(r *routes.Route) { r.Upgrade = true }))
	require.Equal(t, 500, f.request("GET", "/early", "").code)
	require.Equal(t, "HTTP/1.1 101 Switching Protocols", f.raw("GET /talk HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"))
	errors := func(route string) int {
		for _, one := range f.api.Traffic() {
			if one.Route == route && one.Requests == 1 {
				return int(one.Errors)
			}
		}
		return -1
	}
	require.Eventually(t, func() bool { return errors("early") == 1 && errors("talk") == 0 }, httpapi.DefaultLimits().IdleGrace, 1e6)
}

// TestRouteCORSReplacesUpstreamCORS checks that the upstream's CORS headers neither duplicate nor widen those of the route.
func TestRouteCORSReplacesUpstreamCORS(t *testing.T) {
	t.Parallel()
	u := newUpstream(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Access-Control-Allow-Origin", "*")
		w.Header().Set("Access-Control-Allow-Credentials", "true")
	})
	f := newFront(t, with(to("s", "/s", u), func(r *routes.Route) { r.CORS.Origins = []string{"https://a.example"} }))
	got := f.request("GET", "/s", "", "Origin", "https://a.example")
	require.Equal(t, []string{"https://a.example"}, got.header["Access-Control-Allow-Origin"])
	require.Empty(t, got.header["Access-Control-Allow-Credentials"])
	require.Empty(t, f.request("GET", "/s", "", "Origin", "https://evil.example").header["Access-Control-Allow-Origin"])
}

// TestForwardedWithAPort checks that the client's address is found in an X-Forwarded-For entry with a port.
func TestForwardedWithAPort(t *testing.T) {
	t.Parallel()
	trusted := proxy.TrustedProxies{netip.MustParsePrefix("192.0.2.0/24")}
	for text, want := range map[string]string{"203.0.113.5:4711": "203.0.113.5", "[2001:db8::1]:99": "2001:db8::1", "203.0.113.5": "203.0.113.5", "x": "192.0.2.1"} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.RemoteAddr = "192.0.2.1:5"
		r.Header.Set("X-Forwarded-For", text)
		require.Equal(t, want, trusted.ClientAddr(r).String())
	}
}
