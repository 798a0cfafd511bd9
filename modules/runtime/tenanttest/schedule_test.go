package tenanttest_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/modules/storage/schedule"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
)

func TestScheduleForEachTenant(t *testing.T) {
	t.Parallel()
	all := (&program{hasTenants: true}).modules()
	all[0] = all[0].With(modules.Schedules(func(b *billing) []schedule.Schedule {
		list := func(ctx context.Context) ([]string, error) {
			return storage.Select(ctx, b.db, func(id *string) []any { return []any{id} }, `SELECT DISTINCT tenant FROM invoices ORDER BY 1`)
		}
		addFee := func(ctx context.Context) error {
			if _, hasLimit := ctx.Deadline(); hasLimit {
				return errors.New("the job has a time limit")
			}
			switch id, _ := tenant.Of(ctx); {
			case id == "a":
				panic("closed")
			case id == "b" && events.AttemptOf(ctx).Number == 1:
				return errors.New("not yet")
			}
			_, err := b.operate(ctx, operation{Verb: "issue", Invoice: invoice{Number: "1001", Cents: 1}})
			return err
		}
		return []schedule.Schedule{{Name: "billing.fees", Cron: "@every 1h", Run: schedule.ForEachTenant(tenant, list, addFee)}}
	}))
	oneRetry := modulestest.Delivery(func(s *modulestest.DeliverySettings) { s.Retry = []time.Duration{time.Minute} })
	modulestest.Each(t, all, func(t *testing.T, n *modulestest.Node) {
		operate := operateOn(n)
		for _, id := range []string{"a", "b", "c"} {
			_, err := operate(as(t, id), "issue")
			require.NoError(t, err)
		}
		n.Advance(t, time.Hour+2*time.Minute)
		for id, want := range map[string]string{"a": "1001 5 false", "b": "1001 6 false", "c": "1001 6 false"} {
			got, err := operate(as(t, id), "list")
			require.NoError(t, err)
			require.Equal(t, want, got, id)
		}
		parked := deliveriesOf(t, n, model.Parked)
		require.Len(t, parked, 1)
		require.Equal(t, `"billing.fees" of the tenant a`, tenancy.Quote(parked[0].Event.Key))
		require.Contains(t, parked[0].Reason, "closed")
	}, modulestest.AlsoOnPostgres(), modulestest.Together(), oneRetry)
}

func deliveriesOf(t *testing.T, n *modulestest.Node, state model.State) []model.Entry {
	t.Helper()
	entries, err := n.Events().List(t.Context(), model.Filter{State: state})
	require.NoError(t, err)
	return entries
}

// sweeper has a schedule for the tenants a and b, and counts their runs. The list also has a repetition, and an invalid tenant.
type sweeper struct {
	mu   sync.Mutex
	runs map[string]int
}

// modules returns a program whose schedule has the given name, and calls ofA for the tenant a. Without a name, it has none.
func (s *sweeper) modules(name, cron string, ofA func(context.Context) error) []modules.Module {
	list := func(context.Context) ([]string, error) { return []string{"a", "", "b", "b"}, nil }
	run := func(ctx context.Context) error {
		id, _ := tenant.Of(ctx)
		if id == "a" {
			if err := ofA(ctx); err != nil {
				return err
			}
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.runs[id]++
		return nil
	}
	schedules := func() []schedule.Schedule {
		if name == "" {
			return nil
		}
		return []schedule.Schedule{{Name: name, Cron: cron, Run: schedule.ForEachTenant(tenant, list, run)}}
	}
	return []modules.Module{modules.New(contract.Contract{Module: "yard", Major: 1}, modules.Tenant(tenant), modules.Schedules(schedules))}
}

func (s *sweeper) requireRuns(t *testing.T, want map[string]int) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	require.Equal(t, want, s.runs)
}

func TestUnfinishedJobsOfATenantAcrossDeploys(t *testing.T) {
	t.Parallel()
	s := &sweeper{runs: make(map[string]int)}
	dir := modulestest.Dir(t.TempDir())
	mode := modulestest.Modes()[0]
	later := func(context.Context) error { return events.RetryAfter(errors.New("later"), 24*time.Hour) }
	succeed := func(context.Context) error { return nil }

	n := modulestest.Start(t, mode, s.modules("yard.sweep", "@every 1h", later), dir)
	n.Advance(t, 5*time.Hour+time.Minute)
	s.requireRuns(t, map[string]int{"b": 5})
	n.Stop()

	n = modulestest.Start(t, mode, s.modules("yard.rake", "@every 1000h", succeed), dir) // renamed
	n.Advance(t, 48*time.Hour)
	s.requireRuns(t, map[string]int{"a": 2, "b": 5})
	n.Stop()

	n = modulestest.Start(t, mode, s.modules("yard.rake", "@every 2h", later), dir)
	n.Advance(t, 2*time.Hour+time.Minute)
	n.Stop()

	n = modulestest.Start(t, mode, s.modules("", "", nil), dir) // removed
	n.Advance(t, 48*time.Hour)
	waiting := deliveriesOf(t, n, model.Waiting)
	require.Len(t, waiting, 1)
	require.Contains(t, waiting[0].Reason, "this release has no schedule yard.sweep")
	s.requireRuns(t, map[string]int{"a": 2, "b": 6})
}

func TestWrappedForEachTenantFails(t *testing.T) {
	t.Parallel()
	require.ErrorContains(t, schedule.ForEachTenant(tenant, nil, nil)(t.Context()), "assign it to Schedule.Run")
}
