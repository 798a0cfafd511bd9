package dispatch

import (
	"context"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sort"
	"strconv"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"

	"github.com/go-kit/kit/endpoint"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// notServedLocally is the localServingState of a method that this node does not serve.
type notServedLocally struct{}

func (notServedLocally) isServing() bool { return false }

func (notServedLocally) servingChanged() <-chan struct{} { return nil }

// newSimulated returns the guard of a module, and a function that calls the module. percent of the instances have version 2.0.0. The
// function fails replaces the network, and decides whether a call fails.
func newSimulated(t *testing.T, percent int, fails func(canary bool) bool) (_ *balance.Guard, send func()) {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	r, err := NewRemote(RemoteParams{Log: log, Metrics: prometheus.NewRegistry()})
	require.NoError(t, err)
	internal := status.New(status.Internal, "", "it fails")
	m := &remoteModule{guard: balance.NewGuards(log, "shop").Module("shop"), set: balance.NewSet(balance.Params{
		Version: balance.Instance.Node,
		Factory: func(instance string) (endpoint.Endpoint, io.Closer, error) {
			return func(context.Context, any) (any, error) {
				if fails(strings.HasPrefix(instance, "2")) {
					return nil, internal
				}
				return nil, nil
			}, nil, nil
		},
	})}
	instances := []string{"2.0.0~0@a:1;ready"}
	for i := range 100/percent - 1 {
		instances = append(instances, "1.0.0~"+strconv.Itoa(i)+"@a:1;ready")
	}
	m.set.Update(instances)
	return m.guard, func() { _ = r.call(t.Context(), &outgoingCall{module: m, local: notServedLocally{}}) }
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
