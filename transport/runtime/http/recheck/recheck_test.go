package recheck_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/http/recheck"
	"holon/transport/runtime/tenancy"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// keep passes r through a middleware that calls observe and sets a tenant. It returns what the handler finds.
func keep(r *http.Request, observe func(*http.Request)) (kept *recheck.Request) {
	setTenant := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			observe(r)
			ctx := callctx.WithEncodedValues(r.Context(), "tenant=1")
			next.ServeHTTP(w, r.WithContext(tenancy.Name("tenant").Mark(ctx)))
		})
	}
	handler := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { kept = recheck.Of(r.Context()) })
	chain := recheck.Wrap(handler, []func(http.Handler) http.Handler{setTenant})
	chain.ServeHTTP(httptest.NewRecorder(), chain.Keep(r))
	return kept
}

func TestClientCannotPassForARecheck(t *testing.T) {
	t.Parallel()
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	r.Header.Set("X-Holon-Recheck", "1")
	var seen []bool
	kept := keep(r, func(r *http.Request) { seen = append(seen, recheck.IsCopy(r)) })
	require.NoError(t, kept.Check(kept.Context()))
	require.Equal(t, []bool{false, true}, seen)
}

func TestRecheckLeavesTheRecordOfTheStreamAlone(t *testing.T) {
	t.Parallel()
	ctx, journal := callctx.WithJournal(t.Context(), time.Now())
	kept := keep(httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil), func(r *http.Request) {
		callctx.JournalOf(r.Context()).AddCall(time.Now(), callctx.Call{Method: "org.is_member"})
	})
	require.NoError(t, kept.Check(kept.Context()))
	calls, _ := journal.Calls()
	require.Len(t, calls, 1)
}

// BenchmarkCheck measures one recheck, without the middleware's own work.
func BenchmarkCheck(b *testing.B) {
	kept := keep(httptest.NewRequest(http.MethodGet, "/", nil), func(*http.Request) {})
	b.ReportAllocs()
	for b.Loop() {
		if err := kept.Check(kept.Context()); err != nil {
			b.Fatal(err)
		}
	}
}
