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
	"holon/modules/user/userfx"
	"holon/transport/adapter"
	"holon/transport/balance"
	"holon/transport/events"
	"holon/transport/internal/calltree"
	"holon/transport/mesh"
	"holon/transport/rpc"
	"holon/transport/trust"
	"holon/transport/web"
)

// BenchmarkMeter reports what measuring adds to the median request over a socket, in percent. "shipped" is the rate of a real node, and "every"
// measures each request, as a node does on a route with under 20 requests a second. "none" shows the noise.
func BenchmarkMeter(b *testing.B) {
	for _, placement := range [][][]string{{{"user", "order", "gateway"}}, {{"user"}, {"order"}, {"gateway"}}} {
		for _, route := range []string{"read", "place"} {
			for _, rate := range []struct {
				name     string
				burst    int
				interval time.Duration
			}{{"none", 0, time.Hour}, {"shipped", calltree.Burst, calltree.Interval}, {"every", 1, 0}} {
				b.Run(map[int]string{1: "together", 3: "split"}[len(placement)]+"/"+route+"/"+rate.name, func(b *testing.B) {
					defer calltree.SetRate(0, time.Hour)()
					compare(b, shop(b, placement)[route], func() func() { return calltree.SetRate(rate.burst, rate.interval) })
				})
			}
		}
	}
}

// compare times requests with and without the meter in turn. It reports medians, so that other work on the machine changes little.
func compare(b *testing.B, request func(), turnOn func() (off func())) {
	timed := func(on bool) time.Duration {
		if on {
			defer turnOn()()
		}
		began := time.Now()
		request()
		return time.Since(began)
	}
	var without, added []time.Duration
	for first := true; b.Loop(); first = !first {
		took := map[bool]time.Duration{first: timed(first), !first: timed(!first)}
		without, added = append(without, took[false]), append(added, took[true]-took[false])
	}
	median := func(d []time.Duration) float64 { return float64(slices.Sorted(slices.Values(d))[len(d)/2]) }
	b.ReportMetric(median(without), "ns/op")
	b.ReportMetric(median(added), "added-ns/op")
	b.ReportMetric(100*median(added)/median(without), "added-%")
}

// shop starts holon's modules, and returns requests that read an order (one call) and place one (two calls).
func shop(b *testing.B, placement [][]string) map[string]func() {
	ln := listen(b)
	server := web.NewServer(startNodes(b, placement), web.DefaultLimits(), slog.New(slog.DiscardHandler))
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
	const (
		account = `"email":"ada@example.com","password":"correct horse battery"`
		order   = `{"currency":"EUR","items":[{"sku":"a","quantity":1,"unit_price":1}]}`
	)
	send(http.MethodPost, "/users", `{"name":"Ada",`+account+`}`)
	require.NoError(b, json.Unmarshal(send(http.MethodPost, "/sessions", `{`+account+`}`), &known))
	require.NoError(b, json.Unmarshal(send(http.MethodPost, "/orders", order), &known))
	return map[string]func(){
		"read":  func() { send(http.MethodGet, "/orders/"+known.ID, "") },
		"place": func() { send(http.MethodPost, "/orders", order) },
	}
}

func listen(b *testing.B) net.Listener {
	ln, err := new(net.ListenConfig).Listen(b.Context(), "tcp", "127.0.0.1:0")
	require.NoError(b, err)
	return ln
}

// startNodes does what modulestest.Start does for a test, and returns the API of the last node.
func startNodes(b *testing.B, placement [][]string) (api *web.API) {
	all, log := []modules.Module{gatewayfx.Module(), userfx.Module(), orderfx.Module()}, slog.New(slog.DiscardHandler)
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
		door, err := trust.NewDoor(trust.Issued(authority, trust.Subject{Node: placed[0], Modules: placed}), false)
		require.NoError(b, err)
		node, err := mesh.New(mesh.Params{
			Name: placed[0], Boot: "boot", Contracts: modules.Contracts(all), Log: log, Metrics: metrics, Cluster: func() string { return "test" },
			Trust: door, Instancer: func(module string) sd.Instancer { return sd.FixedInstancer(where[module]) },
		})
		require.NoError(b, err)
		p := modules.Placement{All: all, Placed: placed, Settings: make(map[string]any), Delivery: events.DefaultSettings()}
		for _, m := range all {
			if m.Settings != nil {
				p.Settings[m.Name] = m.Settings()
			}
		}
		var out struct {
			fx.In

			API      *web.API `optional:"true"`
			Calls    *rpc.Dispatcher
			Handlers *adapter.Adapter
			Host     *modules.Host
		}
		require.NoError(b, p.Wire(log, fx.Populate(&out), fx.Provide(func() prometheus.Registerer { return metrics }),
			fx.Supply(door, node, node.Remote(), modules.Node{Name: placed[0], Boot: "boot", DataDir: dir, Dir: dir})))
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
