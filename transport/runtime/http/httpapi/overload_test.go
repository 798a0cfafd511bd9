package httpapi_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

// fakeAdmission admits all requests or none, and records their hints.
type fakeAdmission struct {
	open bool
	says []httpapi.AdmissionHints
	left int
}

func (d *fakeAdmission) Busy() bool  { return true }
func (d *fakeAdmission) Leave(int64) { d.left++ }

func (d *fakeAdmission) Come(says httpapi.AdmissionHints, _ <-chan struct{}) (int64, bool) {
	d.says = append(d.says, says)
	return 7, d.open
}

// overloadedAPI is a server with a fakeAdmission, no authenticator, and a route that is exempt from admission.
func overloadedAPI(t *testing.T, d *fakeAdmission) (*testAPI, *client) {
	t.Helper()
	e := newTestAPI(t, func(a *web.API) {
		web.Add(a, web.Route{Method: "POST", Path: "/books", ID: "add"}, func(context.Context, *titleIn) (*bookOut, error) { return &bookOut{}, nil })
		health := public("GET", "/health")
		health.Alone = true
		web.Add(a, health, func(context.Context, *struct{}) (*bookOut, error) { return &bookOut{}, nil })
	}, func(p *httpapi.Params) {
		p.Admission = d
		p.Auth = authFunc(func(context.Context, string) (contract.Principal, error) {
			return contract.Principal{Subject: "ada"}, nil
		})
	})
	s, p := serve(t, e, e.limits)
	c := p.dial(t)
	t.Cleanup(func() {
		require.NoError(t, c.Close())
		require.NoError(t, s.Shutdown(context.WithoutCancel(t.Context())))
	})
	return e, c
}

const order = "POST /books HTTP/1.1\r\nHost: h\r\nauthorization: Bearer x\r\nIdempotency-Key: 1\r\nContent-Type: application/json\r\nContent-Length: 13\r\n\r\n" +
	`{"title":"x"}`

func TestOverloadedNodeRefuses(t *testing.T) {
	t.Parallel()
	d := &fakeAdmission{}
	e, c := overloadedAPI(t, d)
	for range 2 { // the connection stays
		c.send(order)
		r, body := c.receive()
		require.Equal(t, http.StatusServiceUnavailable, r.StatusCode)
		require.Equal(t, "1", r.Header.Get("Retry-After"))
		require.Equal(t, "application/problem+json", r.Header.Get("Content-Type"))
		require.JSONEq(t, `{"type":"about:blank","title":"Service Unavailable","status":503,"code":"crowded",
			"detail":"this node is overloaded",
			"hint":"repeat the request after the time in Retry-After; it had no effect. The limit is the node's CPU capacity; set gateway.shed to services to lift it"}`, body)
	}
	require.Equal(t, 2, e.refusalCount(t, "overload"))
	require.Contains(t, e.log.String(), "refuses some requests")

	c.send("GET /health HTTP/1.1\r\nHost: h\r\n\r\n")
	r, _ := c.receive()
	require.Equal(t, http.StatusOK, r.StatusCode, "what tells of a node answers just then")
	require.Equal(t, []httpapi.AdmissionHints{{Known: true, Keyed: true}, {Known: true, Keyed: true}}, d.says)
	require.Zero(t, d.left)
}

func TestAdmittedRequestLeaves(t *testing.T) {
	t.Parallel()
	d := &fakeAdmission{open: true}
	_, c := overloadedAPI(t, d)
	c.send(order)
	r, body := c.receive()
	require.Equal(t, http.StatusOK, r.StatusCode, body)
	c.send("GET /health HTTP/1.1\r\nHost: h\r\n\r\n")
	c.receive()
	require.Equal(t, 1, d.left)
}

func TestVitalProxyRoutesAreNotShed(t *testing.T) {
	t.Parallel()
	d := &fakeAdmission{}
	e, c := overloadedAPI(t, d)
	e.SetProxyRouter(vitalRouter{})
	for path, want := range map[string]int{"/pay": http.StatusNoContent, "/look": http.StatusServiceUnavailable} {
		c.send("GET " + path + " HTTP/1.1\r\nHost: h\r\n\r\n")
		r, _ := c.receive()
		require.Equal(t, want, r.StatusCode, path)
	}
}

func TestEmbeddedAsSentIsNotShed(t *testing.T) {
	t.Parallel()
	for isExempt, want := range map[bool]int{true: http.StatusNoContent, false: http.StatusServiceUnavailable} {
		e := newTestAPI(t, func(*web.API) {}, func(p *httpapi.Params) { p.Admission, p.ExemptEmbeddedAsSent = &fakeAdmission{}, isExempt })
		e.SetProxyRouter(vitalRouter{})
		s, port := serve(t, e, e.limits)
		embeddedStatus := func(path string) int {
			w := httptest.NewRecorder()
			s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
			return w.Code
		}
		require.Equal(t, want, embeddedStatus("/app"))
		require.Equal(t, http.StatusServiceUnavailable, embeddedStatus("/other"))

		c := port.dial(t)
		c.send("GET /app HTTP/1.1\r\nHost: h\r\n\r\n")
		r, _ := c.receive()
		require.Equal(t, http.StatusServiceUnavailable, r.StatusCode, "the gateway's own port keeps its protection")
		require.NoError(t, c.Close())
		require.NoError(t, s.Shutdown(t.Context()))
	}
}

// vitalRouter is a ProxyRouter whose route for payments is Vital, and whose route /app has AsSent.
type vitalRouter struct{}

func (vitalRouter) Find(r *http.Request) *httpapi.ProxyRoute {
	return &httpapi.ProxyRoute{Name: "out", Vital: strings.HasPrefix(r.URL.Path, "/pay"), AsSent: r.URL.Path == "/app", Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusNoContent)
	})}
}

// TestEveryRequestIsAdmitted checks that each request passes admission on its own, even if it is pipelined or the last on its
// connection.
func TestEveryRequestIsAdmitted(t *testing.T) {
	t.Parallel()
	d := &fakeAdmission{open: true}
	_, c := overloadedAPI(t, d)
	c.send(order + "GET /none HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n")
	c.receive()
	c.receive()
	c.requireClosed()
	require.Equal(t, []httpapi.AdmissionHints{{Known: true, Keyed: true}, {}}, d.says)
	require.Equal(t, 2, d.left)
}
