package modules_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/status"
	"holon/transport/web"
)

// These interfaces are the contract of the module bell. It began with ringer, and muter was added later.
type (
	ringer interface {
		Ring(context.Context, ping) (pong, error)
	}
	muter interface {
		Mute(context.Context, ping) (pong, error)
	}
)

var (
	ringMethod = contract.Method[ping, pong]{Name: "bell.ring", Callers: []contract.Caller{"a"}}
	muteMethod = contract.Method[ping, pong]{Name: "bell.mute", Callers: []contract.Caller{"a", contract.Gateway}}
)

// bellClient is a hand-written client with an embedded part.
type bellClient struct {
	ring func(context.Context, ping) (pong, error)
	*muteClient
}

type muteClient struct {
	mute func(context.Context, ping) (pong, error)
}

func (c bellClient) Ring(ctx context.Context, r ping) (pong, error)  { return c.ring(ctx, r) }
func (c *muteClient) Mute(ctx context.Context, r ping) (pong, error) { return c.mute(ctx, r) }

func newBellClient(l rpc.Link) ringer {
	return bellClient{rpc.Bind(l, ringMethod), &muteClient{rpc.Bind(l, muteMethod)}}
}

// ownRinger is a program's replacement for the client, written before muter existed. It binds its method late, so its function is nil
// at first.
type ownRinger struct {
	link rpc.Link
	once sync.Once
	ring func(context.Context, ping) (pong, error)
}

func (c *ownRinger) Ring(ctx context.Context, r ping) (pong, error) {
	c.once.Do(func() { c.ring = rpc.Bind(c.link, ringMethod) })
	reply, err := c.ring(ctx, r)
	return pong{From: "own " + reply.From}, err
}

func newOwnRinger(l rpc.Link) ringer { return &ownRinger{link: l} }

func bell(client, base any) modules.Module {
	answer := func(context.Context, ping) (pong, error) { return pong{From: "bell"}, nil }
	return modules.Module{
		Name: "bell", Contract: contract.Contract{Module: "bell", Major: 1, Methods: []contract.Described{ringMethod, muteMethod}}, Client: client, BaseClient: base,
		Offer: modules.Methods(func() []rpc.Handler {
			return []rpc.Handler{rpc.Handle(ringMethod, answer), rpc.Handle(muteMethod, answer)}
		}),
	}
}

// moduleNeedingBell returns a module that needs bell, and that passes the function take to fx.Invoke.
func moduleNeedingBell(take any) modules.Module {
	return modules.Module{Name: "a", Needs: []string{"bell"}, Offer: fx.Invoke(take)}
}

func requireReply(t *testing.T, want string, call func(context.Context, ping) (pong, error)) {
	t.Helper()
	reply, err := call(t.Context(), ping{})
	require.NoError(t, err)
	require.Equal(t, want, reply.From)
}

func TestConstructorsTakeAnyInterfaceOfAContract(t *testing.T) {
	t.Parallel()
	annotated := fx.Annotate(func(l rpc.Link, _ *slog.Logger) *ownRinger { return &ownRinger{link: l} }, fx.As(new(ringer)))
	for name, row := range map[string]struct {
		bell  modules.Module
		rings string
	}{
		"the module's client": {bell(newBellClient, nil), "bell"},
		"a replacement":       {bell(newOwnRinger, newBellClient), "own bell"},
		"an annotated one":    {bell(annotated, newBellClient), "own bell"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var r ringer
			var m muter
			startHost(t, row.bell, moduleNeedingBell(func(first ringer, second muter) { r, m = first, second }))
			requireReply(t, row.rings, r.Ring)
			requireReply(t, "bell", m.Mute)
		})
	}
}

func TestInterfaceThatTheClientLacks(t *testing.T) {
	t.Parallel()
	type optional struct {
		fx.In
		Muter muter `optional:"true"`
	}
	startHost(t, bell(newOwnRinger, nil), moduleNeedingBell(func(o optional) { require.Nil(t, o.Muter) }))

	own := &muteClient{}
	provides := moduleNeedingBell(func(m muter) { require.Same(t, own, m) })
	provides.Offer = fx.Options(provides.Offer, fx.Provide(func() muter { return own }))
	startHost(t, bell(newBellClient, nil), provides)
}

func TestUnboundMethodIsAWarning(t *testing.T) {
	t.Parallel()
	warnings := func(client any) string {
		var log strings.Builder
		_, _, err := wireHost(t, slog.New(slog.NewTextHandler(&log, nil)), bell(client, nil))
		require.NoError(t, err)
		return log.String()
	}
	require.Contains(t, warnings(func(l rpc.Link) ringer { return bellClient{rpc.Bind(l, ringMethod), &muteClient{}} }), "module=bell methods=[Mute]")
	require.Empty(t, warnings(newOwnRinger))
}

func TestForgottenStepsFailTheStart(t *testing.T) {
	t.Parallel()
	unhandled := bell(newBellClient, nil)
	unhandled.Offer = fx.Options()
	for want, all := range map[string][]modules.Module{
		`"bell.mute" but has no handler for it: pass one`: {unhandled},
		"module a takes modules_test.muter, which the client of module bell does not implement: run go generate": {
			bell(newOwnRinger, nil), moduleNeedingBell(func(muter) {}),
		},
	} {
		_, _, err := wireHost(t, slog.New(slog.DiscardHandler), all...)
		require.ErrorContains(t, err, want)
	}
}

func TestSurfaceTakesSettingsAndNeededClients(t *testing.T) {
	t.Parallel()
	type settings struct{ Volume int }
	var r ringer
	var m muter
	a := moduleNeedingBell(func() {})
	a.Settings = func() any { return &settings{Volume: 11} }
	a.Surface = func(s *settings, first ringer, second muter) web.Surface {
		require.Equal(t, 11, s.Volume)
		r, m = first, second
		return web.Surface{Module: "a"}
	}
	gateway := modules.Module{Name: "gateway", Offer: fx.Invoke(func(modules.Surfaces) {})}
	for _, a := range []modules.Module{a, modulestest.Fake(a)} {
		n := modulestest.Start(t, modulestest.InProcess, []modules.Module{gateway, a, bell(newBellClient, nil)})
		requireReply(t, "bell", m.Mute)
		_, err := r.Ring(t.Context(), ping{})
		require.Equal(t, "caller_not_allowed", status.From(err).Reason, "a route calls as the gateway")
		requireReply(t, "bell", modulestest.Client[muter](n, "bell", "a").Mute)
	}
}
