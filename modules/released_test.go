package modules_test

import (
	"bytes"
	"errors"
	"log/slog"
	"net/http"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"
	"go.uber.org/fx/fxevent"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/transport/status"
	"holon/transport/web"
)

// Each row works in one graph for all modules, which is what programs were written for, and must work in an app for each module.
func TestOffersWorkAsInOneGraph(t *testing.T) {
	t.Parallel()
	check := func(ok bool) error {
		if !ok {
			return errors.New("the module got another value")
		}
		return nil
	}
	surfaced := toy("b", nil)
	surfaced.Surface = func() web.Surface { return web.Surface{} }
	gateway := modules.Module{Name: "gateway", Offer: fx.Invoke(func(modules.Surfaces) {})}
	for name, all := range map[string][]modules.Module{
		"a nested module has a logger of its own": {
			toy("a", nil, fx.Module("inner", fx.Supply(slog.New(slog.DiscardHandler), fx.Private)), fx.Invoke(func(*slog.Logger) {})),
		},
		"a nested module hides another module's value only from itself": {
			toy("a", nil, fx.Module("inner", fx.Supply(&cache{"inner"}, fx.Private)),
				fx.Invoke(fx.Annotate(func(c *cache) error { return check(c != nil && c.owner == "b") }, fx.ParamTags(`optional:"true"`)))),
			toy("b", nil, fx.Supply(&cache{"b"})),
		},
		"a program adds storage.SQL to a module":  {toy("a", nil, modules.Database(nil), fx.Provide(storage.SQL, fx.Private))},
		"fx.WithLogger takes a value of the node": {toy("a", nil, fx.WithLogger(func(prometheus.Registerer) fxevent.Logger { return fxevent.NopLogger }))},
		"the lifecycle and the shutdowner are decorated": {
			toy("a", nil, fx.Decorate(func(l fx.Lifecycle) fx.Lifecycle { return l }, func(s fx.Shutdowner) fx.Shutdowner { return s })),
		},
		"a module takes all surfaces": {toy("a", nil, fx.Invoke(func(s modules.Surfaces) error { return check(len(s.All) == 1) })), surfaced, gateway},
		"a module asks the host": {
			toy("a", nil, fx.Invoke(func(h *modules.Host) error { return check(len(h.Stores()) == 1 && h.Events() != nil) })), toy("b", nil, withNotebook()),
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			buildHost(t, t.TempDir(), all)
			startHost(t, all...)
		})
	}
}

// The kernel has a group "handlers" too.
func TestGroupsOfOtherTypesAreNotShared(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	h, _, err := wireHost(t, slog.New(slog.NewTextHandler(&log, nil)),
		toy("a", nil, fx.Supply(fx.Annotated{Group: "handlers", Target: new(cache)}), fx.Invoke(fx.Annotate(func([]*cache) {}, fx.ParamTags(`group:"handlers"`)))),
		modules.FromHTTP(modules.HTTP{Name: "b", Version: "1.0.0", Prefix: "/b/", Handler: http.NotFoundHandler}))
	require.NoError(t, err)
	require.Empty(t, log.String())
	require.NoError(t, errors.Join(h.CanRestart("a"), h.CanRestart("b")))
}

func TestProviderStartsFirstAlthoughItCallsTheTaker(t *testing.T) {
	t.Parallel()
	var order []string
	provider := toy("a", nil, fx.Provide(func(l fx.Lifecycle) *cache {
		l.Append(fx.StartHook(func() { order = append(order, "connect") }))
		return new(cache)
	}))
	between := toy("m", nil)
	provider.Needs, between.Needs = []string{"m"}, []string{"z"}
	startHost(t, provider, between, toy("z", nil, fx.Invoke(func(l fx.Lifecycle, _ *cache) {
		l.Append(fx.StartHook(func() { order = append(order, "use") }))
	})))
	require.Equal(t, []string{"connect", "use"}, order)
}

// A second run could not register its metrics there, and the module would stay stopped.
func TestModuleThatTakesTheRegistryIsNotRestarted(t *testing.T) {
	t.Parallel()
	var h *modules.Host
	registry := prometheus.NewRegistry()
	p := modules.Placement{All: []modules.Module{toy("a", nil, fx.Invoke(func(*prometheus.Registry) {}))}, Placed: []string{"a"}}
	require.NoError(t, p.Wire(slog.New(slog.DiscardHandler), fx.Populate(&h),
		fx.Supply(modules.Node{Name: "n1"}, registry, fx.Annotate(registry, fx.As(new(prometheus.Registerer))))))
	require.Contains(t, modulestest.Refused(t, h.CanRestart("a"), status.Conflict, "module_not_restartable").Message, "take a prometheus.Registerer")
}
