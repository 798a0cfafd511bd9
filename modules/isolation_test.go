package modules_test

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/mail"
	"holon/modules/modulestest"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
	"holon/transport/web"
)

type cache struct{ owner string }

// The gateway provides a *tls.Config too.
func TestModulesProvideTheSameTypes(t *testing.T) {
	testenv.SkipIfRace(t)
	t.Parallel()
	for _, mode := range modulestest.Modes() {
		t.Run(mode.Name, func(t *testing.T) {
			t.Parallel()
			got := make(map[string]string)
			own := func(name string) modules.Module {
				return toy(name, nil, fx.Supply(&tls.Config{ServerName: name}), fx.Provide(func(c *tls.Config) *http.Client {
					return &http.Client{Transport: &http.Transport{TLSClientConfig: c}}
				}), fx.Invoke(func(c *http.Client) { got[name] = c.Transport.(*http.Transport).TLSClientConfig.ServerName }))
			}
			n := modulestest.Start(t, mode, []modules.Module{own("a"), own("b"), gatewayfx.Module(), userfx.Module()})
			n.Restart(t, "a")
			require.Equal(t, map[string]string{"a": "a", "b": "b"}, got)
		})
	}
}

func TestOptionsOfFxAreParts(t *testing.T) {
	t.Parallel()
	takesFromNode := func(*slog.Logger, prometheus.Registerer, trace.TracerProvider, mail.Sender, modules.Node, rpc.Link) {
	}
	for name, parts := range map[string][]any{
		"values of the node":       {fx.Invoke(takesFromNode)},
		"a needed module's client": {fx.Module("inner", fx.Invoke(func(*pinger) {})), modules.Needs("b")},
		"a feed":                   {modules.Feed(sighted), fx.Invoke(func(*events.Feed[sighting]) {})},
		"an annotated constructor": {fx.Annotate(func(modules.Node) *bytes.Buffer { return nil }, fx.As(new(io.Reader))), wiring.Invoke(func(io.Reader) {})},
		"a nested module's logger": {fx.Module("inner", fx.Supply(slog.New(slog.DiscardHandler), fx.Private)), fx.Invoke(func(*slog.Logger) {})},
		"a decorated lifecycle":    {fx.Decorate(func(l fx.Lifecycle) fx.Lifecycle { return l }, func(s fx.Shutdowner) fx.Shutdowner { return s })},
		"a group with the name of the kernel's": {
			fx.Supply(fx.Annotated{Group: "handlers", Target: new(cache)}), fx.Invoke(fx.Annotate(func([]*cache) {}, fx.ParamTags(`group:"handlers"`))),
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h, _ := startHost(t, toy("a", nil, parts...), toy("b", nil))
			require.NoError(t, h.CanRestart("a"))
		})
	}
}

func TestValueForAnotherModuleIsRefused(t *testing.T) {
	t.Parallel()
	type optional struct {
		fx.In
		Cache *cache `optional:"true"`
	}
	type group struct {
		fx.In
		Caches []*cache `group:"caches"`
	}
	newCache := func() *cache { return new(cache) }
	addsToGroup := fx.Provide(fx.Annotated{Group: "caches", Target: newCache})
	takesOptional := func(optional) io.Reader { return nil }
	takesGroup := func(group) io.Reader { return nil }
	wire := func(owner any, taker ...any) error {
		_, _, err := wireHost(t, slog.New(slog.DiscardHandler), toy("a", nil, owner), toy("b", nil, taker...))
		return err
	}
	require.ErrorContains(t, wire(fx.Provide(newCache), takesOptional), "module b takes *modules_test.cache, which belongs to module a")
	require.ErrorContains(t, wire(addsToGroup, takesGroup), `module b takes the value group "caches", which belongs to module a`)
	require.ErrorContains(t, wire(fx.Provide(func() trace.TracerProvider { return nil })), "module a provides a trace.TracerProvider")

	require.NoError(t, wire(fx.Provide(newCache), takesOptional, newCache), "each has its own")
	require.NoError(t, wire(addsToGroup, takesGroup, addsToGroup), "each has its own")
}

// A client is bound to its caller where it is wired: two modules that hold a client of one module are two callers.
func TestClientsAreBoundToTheirCaller(t *testing.T) {
	t.Parallel()
	got := make(map[string]*pinger)
	takes := func(name string) modules.Module {
		return toy(name, nil, modules.Needs("owner"), fx.Invoke(func(p *pinger) { got[name] = p }))
	}
	startHost(t, toy("owner", []contract.Caller{"friend"}), takes("friend"), takes("stranger"))

	requireReply(t, "owner", got["friend"].ping)
	_, err := got["stranger"].ping(t.Context(), ping{})
	require.Contains(t, modulestest.Refused(t, err, status.PermissionDenied, "caller_not_allowed").Message, "stranger")
}

