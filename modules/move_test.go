package modules_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-kit/kit/endpoint"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/broker"
	"holon/modules/modulestest"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/storage/schedule"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/http/adapter"
	"holon/transport/status"
)

// startSingleNode starts a node without a cluster, and stops it when the test ends.
func startSingleNode(t *testing.T, p kernel.Placement, node ...fx.Option) (h *kernel.Host) {
	t.Helper()
	dir := t.TempDir()
	p.Delivery = model.DefaultSettings()
	p.Delivery.MinFree = 0
	require.NoError(t, p.Wire(slog.New(slog.DiscardHandler), wiring.Populate(&h), wiring.Group(node...),
		wiring.ExportValues(modules.Node{Name: "n1", Boot: "boot", DataDir: dir, Dir: dir}),
		wiring.Export(func() prometheus.Registerer { return prometheus.NewRegistry() })))
	t.Cleanup(func() { require.NoError(t, h.StopModules(context.WithoutCancel(t.Context()), h.Placed()...)) })
	require.NoError(t, h.StartModules(t.Context(), p.Placed...))
	return h
}

func hold(ctx context.Context, h *kernel.Host, module string) error {
	_, err := h.Hold(ctx, module)
	return err
}

// secretHook is a hook whose secret cannot be read while missing is set.
type secretHook struct{ missing *error }

func (secretHook) String() string                             { return "test" }
func (h secretHook) Open(broker.Env) (broker.Verifier, error) { return nil, *h.missing }

func TestPreparedModuleIsHiddenUntilStarted(t *testing.T) {
	t.Parallel()
	type nodeValue struct{ text string }
	var got *nodeValue
	var statuses *kernel.StatusTable
	came, missing := ringTopic("a.came"), errors.New("no secret")
	a := modules.New(contract.Contract{Module: "a", Topics: []contract.AnyTopic{came}}, withNotebook(), modules.Inbound(came),
		wiring.Invoke(func(v *nodeValue, _ trace.TracerProvider) { got = v }))
	h := startSingleNode(t, kernel.Placement{All: kernel.OpenAll(a), Inlets: []broker.Inlet{{Name: "bank", Module: "a", Hook: secretHook{&missing}, Topic: "a.came"}}},
		wiring.Populate(&statuses, new(*nodeValue)), wiring.Export(func() *nodeValue { return &nodeValue{"of the node"} }))
	shows := func(n int) {
		t.Helper()
		require.Equal(t, []int{n, n, n, n, n}, []int{len(h.Placed()), len(h.Stores()), len(statuses.All()), len(h.Inlets()), len(h.Events().Disks())})
		require.Empty(t, h.Check(t.Context()))
	}
	shows(0)
	require.Nil(t, got, "no code of the module runs at the start")
	require.Contains(t, modulestest.Refused(t, h.Prepare(t.Context(), "a"), status.Conflict, "module_not_wired").Message, "no secret")
	missing = nil
	require.NoError(t, h.Prepare(t.Context(), "a"))
	h.Remove("a")
	modulestest.Refused(t, h.StartModules(t.Context(), "a"), status.NotFound, "module_not_here")

	for range 2 {
		require.NoError(t, h.Prepare(t.Context(), "a"))
		require.NoError(t, h.Prepare(t.Context(), "a"))
		require.Equal(t, "of the node", got.text)
		require.NotNil(t, h.Store("a"))
		shows(0)
		require.NoError(t, h.StartModules(t.Context(), "a"))
		modulestest.Refused(t, h.Prepare(t.Context(), "a"), status.Conflict, "module_here")
		h.Remove("a") // it runs
		shows(1)
		require.NoError(t, hold(t.Context(), h, "a"))
		require.NoError(t, h.StartModules(t.Context(), "a"))
		shows(1)
		require.NoError(t, hold(t.Context(), h, "a"))
		h.Remove("a")
		shows(0)
	}
}

func TestImmovableModulesDoNotAffectTheStart(t *testing.T) {
	t.Parallel()
	type unused struct{}
	needy := toy("needy", nil, modules.Needs("nobody"))
	h := startSingleNode(t, kernel.Placement{Placed: []string{"metered"}, Settings: map[string]any{"unset": errors.ErrUnsupported}, All: kernel.OpenAll(
		toy("gateway", nil), needy, toy("unset", nil), toy("panics", nil, wiring.Invoke(func() { panic("no luck") })),
		toy("metered", nil, func(*prometheus.Registry) *cache { return nil }), toy("costly", nil, wiring.Invoke(func(*unused) {})),
	)}, wiring.Export(prometheus.NewRegistry, func() (*unused, error) { return nil, errors.New("not on this machine") }))
	for module, why := range map[string]string{
		"gateway": "part of the node itself", "needy": `has "nobody" in its Needs`, "unset": "its parts are faulty",
		"metered": "it takes *prometheus.Registry",
		"costly":  "only for the modules that it starts with",
	} {
		require.Contains(t, modulestest.Refused(t, h.Prepare(t.Context(), module), status.Conflict, "module_not_movable").Message, why)
	}
	modulestest.Refused(t, hold(t.Context(), h, "metered"), status.Conflict, "module_not_movable")
	modulestest.Refused(t, h.CanMove("other"), status.NotFound, "no_such_module")
	require.Contains(t, modulestest.Refused(t, h.Prepare(t.Context(), "panics"), status.Conflict, "module_not_wired").Message, "no luck")
	require.Equal(t, []string{"metered"}, h.Placed())
	require.Empty(t, h.Check(t.Context()))
}

