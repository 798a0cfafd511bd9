package httpapi_test

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

func withRecorder(p *httpapi.Params) { p.Recorder = httpapi.NewRecorder(0) }

func recordCalls(ctx context.Context, n int) {
	for range n {
		callctx.JournalOf(ctx).AddCall(time.Now(), callctx.Call{Method: "user.get"})
	}
}

func TestRouteMeasuresAtARateAndKeepsTheLatest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		measured := 0
		e := newTestAPI(t, func(a *web.API) {
			web.Add(a, public("GET", "/rare"), ok)
			web.Add(a, public("GET", "/books"), func(ctx context.Context, in *struct {
				Calls int `query:"calls"`
			},
			) (*struct{}, error) {
				if callctx.JournalOf(ctx).Measured() {
					measured++
				}
				recordCalls(ctx, in.Calls)
				return nil, nil
			})
		}, withRecorder)
		e.do(t, "GET", "/books?calls=5", nil)
		for range 99 {
			e.do(t, "GET", "/books?calls=1", nil)
		}
		require.Equal(t, 64, measured)
		<-time.After(time.Second)
		for range 50 {
			e.do(t, "GET", "/books", nil)
		}
		require.Equal(t, 64+20, measured)
		e.do(t, "GET", "/rare", nil)
		e.do(t, "GET", "/nothing", nil)
		<-time.After(time.Hour)
		for range 70 {
			e.do(t, "GET", "/books?calls=many", nil)
		}

		all := e.Samples()
		require.Len(t, all, 2, "a busy route takes nothing from a rare one, and a request without a route leaves nothing")
		r := all[0]
		require.Equal(t, []any{"GET", "/books", "books", uint64(220)}, []any{r.Method, r.Route, r.Module, r.Requests})
		require.Equal(t, []int{64, 16}, []int{len(r.Good), len(r.Failed)}, "failures push out no good request")
		require.Equal(t, []int{1, 0, 5}, []int{r.Good[0].Tree.Count(), r.Good[63].Tree.Count(), r.Largest.Tree.Count()})
		require.Equal(t, []int{http.StatusNoContent, http.StatusUnprocessableEntity}, []int{r.Good[0].Status, r.Failed[0].Status})
	})
}

// TestQuickRouteWithManyCallsMeasuresFew has ten calls, for which 20 ms of a route's time must pay.
func TestQuickRouteWithManyCallsMeasuresFew(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var takes time.Duration
		measured := 0
		e := newTestAPI(t, func(a *web.API) {
			web.Add(a, public("GET", "/books"), func(ctx context.Context, _ *struct{}) (*struct{}, error) {
				if callctx.JournalOf(ctx).Measured() {
					measured++
				}
				recordCalls(ctx, 10)
				<-time.After(takes)
				return nil, nil
			})
		}, withRecorder)
		send := func(n int, each, pause time.Duration) int {
			measured, takes = 0, each
			for range n {
				e.do(t, "GET", "/books", nil)
				<-time.After(pause)
			}
			return measured
		}
		const ms = time.Millisecond
		require.Equal(t, 64, send(64+4, 5*ms, 50*ms), "the first are all measured")
		require.Equal(t, 4, send(20, 5*ms, 50*ms), "then one in five")
		require.Equal(t, 5, send(5, 30*ms, 50*ms), "all of a slow route")
		require.Equal(t, 5, send(5, ms, time.Second), "and of one that is seldom used")
	})
}

// TestStreamIsMeasuredUntilItBegins, also if it is silent and behind middleware.
func TestStreamIsMeasuredUntilItBegins(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newTestAPI(t, func(a *web.API) {
			web.AddStream(a, public("GET", "/news"), "text/plain", func(ctx context.Context, _ *struct{}) (func(*web.Stream), error) {
				recordCalls(ctx, 1)
				<-time.After(time.Second)
				return func(*web.Stream) {
					<-time.After(time.Hour)
					recordCalls(ctx, 9)
					require.False(t, callctx.JournalOf(ctx).Measured(), "the stream's calls do not pay for the meter")
				}, nil
			})
		}, withRecorder, func(p *httpapi.Params) {
			p.Middleware = append(p.Middleware, func(next http.Handler) http.Handler { return next })
			p.Surfaces[0].Middleware = p.Middleware
		})
		e.do(t, "GET", "/news", nil)
		r := e.Samples()[0]
		require.Len(t, r.Good, 1)
		require.Empty(t, r.Failed)
		require.Equal(t, []any{time.Second, 1}, []any{r.Good[0].Took, r.Good[0].Tree.Count()})
	})
}