func TestModulesLogUnderTheirName(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	_, _, err := wireHost(t, slog.New(slog.NewTextHandler(&out, nil)), toy("a", nil, fx.Invoke(func(log *slog.Logger) { log.Info("hello") })))
	require.NoError(t, err)
	require.Contains(t, out.String(), "msg=hello module=a\n")
}

// A second run could not register its metrics there, and the module would stay stopped.
func TestModuleThatTakesTheRegistryIsNotRestarted(t *testing.T) {
	t.Parallel()
	a := toy("a", nil, func(*prometheus.Registry) *cache { return nil })
	h := startSingleNode(t, kernel.Placement{All: kernel.OpenAll(a), Placed: []string{"a"}}, wiring.Export(prometheus.NewRegistry))
	require.Contains(t, modulestest.Refused(t, h.CanRestart("a"), status.Conflict, "module_not_restartable").Message, "take a prometheus.Registerer")
}

func TestModuleTakesWhatTheNodeHas(t *testing.T) {
	t.Parallel()
	var got struct {
		fx.In

		Board      *kernel.StatusTable
		Dispatcher *dispatch.Dispatcher
		Node       modules.Node
		Absent     *cache `optional:"true"`
	}
	h, _ := startHost(t, toy("a", nil, wiring.Populate(&got)))
	require.Equal(t, "n1", got.Node.Name)
	require.Len(t, got.Board.All(), 1)
	require.NoError(t, h.CanRestart("a"))
}

func TestWiringErrorsNameModuleAndRemedy(t *testing.T) {
	t.Parallel()
	type settings struct{ N int }
	takes := wiring.Invoke(func(*cache) {})
	own := func() *cache { return nil }
	settled := toy("b", nil, modules.Settings(func() *settings { return new(settings) }))
	surfaced := toy("a", nil, own, modules.Routes(func(*web.API, *cache) {}))
	gateway := modules.New(contract.Contract{Module: "gateway"}, wiring.Invoke(func(kernel.Surfaces) {}))
	for want, all := range map[string][]modules.Module{
		`module a takes *modules_test.pinger: add modules.Needs("b")`: {
			toy("b", nil), toy("c", nil), modules.New(contract.Contract{Module: "a"}, wiring.Invoke(func(*pinger) {})), // two modules have this client
		},
		"module a uses a database or events but has no storage: add modules.Database": {
			toy("a", nil, wiring.Invoke(func(*events.Outbox) {})),
		},
		"module a has more than one of modules.Data": {toy("a", nil, modules.Database(nil), modules.Database(nil))},
		"module a provides *modules_test.cache twi":  {toy("a", nil, own, own)},
		"module a gives modules.Run a constructor that does not return modules.Runner": {
			toy("a", nil, modules.Run(func() stopper { return nil })),
		},
		"module a takes *modules_test.cache, which nothing provides: add its constructor": {toy("a", nil, takes)},
		"module a takes *modules_test.cache, which belongs to module b: give it a":        {toy("a", nil, takes), toy("b", nil, own)},
		"which belongs to module b and module c":                                          {toy("a", nil, takes), toy("b", nil, own), toy("c", nil, own)},
		"module a takes *modules_test.settings, the settings of module b":                 {toy("a", nil, wiring.Invoke(func(*settings) {})), settled},
		"module a takes *modules_test.cache but provides modules_test.cache":              {toy("a", nil, takes, wiring.Supply(cache{}))},
		"module a takes io.Reader but provides *bytes.Buffer: return the interface": {
			toy("a", nil, wiring.Invoke(func(io.Reader) {}), wiring.Supply(new(bytes.Buffer))),
		},
		"modules.Routes of module a takes *modules_test.cache, but routes run on": {surfaced, gateway},
		"module a: no key": {toy("a", nil, takes, fx.Provide(func() (*cache, error) { return nil, errors.New("no key") }))},
		"module a takes *modules_test.cache, which nothing provides": {toy("a", nil, takes), toy("b", nil, fx.Supply(new(cache)))},
		"module a: missing type: *modules_test.pinger\nholon cannot see what an option of fx takes: for another module's client, add modules.Needs": {
			toy("a", nil, fx.Invoke(func(*pinger) {})), toy("b", nil),
		},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			_, _, err := wireHost(t, slog.New(slog.DiscardHandler), all...)
			require.ErrorContains(t, err, want)
			require.NotContains(t, err.Error(), "func", "no constructor of the kernel is named")
		})
	}
}
