package modules_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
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

// ownRinger is a client that was written before muter existed. It binds its method late, so its function is nil at first.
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

func bell(client any) modules.Module {
	answer := func(context.Context, ping) (pong, error) { return pong{From: "bell"}, nil }
	return modules.New(contract.Contract{Module: "bell", Major: 1, Methods: []contract.Described{ringMethod, muteMethod}},
		modules.Serve(client, func() []rpc.Handler {
			return []rpc.Handler{rpc.Handle(ringMethod, answer), rpc.Handle(muteMethod, answer)}
		}))
}

// moduleNeedingBell returns a module that needs bell, and that passes the function take to wiring.Invoke.
func moduleNeedingBell(take any) modules.Module {
	return modules.New(contract.Contract{Module: "a"}, modules.Needs("bell"), wiring.Invoke(take))
}

func requireReply(t *testing.T, want string, call func(context.Context, ping) (pong, error)) {
	t.Helper()
	reply, err := call(t.Context(), ping{})
	require.NoError(t, err)
	require.Equal(t, want, reply.From)
}

func TestConstructorsTakeAnyInterfaceOfAContract(t *testing.T) {
	t.Parallel()
	var r ringer
	var m muter
	startHost(t, bell(newBellClient), moduleNeedingBell(func(first ringer, second muter) { r, m = first, second }))
	requireReply(t, "bell", r.Ring)
	requireReply(t, "bell", m.Mute)
}

func TestInterfaceThatTheClientLacks(t *testing.T) {
	t.Parallel()
	type optional struct {
		fx.In
		Muter muter `optional:"true"`
	}
	startHost(t, bell(newOwnRinger), moduleNeedingBell(func(o optional) { require.Nil(t, o.Muter) }))

	own := &muteClient{}
	provides := moduleNeedingBell(func(m muter) { require.Same(t, own, m) })
	provides = provides.With(fx.Provide(func() muter { return own }))
	startHost(t, bell(newBellClient), provides)
}

func TestFaultsStopTheStartAndTheCheck(t *testing.T) {
	t.Parallel()
	type Customer struct{ ID string }
	type placed struct {
		Customer
		ID string
	}
	shop := modules.New(contract.Contract{Module: "shop", Major: 1, Topics: []contract.AnyTopic{
		contract.Topic[placed]{Name: "shop.placed", Schema: 1, Key: func(p placed) string { return p.ID }},
	}}, modules.Database(nil))
	unbound := bell(func(l rpc.Link) ringer { return bellClient{rpc.Bind(l, ringMethod), &muteClient{}} })
	h, _, err := wireHost(t, slog.New(slog.DiscardHandler), shop, unbound)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, h.CloseStores(context.WithoutCancel(t.Context()))) })

	refusal, _ := errors.AsType[*release.RefusedError](h.OpenStores(t.Context()))
	require.ErrorContains(t, refusal, "shop.placed event.Customer.ID is lost")
	require.ErrorContains(t, refusal, "does not bind Mute")
	require.Equal(t, "shop:types,bell:client", refusal.AcceptableNames())
	report, err := h.CheckStores(t.Context())
	require.NoError(t, err)
	require.Equal(t, refusal.Findings, report.Findings)

	h, _, err = wireHost(t, slog.New(slog.DiscardHandler), bell(newOwnRinger))
	require.NoError(t, err)
	require.NoError(t, h.OpenStores(t.Context()))
}

func TestForgottenStepsFailTheStart(t *testing.T) {
	t.Parallel()
	unhandled := modules.New(kernel.Open(bell(nil)).Contract)
	for want, all := range map[string][]modules.Module{
		`"bell.mute" but has no handler for it: pass one`: {unhandled},
		"module a takes modules_test.muter, which the client of module bell does not implement: run go generate": {
			bell(newOwnRinger), moduleNeedingBell(func(muter) {}),
		},
	} {
		_, _, err := wireHost(t, slog.New(slog.DiscardHandler), all...)
		require.ErrorContains(t, err, want)
	}
}

func TestRoutesTakeSettingsAndNeededClients(t *testing.T) {
	t.Parallel()
	type settings struct{ Volume int }
	var r ringer
	var m muter
	a := moduleNeedingBell(func() {}).With(modules.Settings(func() *settings { return &settings{Volume: 11} }))
	a = a.With(modules.Routes(func(_ *web.API, s *settings, first ringer, second muter) {
		require.Equal(t, 11, s.Volume)
		r, m = first, second
	}))
	gateway := gatewayfx.Module()
	for _, a := range []modules.Module{a, modulestest.Fake(a)} {
		n := modulestest.Start(t, modulestest.InProcess, []modules.Module{gateway, a, bell(newBellClient)})
		requireReply(t, "bell", m.Mute)
		_, err := r.Ring(t.Context(), ping{})
		require.Equal(t, "caller_not_allowed", status.From(err).Reason, "a route calls as the gateway")
		requireReply(t, "bell", modulestest.Client[muter](n, "bell", "a").Mute)
	}
}
