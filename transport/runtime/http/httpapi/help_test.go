package httpapi_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

// testAPI is an API with its log and its metrics.
type testAPI struct {
	*httpapi.API
	metrics *prometheus.Registry
	log     *logBuffer
	limits  httpapi.Limits
}

// logBuffer keeps a log.
type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (r *logBuffer) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.buf.Write(p)
}

func (r *logBuffer) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.buf.String()
}

func (r *logBuffer) logger() *slog.Logger { return slog.New(slog.NewTextHandler(r, nil)) }

// authFunc is an Authenticator.
type authFunc func(context.Context, string) (contract.Principal, error)

func (f authFunc) Authenticate(ctx context.Context, token string) (contract.Principal, error) {
	return f(ctx, token)
}

// newTestAPI mounts the routes of a module called books.
func newTestAPI(t testing.TB, routes func(*web.API), options ...func(*httpapi.Params)) *testAPI {
	t.Helper()
	e := &testAPI{metrics: prometheus.NewRegistry(), log: &logBuffer{}}
	p := httpapi.Params{
		Title: "test", Version: "1", Limits: httpapi.DefaultLimits(), Log: e.log.logger(), Metrics: e.metrics,
		Surfaces: []httpapi.Surface{{Module: "books", Routes: routes}},
	}
	for _, o := range options {
		o(&p)
	}
	e.limits = p.Limits
	var err error
	e.API, err = httpapi.New(p)
	require.NoError(t, err)
	return e
}

// do sends a request; headers are names and values in turn.
func (e *testAPI) do(t testing.TB, method, target string, body io.Reader, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), method, target, body)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Add(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	e.ServeHTTP(w, r)
	return w
}

// refused sends a request that must get a problem with the given status, and returns the problem.
func (e *testAPI) refused(t testing.TB, httpStatus int, method, target string, body io.Reader, headers ...string) web.Problem {
	t.Helper()
	return problemOf(t, httpStatus, e.do(t, method, target, body, headers...))
}

func problemOf(t testing.TB, httpStatus int, w *httptest.ResponseRecorder) web.Problem {
	t.Helper()
	require.Equal(t, httpStatus, w.Code, "%s", w.Body)
	require.Equal(t, "application/problem+json", w.Header().Get("Content-Type"))
	var p web.Problem
	d := json.NewDecoder(w.Body)
	d.DisallowUnknownFields()
	require.NoError(t, d.Decode(&p))
	require.Equal(t, httpStatus, p.Status)
	require.Equal(t, "about:blank", p.Type)
	require.NotEmpty(t, p.Title)
	require.NotEmpty(t, p.Detail)
	require.NotEmpty(t, p.Code)
	require.Len(t, p.TraceID, 32)
	return p
}

// textBody is a request body.
func textBody(s string) io.Reader { return strings.NewReader(s) }

// public returns a public route with an ID made from its method and path.
func public(method, path string) web.Route {
	return web.Route{Method: method, Path: path, ID: strings.ToLower(method) + strings.NewReplacer("/", "-", "{", "", "}", "").Replace(path),
		Access: web.Public}
}

func ok(context.Context, *struct{}) (*struct{}, error) { return nil, nil }

// IDParam is the input of a route with the placeholder {id}.
type IDParam struct {
	ID string `path:"id"`
}

func okWith[In any](context.Context, *In) (*struct{}, error) { return nil, nil }

// addOK adds a route that does nothing. Its path may have the placeholders {id} and {what}.
func addOK(a *web.API, r web.Route) {
	type what struct {
		What string `path:"what"`
	}
	type both struct {
		IDParam
		What string `path:"what"`
	}
	switch hasID, hasWhat := strings.Contains(r.Path, "{id"), strings.Contains(r.Path, "{what"); {
	case hasID && hasWhat:
		web.Add(a, r, okWith[both])
	case hasID:
		web.Add(a, r, okWith[IDParam])
	case hasWhat:
		web.Add(a, r, okWith[what])
	default:
		web.Add(a, r, ok)
	}
}

// fails is a route's function that only fails.
func fails(err error) func(context.Context, *struct{}) (*struct{}, error) {
	return func(context.Context, *struct{}) (*struct{}, error) { return nil, err }
}

var _ http.Handler = (*testAPI)(nil)
