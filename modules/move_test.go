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
	"holon/modules/storage/schedule"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/runtime/http/adapter"
	"holon/transport/status"
)

// startSingleNode starts a node without a cluster, and stops it when the test ends.
func startSingleNode(t *testing.T, p modules.Placement, node ...fx.Option) (h *modules.Host) {
	t.Helper()
	dir := t.TempDir()
	p.Delivery = events.DefaultSettings()
	p.Delivery.MinFree = 0
	require.NoError(t, p.Wire(slog.New(slog.DiscardHandler), fx.Populate(&h), fx.Options(node...),
		fx.Supply(modules.Node{Name: "n1", Boot: "boot", DataDir: dir, Dir: dir}, fx.Annotate(prometheus.NewRegistry(), fx.As(new(prometheus.Registerer))))))
	t.Cleanup(func() { require.NoError(t, h.StopModules(context.WithoutCancel(t.Context()), h.Placed()...)) })
	require.NoError(t, h.StartModules(t.Context(), p.Placed...))
	return h
}

func hold(ctx context.Context, h *modules.Host, module string) error {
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
	var statuses *modules.StatusTable
	a, missing := toy("a", nil, withNotebook(), fx.Invoke(func(v *nodeValue, _ trace.TracerProvider) { got = v })), errors.New("no secret")
	a.Contract.Topics = []contract.AnyTopic{ringTopic("a.came")}
	a.Inbound = a.Contract.Topics
	h := startSingleNode(t, modules.Placement{All: []modules.Module{a}, Inlets: []broker.Inlet{{Name: "bank", Module: "a", Hook: secretHook{&missing}, Topic: "a.came"}}},
		fx.Populate(&statuses, new(*nodeValue)), fx.Provide(func() *nodeValue { return &nodeValue{"of the node"} }))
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
	type shared struct{}
	type unused struct{}
	needy := toy("needy", nil)
	needy.Needs = []string{"nobody"}
	h := startSingleNode(t, modules.Placement{Placed: []string{"giver"}, Settings: map[string]any{"unset": errors.ErrUnsupported}, All: []modules.Module{
		toy("gateway", nil), needy, toy("unset", nil), toy("panics", nil, fx.Invoke(func() { panic("no luck") })),
		toy("giver", nil, fx.Provide(func() *shared { panic("nobody here takes it") })), toy("taker", nil, fx.Invoke(func(*shared) {})),
		toy("nosy", nil, fx.Invoke(func(*modules.Host) {})), toy("costly", nil, fx.Invoke(func(*unused) {})),
	}}, fx.Provide(func() (*unused, error) { return nil, errors.New("not on this machine") }))
	for module, why := range map[string]string{
		"gateway": "part of the node itself", "needy": `has "nobody" in its Needs`, "unset": "its parts are faulty",
		"giver": "module taker takes its", "taker": "from module giver", "nosy": "it takes *modules.Host",
		"costly": "only for the modules that it starts with",
	} {
		require.Contains(t, modulestest.Refused(t, h.Prepare(t.Context(), module), status.Conflict, "module_not_movable").Message, why)
	}
	modulestest.Refused(t, hold(t.Context(), h, "giver"), status.Conflict, "module_not_movable")
	modulestest.Refused(t, h.CanMove("other"), status.NotFound, "no_such_module")
	require.Contains(t, modulestest.Refused(t, h.Prepare(t.Context(), "panics"), status.Conflict, "module_not_wired").Message, "no luck")
	require.Equal(t, []string{"giver"}, h.Placed())
	require.Empty(t, h.Check(t.Context()))
}

func TestAddedModuleStopsInOrder(t *testing.T) {
	t.Parallel()
	var stopped []string
	noting := func(name string, needs ...string) modules.Module {
		m := toy(name, nil, fx.Invoke(func(l fx.Lifecycle) { l.Append(fx.StopHook(func() { stopped = append(stopped, name) })) }))
		m.Needs, m.StopTimeout = needs, time.Minute
		return m
	}
	h := startSingleNode(t, modules.Placement{Placed: []string{"a"}, All: []modules.Module{noting("a", "z"), noting("z")}})
	require.Less(t, h.StopTimeout(), 2*time.Minute)
	require.NoError(t, h.Prepare(t.Context(), "z"))
	require.NoError(t, h.StartModules(t.Context(), "z"))
	require.Greater(t, h.StopTimeout(), 2*time.Minute)
	require.NoError(t, h.Shutdown(t.Context()))
	require.Equal(t, []string{"a", "z"}, stopped)
}

func TestModuleThatFailsOnArrivalCanLeaveAgain(t *testing.T) {
	t.Parallel()
	h := startSingleNode(t, modules.Placement{All: []modules.Module{toy("a", nil, withNotebook(), fx.Invoke(func(l fx.Lifecycle) {
		l.Append(fx.StartHook(func() error { return errors.New("no luck") }))
	}))}})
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
		var calls *rpc.Dispatcher
		var handlers *adapter.Adapter
		release, slow := make(chan struct{}), method("a", "z")
		a := modules.FromHTTP(modules.HTTP{Name: "a", Version: "1.0.0", Prefix: "/a/", Handler: func() http.Handler {
			return http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				select {
				case <-release:
				case <-r.Context().Done():
				}
			})
		}})
		a.Contract.Methods = []contract.Described{slow}
		a.Offer = fx.Options(a.Offer, modules.Methods(func(l rpc.Link) []rpc.Handler {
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
		h := startSingleNode(t, modules.Placement{All: []modules.Module{a}, Placed: []string{"a"}}, fx.Populate(&calls, &handlers))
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
	var calls *rpc.Dispatcher
	tr := &trade{committed: make(map[string][]int64)}
	shop, inside := tr.shop(), make(chan struct{})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	release := make(chan struct{})
	ticked := make(chan struct{}, 1)
	shop.Offer = fx.Options(shop.Offer, modules.Schedules(func() []schedule.Schedule {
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
	h := startSingleNode(t, modules.Placement{All: []modules.Module{shop, tr.books()}, Placed: []string{"books", "shop"}}, fx.Populate(&calls))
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
