package node

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/livemap"
	"holon/cmd/internal/settings"
	"holon/configs/runtime/loader"
	"holon/modules"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
	"holon/transport/rpc"
)

// BenchmarkNodePulse measures how long a node takes to collect its counters, after every module has called every method of every
// module.
func BenchmarkNodePulse(b *testing.B) {
	n := counterWithTraffic(b)
	require.GreaterOrEqual(b, len(n.Collect().Calls), 5)
	b.ReportAllocs()
	for b.Loop() {
		n.Collect()
	}
}

// counterWithTraffic returns the Counter of an unstarted node that has counted calls and HTTP requests.
func counterWithTraffic(tb testing.TB) *livemap.CounterCollector {
	tb.Helper()
	s, err := settings.LoadFrom(testProgram, loader.Sources{File: "none"})
	require.NoError(tb, err)
	n := &livemap.CounterCollector{Node: modules.Node{Name: "a", Boot: "1"}, Uptime: func() time.Duration { return time.Hour }}
	n.Brokers = func() admin.Brokers { return admin.Brokers{} }
	var host *kernel.Host
	err = buildFxGraph(s, modules.Node{Name: "a", Boot: "1", DataDir: tb.TempDir()}, slog.New(slog.DiscardHandler), wiring.Populate(&n.Calls, &host, &n.API, &n.Routes))
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, closeUnopenedStores(host.Stores())) })
	n.Events = host.Events
	for _, caller := range testProgram.ModuleNames() {
		for _, m := range testProgram.Modules {
			if m.Client != nil {
				callAll(tb.Context(), m.Client, n.Calls.For(contract.Caller(caller)))
			}
		}
	}
	for _, path := range []string{"/health", "/openapi.json", "/docs", "/orders", "/users/1", "/registry/services"} {
		n.API.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(tb.Context(), http.MethodGet, path, http.NoBody))
	}
	return n
}

// callAll calls every method of a module's client. All calls fail, because the module has not started.
func callAll(ctx context.Context, client any, l rpc.Link) {
	c := reflect.ValueOf(client).Call([]reflect.Value{reflect.ValueOf(l)})[0].Elem()
	for i := range c.NumMethod() {
		args := []reflect.Value{reflect.ValueOf(ctx)}
		for in := 1; in < c.Method(i).Type().NumIn(); in++ {
			args = append(args, reflect.Zero(c.Method(i).Type().In(in)))
		}
		c.Method(i).Call(args)
	}
}
