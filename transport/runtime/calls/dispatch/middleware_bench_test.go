package dispatch_test

import (
	"context"
	"log/slog"
	"testing"

	"github.com/go-kit/kit/endpoint"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/dispatch"
)

// BenchmarkMiddleware prints a call in this process without middleware, and with one that only passes it on.
//
// The middleware adds 4 allocations to a call. docs/performance.md has the time that it adds.
func BenchmarkMiddleware(b *testing.B) {
	method := contract.Method[benchGet, benchUser]{Name: "user.get", Callers: []contract.Caller{"gateway"}}
	pass := func(next endpoint.Endpoint) endpoint.Endpoint {
		return func(ctx context.Context, request any) (any, error) { return next(ctx, request) }
	}
	for n, name := range []string{"none", "one"} {
		b.Run(name, func(b *testing.B) {
			d, err := dispatch.New(dispatch.Params{Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry()})
			require.NoError(b, err)
			handler := rpc.Handle(method, new(benchCore).get).Wrap([]endpoint.Middleware{pass}[:n]...)
			require.NoError(b, d.Register(contract.Contract{Module: "user", Major: 1, Methods: []contract.Described{method}}, handler))
			d.Serve("user")
			call, ctx := rpc.Bind(d.For("gateway"), method), benchContext(b)
			b.ReportAllocs()
			for b.Loop() {
				benchSink, _ = call(ctx, benchGet{ID: "u1"})
			}
		})
	}
}
