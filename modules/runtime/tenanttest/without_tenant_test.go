package tenanttest_test

import (
	"context"
	"iter"
	"log/slog"
	"testing"
	"testing/fstest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/storage/schedule"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery/model"
	"holon/transport/status"
)

func as(t *testing.T, id string) context.Context {
	t.Helper()
	ctx, err := tenant.With(t.Context(), id)
	require.NoError(t, err)
	return ctx
}

func operateOn(n *modulestest.Node) func(ctx context.Context, verb string) (string, error) {
	client := modulestest.Client[Billing](n, "billing", contract.Gateway)
	return func(ctx context.Context, verb string) (string, error) {
		result, err := client.Operate(ctx, operation{Verb: verb, Invoice: invoice{Number: "1001", Cents: 5}})
		return result.Text, err
	}
}

func TestWorkWithoutTenantFails(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, (&program{hasTenants: true}).modules(), func(t *testing.T, n *modulestest.Node) {
		operate := operateOn(n)
		for _, verb := range []string{"issue", "list", "remind", "do not remind", "mail", "collect", "cancel", "state"} {
			for _, ctx := range []context.Context{t.Context(), as(t, ""), as(t, "two\nlines")} {
				_, err := operate(ctx, verb)
				modulestest.Refused(t, err, status.Internal, "no_tenant")
			}
		}
		_, err := operate(as(t, "a"), "remind")
		require.NoError(t, err)
		existed, err := operate(tenant.None(as(t, "a")), "do not remind")
		require.NoError(t, err)
		require.Equal(t, "false false", existed, "work for no tenant has keys of its own")
	}, modulestest.AlsoOnPostgres())
}

func TestMessageWithoutTenantIsParked(t *testing.T) {
	t.Parallel()
	for want, lacksTenantOf := range map[string]bool{"names no tenant for modules.TenantOf": false, "or with modules.TenantOf": true} {
		n := modulestest.Start(t, modulestest.InProcess, (&program{hasTenants: true, lacksTenantOf: lacksTenantOf}).modules())
		_, err := operateOn(n)(as(t, "a"), "collect")
		require.NoError(t, err)
		n.Feed(t, paid, "1", invoice{Number: "1001\uFDD0a\uFDD0tenant"})
		n.Feed(t, paid, "2", invoice{Number: "1001"})
		n.Advance(t, 0)
		parked, err := n.Events().List(t.Context(), model.Filter{State: model.Parked, Limit: 10})
		require.NoError(t, err)
		require.Len(t, parked, 2)
		for _, entry := range parked {
			require.Contains(t, entry.Reason, want)
			require.NotContains(t, entry.Event.Key, "\uFDD0", "a sender cannot name a tenant in a key")
		}
		state, err := operateOn(n)(as(t, "a"), "state")
		require.NoError(t, err)
		require.Contains(t, state, "waiting")
	}
}

func TestFeedShowsEventsWithoutTenantOnlyFromSharedModules(t *testing.T) {
	t.Parallel()
	priced := topicOf("prices.changed")
	prices := modules.New(contract.Contract{Module: "prices", Major: 1, Topics: []contract.AnyTopic{priced}}, modules.SharedByTenants(),
		modules.Inbound(priced), modules.Database(fstest.MapFS{}))
	var feed *events.Feed[invoice]
	billing := modules.New(contract.Contract{Module: "billing", Major: 1, Topics: []contract.AnyTopic{paid}}, modules.Tenant(tenant),
		modules.Inbound(paid), modules.Database(fstest.MapFS{}), modules.Feed(priced, paid), fx.Invoke(func(f *events.Feed[invoice]) { feed = f }))
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{prices, billing})
	nextOfA, stopA := iter.Pull(feed.Follow(as(t, "a")))
	defer stopA()

	n.Feed(t, paid, "1", invoice{Number: "payment"})
	n.AwaitEvents(t)
	n.Feed(t, priced, "2", invoice{Number: "price"})
	got, _ := nextOfA()
	require.Equal(t, "price", got.Number)
}

func TestFeedShowsASharedModulesEventToTheTenantThatItNames(t *testing.T) {
	t.Parallel()
	charged := topicOf("plans.charged")
	plans := modules.New(contract.Contract{Module: "plans", Major: 1, Topics: []contract.AnyTopic{charged}}, modules.SharedByTenants(),
		modules.Inbound(charged), modules.Database(fstest.MapFS{}))
	var feed *events.Feed[invoice]
	screen := modules.New(contract.Contract{Module: "screen", Major: 1}, modules.Feed(charged),
		modules.TenantOf(charged, tenant, func(i invoice) string { return i.Payer }), fx.Invoke(func(f *events.Feed[invoice]) { feed = f }))
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{plans, screen})
	nextOfA, stopA := iter.Pull(feed.Follow(as(t, "a")))
	defer stopA()

	n.Feed(t, charged, "1", invoice{Number: "of b", Payer: "b"})
	n.Feed(t, charged, "2", invoice{Number: "of a", Payer: "a"})
	got, _ := nextOfA()
	require.Equal(t, "of a", got.Number)
}

func TestContradictoryDeclarations(t *testing.T) {
	t.Parallel()
	byPayer := func(i invoice) string { return i.Payer }
	for want, part := range map[string]modules.Option{
		"a program has one such value": modules.Tenant(contract.ContextValue[int]{Name: "tenant"}),
		"lower-case letters":           modules.Tenant(contract.ContextValue[string]{Name: "tenant", MayDiffer: true}),
		"the tenant is empty":          modules.FirstTenant(tenant, ""),
		"each of its Inbound topics":   modules.TenantOf(issued, tenant, byPayer),
		"which is not the tenant of module": modules.Schedules(func() []schedule.Schedule {
			return []schedule.Schedule{{Name: "ledger.close", Cron: "@daily", Run: schedule.ForEachTenant(plan, nil, nil)}}
		}),
	} {
		all := (&program{hasTenants: true}).modules()
		all[1] = all[1].With(part)
		p := kernel.Placement{All: kernel.OpenAll(all...), Placed: kernel.Names(kernel.OpenAll(all...)), Delivery: model.DefaultSettings()}
		node := wiring.Group(wiring.ExportValues(modules.Node{DataDir: t.TempDir()}), wiring.Invoke(func(*kernel.Host) {}),
			wiring.Export(func() prometheus.Registerer { return prometheus.NewRegistry() }))
		require.ErrorContains(t, p.Wire(slog.New(slog.DiscardHandler), node), want)
	}
}
