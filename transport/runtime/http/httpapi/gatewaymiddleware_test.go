package httpapi_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/http/httpapi"
	"holon/transport/status"
	"holon/transport/web"
)

// opaque is a writer without Unwrap, as many middlewares have.
type opaque struct{ http.ResponseWriter }

func TestMiddlewareAroundEverything(t *testing.T) {
	t.Parallel()
	recorder := httpapi.NewRecorder(time.Hour)
	mark := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("X-Seen", "yes")
			switch r.URL.Path {
			case "/closed":
				web.WriteProblem(w, r, status.New(status.Unavailable, "maintenance", "back soon"))
			case "/panic":
				panic("in the middleware")
			default:
				next.ServeHTTP(opaque{w}, r)
			}
		})
	}
	strip := func(next http.Handler) http.Handler { return http.StripPrefix("/v1", next) }
	e := newTestAPI(t, func(a *web.API) { web.Add(a, web.Route{Method: "GET", Path: "/me", ID: "me"}, echoCaller) }, withPeople, asFaults,
		func(p *httpapi.Params) { p.Recorder, p.Middleware = recorder, append(p.Middleware, mark, strip) })
	for _, c := range []struct {
		path, token string
		status      int
		says        string
	}{
		{"/v1/me", "ada", 200, "ada:"}, {"/v1/me", "old", 401, `["token_expired"]`}, {"/v1/none", "", 404, `["no_route"]`},
		{"/v1/openapi.json", "", 200, "openapi"}, {"/closed", "", 503, `["maintenance"]`}, {"/panic", "", 500, `["internal"]`},
	} {
		w := e.do(t, "GET", c.path, nil, "Authorization", "Bearer "+c.token)
		require.Equal(t, []any{c.status, "yes"}, []any{w.Code, w.Header().Get("X-Seen")}, c.path)
		require.Contains(t, w.Body.String(), c.says)
	}
	refused := recorder.List(httpapi.Filter{Kind: httpapi.Refused})
	require.Len(t, refused, 1)
	require.Equal(t, []string{"/me", "/v1/me", "token_expired"}, []string{refused[0].Route, refused[0].Path, refused[0].Code})
}
