package proxy

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"sort"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/routes"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/testkit/testenv"
)

// failing stands in for the network: it says whether a request to a version fails.
type failing func(canary bool) bool

func (f failing) RoundTrip(r *http.Request) (*http.Response, error) {
	resp := &http.Response{StatusCode: http.StatusOK, Body: http.NoBody, Request: r}
	if f(r.URL.Port() == "3") {
		resp.StatusCode = http.StatusInternalServerError
	}
	return resp, nil
}

// newSimulated returns the guard of a route with two instances of 1.0.0 and one of 2.0.0, and a function that sends a GET through its
// service, with retries and ejection. Nothing is dialled.
func newSimulated(t *testing.T, percent int, fails failing) (_ *balance.Guard, send func()) {
	t.Helper()
	transport := new(http.Transport)
	transport.RegisterProtocol("http", fails)
	s := newService("shop", newConnPool(nil, func(time.Duration) *http.Transport { return transport }), slog.New(slog.DiscardHandler))
	s.keepAlive.setRouteTimeout(0)
	guard := balance.NewGuards(slog.New(slog.DiscardHandler)).Routes([]string{"shop"})["shop"]
	s.setCanaryGuard(guard)
	c := &routes.CompiledRoute{Route: routes.Route{
		Upstreams: []routes.Upstream{{URL: "http://127.0.0.1:1", Version: "1.0.0"}, {URL: "http://127.0.0.1:2", Version: "1.0.0"}, {URL: "http://127.0.0.1:3", Version: "2.0.0"}},
		Weights:   []routes.Weight{{Version: "1.0.0", Weight: 100 - percent}, {Version: "2.0.0", Weight: percent}},
	}}
	s.updateInstances(c, c.StaticTargets())
	ctx := context.WithValue(t.Context(), requestStateKey{}, &requestState{idleTimer: new(idleTimer)})
	req := httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil)
	return guard, func() {
		s.budget.Earn()
		resp, err := (&upstreamRequest{service: s, repeatable: true, clientCtx: ctx}).RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
	}
}

// seededRun sends requests, of which percent go to version 2.0.0, until a version is pulled or 2.0.0 has had limit of them. Each fails
// by the chance that rate gives for its number. It returns how many 2.0.0 has had, and whether it or the other was pulled.
// The seed fixes the faults and the choices of version and instance, and the clock stands still, so each run is the same every time.
func seededRun(t *testing.T, seed, percent, limit int, rate func(n int, canary bool) float64) (requests int, pulled, otherPulled bool) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		cryptotest.SetGlobalRandom(t, uint64(seed))
		faults := rand.New(rand.NewPCG(uint64(seed), uint64(percent)))
		n := 0
		guard, send := newSimulated(t, percent, func(canary bool) bool {
			if canary {
				requests++
			}
			return faults.Float64() < rate(n, canary)
		})
		for ; requests < limit && !pulled && !otherPulled; n++ {
			send()
			pulled, otherPulled = guard.Pulled("2.0.0"), guard.Pulled("1.0.0")
		}
	})
	return requests, pulled, otherPulled
}

// TestGuardOverSeededRuns makes 100 runs each of a bad version, an equal one, and a fault that hits both in bursts. With -v it prints the
// figures in docs/reference/canary.md, all of which make prove measures.
func TestGuardOverSeededRuns(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	bases := map[int][]float64{50: {0.01}} // failure rates of both versions, by the weight of 2.0.0
	if testenv.Proving() {
		bases = map[int][]float64{1: {0.01}, 10: {0, 0.01, 0.1}, 50: {0, 0.01, 0.1}}
	}
	for percent, rates := range bases {
		for _, base := range rates {
			// untilPull returns the sorted requests of 100 runs; 101 stands for a run without a pull in time.
			untilPull := func(worse float64) (all []int) {
				for seed := range 100 {
					requests, pulled, otherPulled := seededRun(t, seed, percent, 100, func(_ int, canary bool) float64 {
						if canary {
							return base + worse
						}
						return base
					})
					require.False(t, otherPulled)
					if !pulled {
						requests++
					}
					all = append(all, requests)
				}
				slices.Sort(all)
				return all
			}
			broken := untilPull(1)
			require.LessOrEqual(t, broken[99], 100)
			for seed := range 100 {
				for name, rate := range map[string]func(int, bool) float64{
					"equal":  func(int, bool) float64 { return base },
					"bursts": func(n int, _ bool) float64 { return max(base, float64((n+seed)/(5+7*seed)%2)) },
				} {
					_, pulled, otherPulled := seededRun(t, seed, percent, 100, rate)
					require.False(t, pulled || otherPulled, "%s, %d%%, base %v, seed %d", name, percent, base, seed)
				}
			}
			half := untilPull(0.5)
			require.LessOrEqual(t, half[50], 100)
			t.Logf("weight %d%%, base %.0f%%: all fail: median %d, worst %d; 50 points more: median %d, worst %d", percent, 100*base, broken[50], broken[99], half[50], half[99])
			if testenv.Proving() {
				smallest := 10 + 5*sort.Search(7+percent/10, func(i int) bool { return untilPull(0.1 + 0.05*float64(i))[94] <= 100 })
				t.Logf("weight %d%%, base %.0f%%: %d points more are caught within 100 requests in 95 runs", percent, 100*base, smallest)
			}
		}
	}
}
