package dispatch_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/status"
)

func TestCallsAreTimedByCaller(t *testing.T) {
	t.Parallel()
	eachLocal(t, func(t *testing.T, n *node) {
		call := n.serveGreet(t, func(_ context.Context, r greetRequest) (greetReply, error) {
			if r.Name == "" {
				return greetReply{}, status.New(status.Invalid, "", "no name")
			}
			return greetReply{}, nil
		})
		order := rpc.Bind(n.For("order"), greet)
		for range 3 {
			_, err := call(t.Context(), greetRequest{Name: "ada"})
			require.NoError(t, err)
		}
		_, err := order(t.Context(), greetRequest{})
		require.Error(t, err)
		timed := func(caller string) int {
			return n.metricValue(t, "holon_call_duration_seconds", map[string]string{
				"caller": caller, "method": "hello.greet", "place": "local"})
		}
		require.Equal(t, 3, timed("gateway"))
		require.Equal(t, 1, timed("order"), "a failed call took time too")
		require.Zero(t, n.failures(t, "invalid"))
		require.Equal(t, 1, n.metricValue(t, "holon_call_failures_total", map[string]string{
			"caller": "order", "method": "hello.greet", "place": "local", "code": "invalid"}))
	})
}

func TestDurationIsInSeconds(t *testing.T) {
	t.Parallel()
	for name, strict := range map[string]bool{"in-process": false, "strict": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t, strict)
				call := n.serveGreet(t, func(context.Context, greetRequest) (greetReply, error) {
					<-time.After(1500 * time.Millisecond)
					return greetReply{}, nil
				})
				_, err := call(t.Context(), greetRequest{})
				require.NoError(t, err)
				families, err := n.metrics.Gather()
				require.NoError(t, err)
				require.Equal(t, "holon_call_duration_seconds", families[0].GetName())
				require.InDelta(t, 1.5, families[0].GetMetric()[0].GetHistogram().GetSampleSum(), 1e-6)
			})
		})
	}
}

// TestNoSeriesBeforeTheFirstCall checks that only the calls and codes that have occurred are exported.
func TestNoSeriesBeforeTheFirstCall(t *testing.T) {
	t.Parallel()
	n := newNode(t, false)
	rpc.Bind(n.For(contract.Gateway), greet)
	families, err := n.metrics.Gather()
	require.NoError(t, err)
	for _, f := range families {
		require.NotContains(t, []string{"holon_call_duration_seconds", "holon_call_failures_total"}, f.GetName())
	}
}

func TestOneDispatcherPerRegistry(t *testing.T) {
	t.Parallel()
	r := prometheus.NewRegistry()
	p := dispatch.Params{Log: slog.New(slog.DiscardHandler), Metrics: r}
	_, err := dispatch.New(p)
	require.NoError(t, err)
	_, err = dispatch.New(p)
	require.ErrorContains(t, err, "register call metrics")
}
