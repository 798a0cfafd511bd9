package replies

import (
	"context"
	"log/slog"
	"strconv"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/dispatch"
)

// BenchmarkKeyedCall makes local calls with new keys, which store their replies on SQLite.
func BenchmarkKeyedCall(b *testing.B) {
	type line struct {
		SKU          string
		Count, Cents int
	}
	type sale struct {
		Customer, Currency, Note string
		Lines                    []line
		Once                     contract.Once
	}
	f := newFixture(b)
	method := contract.Method[sale, int]{Name: "till.sell", Callers: []contract.Caller{contract.Gateway}}
	handler := rpc.Handle(method, func(ctx context.Context, s sale) (int, error) {
		reply, _, err := Do(ctx, f.Store, method.Name, s.Once, func(context.Context) (int, error) { return 7, nil })
		return reply, err
	})
	d, err := dispatch.New(dispatch.Params{Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry()})
	require.NoError(b, err)
	require.NoError(b, d.Register(contract.Contract{Module: "till", Major: 1, Methods: []contract.Described{method}}, handler))
	d.Serve("till")
	sell := rpc.Bind(d.For(contract.Gateway), method)
	s := sale{Customer: "ada", Currency: "EUR", Lines: []line{{"pen", 2, 150}, {"ink", 1, 700}}}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		s.Once.Key = strconv.Itoa(i)
		_, err := sell(b.Context(), s)
		require.NoError(b, err)
	}
	var size float64
	require.NoError(b, f.db.QueryRowContext(b.Context(), `SELECT max(length(answer)) FROM stored_replies`).Scan(&size))
	b.ReportMetric(size, "B/answer")
}
