package calltree_test

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-kit/kit/sd"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/order/orderfx"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/user/userfx"
	"holon/transport/runtime/calls/calltree"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/peers/mesh"
	"holon/transport/runtime/peers/trust"
)

// off measures no request.
var off = calltree.Rate{Interval: time.Hour}

// BenchmarkMeter reports what measuring adds to a request over a socket. "busy" is a real node under load, and "quiet" one whose route has
// under 20 requests a second. "every" measures each request, as a node does for a route's first 64 and below one a second. "none" shows
// the noise.
//
// Requests with and without measuring take turns. An outlier counts for at most the time of a median request. The noise is up to 1 %.
func BenchmarkMeter(b *testing.B) {
	shipped := calltree.Sampling
	defer func() { calltree.Sampling = shipped }()
	perCall := 2 * shipped.PerCall // the requests without the meter are skipped too
	for _, placement := range []string{"together", "split"} {
		for _, route := range []string{"read", "place", "several", "parallel"} {
			for _, c := range []struct {
				name string
				rate calltree.Rate
			}{
				{"none", off},
				{"busy", calltree.Rate{Burst: shipped.Burst, Interval: shipped.Interval, PerCall: perCall}},
				{"quiet", calltree.Rate{Burst: 1, PerCall: perCall}},
				{"every", calltree.Rate{Burst: 1}},
			} {
				b.Run(placement+"/"+route+"/"+c.name, func(b *testing.B) {
					calltree.Sampling = off
					compare(b, request(b, route, placement == "split"), c.rate)
				})
			}
		}
	}
}

// compare times requests with and without the meter in turn. The median of the differences has the least noise, but only their mean sees
// a minority of measured requests. There a difference counts for at most one median request, so that other work on the machine changes little.
func compare(b *testing.B, request func(), on calltree.Rate) {
	timed := func(rate calltree.Rate) time.Duration {
		calltree.Sampling = rate
		began := time.Now()
		request()
		return time.Since(began)
	}
	for range 100 { // a route's first requests are all measured
		timed(on)
	}
	var with, without []time.Duration
	for b.Loop() {
		if len(with)%2 == 0 {
			with, without = append(with, timed(on)), append(without, timed(off))
		} else {
			without, with = append(without, timed(off)), append(with, timed(on))
		}
	}
	median := func(d []time.Duration) float64 { return float64(slices.Sorted(slices.Values(d))[len(d)/2]) }
	usual, mean := median(without), 0.0
	added := make([]time.Duration, len(with))
	for i := range with {
		added[i] = with[i] - without[i]
		mean += min(max(float64(added[i]), -usual), usual) / float64(len(with))
	}
	b.ReportMetric(usual, "ns/op")
	b.ReportMetric(100*mean/usual, "mean-added-%")
	b.ReportMetric(100*median(added)/usual, "median-added-%")
}

// request starts a program and returns one of its requests. "read" (one call) and "place" (two) are orders of holon's own modules.
// "several" and "parallel" are the worst case: six and seven calls whose handlers do no work.
func request(b *testing.B, route string, split bool) func() {
	all := []modules.Module{userfx.Module(), orderfx.Module(), gatewayfx.Module()}
	trivial := map[string]string{"several": "/cart/loop?n=2", "parallel": "/cart/parallel?n=2"}[route]
	if trivial != "" {
		all = slices.DeleteFunc(program(nil, nil), func(m modules.Module) bool { return m.Name == "site" })
	}
	ln := listen(b)
	server := httpapi.NewServer(startNodes(b, all, split), httpapi.DefaultLimits(), slog.New(slog.DiscardHandler))
	server.Start(ln, func(error) {})
	client := &http.Client{Transport: new(http.Transport)}
	b.Cleanup(func() {
		client.CloseIdleConnections()
		require.NoError(b, server.Shutdown(context.WithoutCancel(b.Context())))
	})
	var known struct {
		ID    string `json:"id"`
		Token string `json:"access_token"`
	}
	send := func(method, path, body string) []byte {
		r, err := http.NewRequestWithContext(b.Context(), method, "http://"+ln.Addr().String()+path, strings.NewReader(body))
		require.NoError(b, err)
		r.Header = http.Header{"Content-Type": {"application/json"}, "Authorization": {"Bearer " + known.Token}}
		resp, err := client.Do(r)
		require.NoError(b, err)
		defer resp.Body.Close()
		got, err := io.ReadAll(resp.Body)
		if err != nil || resp.StatusCode >= http.StatusBadRequest {
			b.Fatalf("%s %s: %s %v", method, path, got, err)
		}
		return got
	}
	if trivial != "" {
		return func() { send(http.MethodGet, trivial, "") }
	}
	const (
		account = `"email":"ada@example.com","password":"correct horse battery"`
		order   = `{"currency":"EUR","items":[{"sku":"a","quantity":1,"unit_price":1}]}`
	)
	send(http.MethodPost, "/users", `{"name":"Ada",`+account+`}`)
	require.NoError(b, json.Unmarshal(send(http.MethodPost, "/sessions", `{`+account+`}`), &known))
	require.NoError(b, json.Unmarshal(send(http.MethodPost, "/orders", order), &known))
	if route == "read" {
		return func() { send(http.MethodGet, "/orders/"+known.ID, "") }
	}
	return func() { send(http.MethodPost, "/orders", order) }
}

