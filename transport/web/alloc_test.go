package web_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace/noop"

	"holon/modules/modulestest/testenv"
	"holon/transport/web"
)

// TestRecordingCostsOneAllocation also checks that disabled tracing costs none.
func TestRecordingCostsOneAllocation(t *testing.T) {
	testenv.SkipIfRace(t) // the race detector makes pools drop items at random
	measure := func(options ...func(*web.Params)) float64 {
		e := benchAPI(t, options...)
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "/books", nil)
		require.NoError(t, err)
		r.RequestURI = "/books"
		r.Header.Set("Authorization", "Bearer x")
		w := discardWriter{make(http.Header)}
		return testing.AllocsPerRun(1000, func() {
			clear(w.header)
			e.ServeHTTP(w, r)
		})
	}
	plain := measure()
	require.LessOrEqual(t, measure(func(p *web.Params) { p.Recorder = web.NewRecorder(time.Hour) }), plain+1)
	require.LessOrEqual(t, measure(func(p *web.Params) { p.Tracer = noop.NewTracerProvider() }), plain)
}

func TestBindCostsFewAllocations(t *testing.T) {
	testenv.SkipIfRace(t) // the race detector makes pools drop items at random
	type request struct {
		Shelf string `json:"shelf" path:"shelf"`
	}
	count := func(context.Context, request) (int, error) { return 1, nil }
	e := newTestAPI(t, func(a *web.API) {
		web.Bind(a, public("GET", "/bound/{shelf}"), count)
		web.Add(a, public("GET", "/params/{shelf}"), web.FromParams(count))
	})
	measure := func(target string) float64 {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, target, nil)
		answer := httptest.NewRecorder()
		e.ServeHTTP(answer, r)
		require.Equal(t, http.StatusOK, answer.Code)
		w := discardWriter{make(http.Header)}
		return testing.AllocsPerRun(1000, func() {
			clear(w.header)
			e.ServeHTTP(w, r)
		})
	}
	bound := measure("/bound/top")
	fromParams := measure("/params/top")
	require.LessOrEqual(t, bound, fromParams+3)
}
