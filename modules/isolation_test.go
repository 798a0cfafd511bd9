package modules_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/user/userfx"
	"holon/transport/events"
	"holon/transport/rpc"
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

func TestSharedProvidersKeepWorkingWithAWarning(t *testing.T) {
	t.Parallel()
	provide := fx.Provide(func() *cache { return &cache{"z"} })
	for name, row := range map[string]struct {
		provide fx.Option
		take    func(got **cache) any
		what    string
	}{
		"required": {provide, func(got **cache) any { return func(c *cache) { *got = c } }, "*modules_test.cache"},
		"optional": {provide, func(got **cache) any {
			return fx.Annotate(func(c *cache) { *got = c }, fx.ParamTags(`optional:"true"`))
		}, "*modules_test.cache"},
		"group": {fx.Supply(fx.Annotated{Group: "caches", Target: &cache{"z"}}), func(got **cache) any {
			return fx.Annotate(func(all []*cache) { *got = all[0] }, fx.ParamTags(`group:"caches"`))
		}, `the value group \"caches\"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var got *cache
			var log bytes.Buffer
			var order []string
			hooks := func(name string) fx.Option {
				return fx.Invoke(func(l fx.Lifecycle, b *notebook) {
					l.Append(fx.StartHook(func(ctx context.Context) error {
						order = append(order, name)
						return b.write(ctx, "start")
					}))
				})
			}
			client := fx.Supply(new(http.Client))
			h, _, err := wireHost(t, slog.New(slog.NewTextHandler(&log, nil)),
				toy("a", nil, fx.Invoke(row.take(&got)), fx.Invoke(func(l fx.Lifecycle) { l.Append(fx.StartHook(func() { order = append(order, "a") })) })),
				toy("z", nil, row.provide, withNotebook(), hooks("z")), toy("c", nil, client), toy("d", nil, client))
			require.NoError(t, err)
			require.Equal(t, &cache{"z"}, got)
			require.Contains(t, log.String(), `level=WARN msg="two modules share a provider`)
			require.Contains(t, log.String(), "module a takes "+row.what+" from module z")
			require.NoError(t, h.StartModules(t.Context(), "a", "c", "d", "z"))
			require.Equal(t, []string{"z", "a"}, order, "the provider starts first")

			require.Contains(t, modulestest.Refused(t, h.CanRestart("a"), status.Conflict, "module_not_restartable").Message, "from module z")
			require.Contains(t, modulestest.Refused(t, h.CanRestart("z"), status.Conflict, "module_not_restartable").Message, "module a takes its")
			require.NoError(t, h.CanRestart("c"))
		})
	}
}

func TestModuleTakesWhatTheNodeHas(t *testing.T) {
	t.Parallel()
	var got struct {
		fx.In

		Board      *modules.StatusTable
		Dispatcher *rpc.Dispatcher
		Node       modules.Node
		Absent     *cache `optional:"true"`
	}
	h, _ := startHost(t, toy("a", nil, fx.Populate(&got)))
	require.Equal(t, "n1", got.Node.Name)
	require.Len(t, got.Board.All(), 1)
	require.NoError(t, h.CanRestart("a"))
}

func TestWiringErrorsNameModuleAndRemedy(t *testing.T) {
	t.Parallel()
	type settings struct{ N int }
	takes := fx.Invoke(func(*cache) {})
	public, private := fx.Supply(new(cache)), fx.Supply(new(cache), fx.Private)
	settled, surfaced := toy("b", nil), toy("a", nil, private)
	settled.Settings = func() any { return new(settings) }
	surfaced.Surface = func(*cache) web.Surface { return web.Surface{} }
	gateway := modules.Module{Name: "gateway", Offer: fx.Invoke(func(modules.Surfaces) {})}
	for want, all := range map[string][]modules.Module{
		`module a takes *modules_test.pinger: add "b" to its Needs`: {
			toy("b", nil), toy("c", nil), {Name: "a", Offer: fx.Invoke(func(*pinger) {})}, // two modules have this client
		},
		"module a uses a database or events but has no storage: add modules.Database": {
			toy("a", nil, fx.Invoke(func(*events.Outbox) {})),
		},
		"module a has more than one of modules.Data": {toy("a", nil, withNotebook(), withNotebook())},
		"module a provides *modules_test.cache twi":  {toy("a", nil, public, public)},
		"module a gives modules.Run a constructor that does not return modules.Runner": {
			toy("a", nil, modules.Run(func() stopper { return nil })),
		},
		"module a takes *modules_test.cache, which nothing provides: add its constructor": {toy("a", nil, takes)},
		"module a takes *modules_test.cache, which belongs to module b: give it a":        {toy("a", nil, takes), toy("b", nil, private)},
		"which belongs to module b and module c":                                          {toy("a", nil, takes), toy("b", nil, public), toy("c", nil, public)},
		"module a takes *modules_test.settings, the settings of module b":                 {toy("a", nil, fx.Invoke(func(*settings) {})), settled},
		"module a takes *modules_test.cache but provides modules_test.cache":              {toy("a", nil, takes, fx.Supply(cache{}))},
		"module a takes io.Reader but provides *bytes.Buffer: return the interface": {
			toy("a", nil, fx.Invoke(func(io.Reader) {}), fx.Supply(new(bytes.Buffer))),
		},
		"modules.Routes of module a takes *modules_test.cache, but routes run on": {surfaced, gateway},
		"module a: no key": {toy("a", nil, takes, fx.Provide(func() (*cache, error) { return nil, errors.New("no key") }))},
		"module a and module b both provide *http.Client, and both share their values with the node": {
			toy("a", nil, takes, fx.Supply(new(http.Client))), toy("b", nil, public, fx.Supply(new(http.Client))),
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
