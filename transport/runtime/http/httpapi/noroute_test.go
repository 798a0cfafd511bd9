package httpapi_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

func booksAPI(t *testing.T) *testAPI {
	return newTestAPI(t, func(a *web.API) {
		web.Add(a, public("GET", "/books"), ok)
		web.Add(a, public("POST", "/books"), ok)
		web.Add(a, public("PUT", "/books/cover"), ok)
		web.Add(a, public("DELETE", "/books/{id}"), okWith[IDParam])
	})
}

func TestNoRoute(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/", "/nothing", "/books/1/pages", "/books/"} {
		p := booksAPI(t).refused(t, 404, "GET", path, nil)
		require.Equal(t, "no_route", p.Code)
		require.Contains(t, p.Hint, "/docs")
	}
}

// TestFrontIsForBrowsers checks that a request for HTML at / gets the front page. API clients get a problem, as at any other path.
func TestFrontIsForBrowsers(t *testing.T) {
	t.Parallel()
	e := newTestAPI(t, func(a *web.API) { web.Add(a, public("GET", "/books"), ok) }, func(p *httpapi.Params) {
		p.Front = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("welcome")) })
	})
	const browser = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"
	w := e.do(t, "GET", "/", nil, "Accept", browser)
	require.Equal(t, 200, w.Code)
	require.Equal(t, "welcome", w.Body.String())
	require.Equal(t, "Accept", w.Header().Get("Vary"))
	require.Equal(t, "no_route", e.refused(t, 404, "GET", "/nothing", nil, "Accept", browser).Code)
	require.Equal(t, "no_route", e.refused(t, 404, "POST", "/", nil, "Accept", browser).Code)
	for _, accept := range []string{"*/*", "application/json", ""} {
		require.Equal(t, "no_route", e.refused(t, 404, "GET", "/", nil, "Accept", accept).Code)
	}
}

func TestWrongMethodNamesTheRightOnes(t *testing.T) {
	t.Parallel()
	for _, row := range []struct{ method, path, allow string }{
		{"DELETE", "/books", "GET, HEAD, POST"},
		{"OPTIONS", "/books", "GET, HEAD, POST"},
		{"HEAD", "/books/1", "DELETE"},
		{"GET", "/books/1", "DELETE"},
		{"GET", "/books/cover", "DELETE, PUT"},
		{"POST", "/openapi.json", "GET, HEAD"},
		{"POST", "/docs/", "GET, HEAD"},
	} {
		t.Run(row.method+" "+row.path, func(t *testing.T) {
			t.Parallel()
			w := booksAPI(t).do(t, row.method, row.path, nil)
			require.Equal(t, 405, w.Code)
			require.Equal(t, row.allow, w.Header().Get("Allow"))
			if row.method == http.MethodHead {
				require.Zero(t, w.Body.Len(), "HEAD has no body")
				return
			}
			p := problemOf(t, 405, w)
			require.Equal(t, "method_not_allowed", p.Code)
			require.Contains(t, p.Hint, "use ")
		})
	}
}

func TestHeadIsGetWithoutItsBody(t *testing.T) {
	t.Parallel()
	e := booksAPI(t)
	require.Equal(t, 204, e.do(t, "HEAD", "/books", nil).Code)
	require.Equal(t, 1, e.requestCount(t, "GET", "/books", "204"))
	w := e.do(t, "HEAD", "/nothing", nil)
	require.Equal(t, 404, w.Code)
	require.Zero(t, w.Body.Len())
}
