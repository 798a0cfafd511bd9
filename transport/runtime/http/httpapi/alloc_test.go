package httpapi_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace/noop"

	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/testkit/testenv"
)

// TestRecordingCostsOneAllocation also checks that disabled tracing costs none.
func TestRecordingCostsOneAllocation(t *testing.T) {
	testenv.SkipIfRace(t) // the race detector makes pools drop items at random
	measure := func(options ...func(*httpapi.Params)) float64 {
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
	require.LessOrEqual(t, measure(func(p *httpapi.Params) { p.Recorder = httpapi.NewRecorder(time.Hour) }), plain+1)
	require.LessOrEqual(t, measure(func(p *httpapi.Params) { p.Tracer = noop.NewTracerProvider() }), plain)
}
