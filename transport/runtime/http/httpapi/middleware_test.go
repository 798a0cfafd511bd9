package httpapi_test

import (
	"context"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/status"
	"holon/transport/web"
)

// middlewareAPI has routes inside one middleware, which accept the token "ada".
func middlewareAPI(t *testing.T, recorder *httpapi.Recorder, middleware func(http.Handler) http.Handler) *testAPI {
	t.Helper()
	type input struct {
		ID string `path:"id"`
	}
	return newTestAPI(t, func(a *web.API) {
		web.Add(a, web.Route{Method: http.MethodPost, Path: "/books/{id}", ID: "read", Timeout: time.Minute},
			func(ctx context.Context, in *input) (*struct{ Body string }, error) {
				if in.ID == "slow" {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return &struct{ Body string }{in.ID + " for " + contract.PrincipalOf(ctx).Subject}, nil
			})
		web.AddStream(a, web.Route{Method: http.MethodGet, Path: "/news", ID: "news", Access: web.Public}, "text/plain",
			func(context.Context, *struct{}) (func(*web.Stream), error) {
				return func(s *web.Stream) {
					_, _ = io.WriteString(s, "first")
					_ = s.Wait(nil, time.Hour)
				}, nil
			})
	}, func(p *httpapi.Params) {
		p.Surfaces[0].Middleware, p.Recorder = []func(http.Handler) http.Handler{middleware}, recorder
		p.Auth = authFunc(func(_ context.Context, token string) (contract.Principal, error) {
			if token != "ada" {
				return contract.Principal{}, status.New(status.Unauthenticated, "", "unknown")
			}
			return contract.Principal{Subject: token}, nil
		})
	})
}

func TestMiddlewareRunsAfterAuthentication(t *testing.T) {
	t.Parallel()
	var built int
	var seen []string
	e := middlewareAPI(t, nil, func(next http.Handler) http.Handler {
		built++
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			seen = append(seen, r.Pattern+" "+r.PathValue("id")+" "+contract.PrincipalOf(r.Context()).Subject)
			next.ServeHTTP(w, r)
		})
	})
	e.refused(t, http.StatusUnauthorized, http.MethodPost, "/books/1", nil, "Authorization", "Bearer eve")
	require.Equal(t, http.StatusOK, e.do(t, http.MethodPost, "/books/1", nil, "Authorization", "Bearer ada").Code)
	require.Equal(t, []string{"POST /books/{id} 1 ada"}, seen)
	require.Equal(t, 1, built, "once for all routes of the surface")
}

func TestMiddlewareThatMakesANewRequest(t *testing.T) {
	t.Parallel()
	e := middlewareAPI(t, nil, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			ctx := r.Context()
			if r.PathValue("id") == "lost" {
				ctx = context.Background()
			}
			next.ServeHTTP(w, (&http.Request{Method: r.Method, URL: r.URL, Header: r.Header}).WithContext(ctx))
		})
	})
	require.JSONEq(t, `"1 for ada"`, e.do(t, http.MethodPost, "/books/1", nil, "Authorization", "Bearer ada").Body.String())
	require.Equal(t, http.StatusInternalServerError, e.do(t, http.MethodPost, "/books/lost", nil, "Authorization", "Bearer ada").Code)
	require.Contains(t, e.log.String(), "derive the new context from r.Context()")
}

// TestTimeoutHandler runs the route in another goroutine, which goes on after the response.
func TestTimeoutHandler(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := middlewareAPI(t, httpapi.NewRecorder(time.Hour), func(next http.Handler) http.Handler { return http.TimeoutHandler(next, time.Second, "late") })
		require.JSONEq(t, `"1 for ada"`, e.do(t, http.MethodPost, "/books/1", nil, "Authorization", "Bearer ada").Body.String())
		for _, got := range []interface{ Result() *http.Response }{
			e.do(t, http.MethodPost, "/books/slow", nil, "Authorization", "Bearer ada"),
			e.do(t, http.MethodGet, "/news", nil), // its flush must not send a 200 past the middleware
		} {
			resp := got.Result()
			require.NoError(t, resp.Body.Close())
			require.Equal(t, http.StatusServiceUnavailable, resp.StatusCode)
		}
		synctest.Wait()
		require.NotContains(t, e.log.String(), "panic")
	})
}