func listen(b *testing.B) net.Listener {
	ln, err := new(net.ListenConfig).Listen(b.Context(), "tcp", "127.0.0.1:0")
	require.NoError(b, err)
	return ln
}

// startNodes does what modulestest.Start does for a test, and returns the API of the last node.
func startNodes(b *testing.B, all []modules.Module, split bool) (api *httpapi.API) {
	var names []string
	for _, m := range all {
		names = append(names, m.Name)
	}
	placement, log := [][]string{names}, slog.New(slog.DiscardHandler)
	if split {
		placement = slices.Collect(slices.Chunk(names, 1))
	}
	listeners, where := make(map[string]net.Listener), make(map[string][]string)
	for _, placed := range placement {
		ln := listen(b)
		listeners[placed[0]] = ln
		for _, module := range placed {
			where[module] = []string{balance.Instance{ID: placed[0] + "~boot", Addr: ln.Addr().String()}.String()}
		}
	}
	authority, err := trust.NewAuthority("test")
	require.NoError(b, err)
	for _, placed := range placement {
		metrics, dir := prometheus.NewRegistry(), b.TempDir()
		door, err := trust.NewPeerAuth(trust.Issued(authority, trust.Subject{Node: placed[0], Modules: placed}), false)
		require.NoError(b, err)
		node, err := mesh.New(mesh.Params{
			Name: placed[0], Boot: "boot", Contracts: kernel.Contracts(kernel.OpenAll(all...)), Log: log, Metrics: metrics, Cluster: func() string { return "test" },
			Trust: door, Instancer: func(module string) sd.Instancer { return sd.FixedInstancer(where[module]) },
		})
		require.NoError(b, err)
		p := kernel.Placement{All: kernel.OpenAll(all...), Placed: placed, Settings: make(map[string]any), Delivery: model.DefaultSettings()}
		for _, m := range kernel.OpenAll(all...) {
			if m.Settings != nil {
				p.Settings[m.Name] = m.Settings()
			}
		}
		var out struct {
			fx.In

			API      *httpapi.API `optional:"true"`
			Calls    *dispatch.Dispatcher
			Handlers *adapter.Adapter
			Host     *kernel.Host
		}
		require.NoError(b, p.Wire(log, wiring.Populate(&out), wiring.Export(func() prometheus.Registerer { return metrics }),
			wiring.ExportValues(door, node, node.Remote(), modules.Node{Name: placed[0], Boot: "boot", DataDir: dir, Dir: dir})))
		require.NoError(b, node.Attach(out.Calls, out.Handlers, 1))
		node.Listen(listeners[placed[0]], func(error) {})
		node.Remote().Start()
		require.NoError(b, out.Host.StartModules(b.Context(), placed...))
		b.Cleanup(func() {
			require.NoError(b, out.Host.StopModules(context.WithoutCancel(b.Context()), placed...))
			node.Remote().Stop()
			require.NoError(b, node.Close())
		})
		api = out.API
	}
	return api
}