func TestAddedModuleStopsInOrder(t *testing.T) {
	t.Parallel()
	var stopped []string
	noting := func(name string, needs ...string) modules.Module {
		m := toy(name, nil, wiring.Invoke(func(l fx.Lifecycle) { l.Append(fx.StopHook(func() { stopped = append(stopped, name) })) }))
		return m.With(modules.Needs(needs...), modules.StopTimeout(time.Minute))
	}
	h := startSingleNode(t, kernel.Placement{Placed: []string{"a"}, All: kernel.OpenAll(noting("a", "z"), noting("z"))})
	require.Less(t, h.StopTimeout(), 2*time.Minute)
	require.NoError(t, h.Prepare(t.Context(), "z"))
	require.NoError(t, h.StartModules(t.Context(), "z"))
	require.Greater(t, h.StopTimeout(), 2*time.Minute)
	require.NoError(t, h.Shutdown(t.Context()))
	require.Equal(t, []string{"a", "z"}, stopped)
}

func TestModuleThatFailsOnArrivalCanLeaveAgain(t *testing.T) {
	t.Parallel()
	h := startSingleNode(t, kernel.Placement{All: kernel.OpenAll(toy("a", nil, withNotebook(), wiring.Invoke(func(l fx.Lifecycle) {
		l.Append(fx.StartHook(func() error { return errors.New("no luck") }))
	})))})
	require.NoError(t, h.Prepare(t.Context(), "a"))
	require.ErrorContains(t, h.StartModules(t.Context(), "a"), "no luck")
	require.ErrorContains(t, h.Check(t.Context())["a"], "no luck")
	require.NoError(t, hold(t.Context(), h, "a"))
	h.Remove("a")
	require.Empty(t, h.Check(t.Context()))
}

func TestHoldWaitsBrieflyForRunningCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var calls *dispatch.Dispatcher
		var handlers *adapter.Adapter
		release, slow := make(chan struct{}), method("a", "z")
		a := modules.New(contract.Contract{Module: "a", Major: 1, Methods: []contract.Described{slow}})
		a = a.With(modules.Handler(modules.HTTP{Prefix: "/a/", Handler: func() http.Handler {
			return http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				select {
				case <-release:
				case <-r.Context().Done():
				}
			})
		}}))
		a = a.With(modules.Serve(nil, func(l rpc.Link) []rpc.Handler {
			return []rpc.Handler{rpc.Handle(slow, func(_ context.Context, p ping) (pong, error) {
				switch p.Text {
				case "hang":
					<-release
				case "poll":
					<-l.Withdrawn()
				}
				return pong{}, nil
			})}
		}))
		h := startSingleNode(t, kernel.Placement{All: kernel.OpenAll(a), Placed: []string{"a"}}, wiring.Populate(&calls, &handlers))
		call := func(text string) {
			if _, err := rpc.Bind(calls.For("z"), slow)(t.Context(), ping{text}); err != nil {
				t.Error(err)
			}
		}
		request := func(streams bool) {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil)
			if streams {
				adapter.SetStreaming(r.Header)
			}
			if !handlers.ServeLocal(httptest.NewRecorder(), r, "a") {
				t.Error("the request was refused")
			}
		}
		for want, hang := range map[string]func(){"a.ping (1)": func() { call("hang") }, "HTTP requests that still run: 1": func() { request(false) }} {
			go hang()
			synctest.Wait()
			began := time.Now()
			require.Contains(t, modulestest.Refused(t, hold(t.Context(), h, "a"), status.Conflict, "module_busy").Message, want)
			require.Equal(t, 1500*time.Millisecond, time.Since(began))
			call("")
			release <- struct{}{}
		}

		go call("poll")
		go request(true)
		synctest.Wait()
		began, err := h.Hold(t.Context(), "a")
		require.NoError(t, err)
		require.Zero(t, time.Since(began), "a long poll and a stream end at once")
		require.Empty(t, h.Check(t.Context()))
		<-time.After(10 * time.Second)
		require.ErrorContains(t, h.Check(t.Context())["a"], "stopped", "the hand-over has not ended")
	})
}

func TestWorkGoesOnAfterAHoldIsGivenUp(t *testing.T) {
	t.Parallel()
	var calls *dispatch.Dispatcher
	tr := &trade{committed: make(map[string][]int64)}
	shop, inside := tr.shop(), make(chan struct{})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	release := make(chan struct{})
	ticked := make(chan struct{}, 1)
	shop = shop.With(modules.Schedules(func() []schedule.Schedule {
		return []schedule.Schedule{{Name: "shop.tick", Cron: "@yearly", Run: func(context.Context) error { ticked <- struct{}{}; return nil }}}
	}), modules.CallMiddleware(func(l rpc.Link) []endpoint.Middleware {
		return []endpoint.Middleware{func(next endpoint.Endpoint) endpoint.Endpoint {
			return func(ctx context.Context, request any) (any, error) {
				if request == (ring{Bell: "k", N: 1}) { // it outlasts the hold
					close(inside)
					<-l.Withdrawn()
					cancel()
					<-release
				}
				return next(ctx, request)
			}
		}}
	}))
	h := startSingleNode(t, kernel.Placement{All: kernel.OpenAll(shop, tr.books()), Placed: []string{"books", "shop"}}, wiring.Populate(&calls))
	sells, first := rpc.Bind(calls.For("z"), sell), make(chan error)
	go func() {
		_, err := sells(t.Context(), ring{Bell: "k", N: 1})
		first <- err
	}()
	<-inside
	require.ErrorIs(t, hold(ctx, h, "shop"), context.Canceled)
	close(release)
	require.NoError(t, <-first)
	_, err := sells(t.Context(), ring{Bell: "k", N: 2})
	require.NoError(t, err)
	require.Eventually(t, func() bool { return len(tr.committedFor("k")) == 2 }, time.Minute, time.Millisecond)
	require.True(t, h.RunSchedule("shop.tick"))
	<-ticked
}
