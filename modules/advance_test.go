package modules_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/modules/storage/schedule"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

var becameOverdue = contract.Topic[Purchase]{Name: "dun.overdue", Schema: 1, Key: wasBought.Key}

// dunningModule sets a timer for an hour after each purchase.
func dunningModule() modules.Module {
	return modules.New(contract.Contract{Module: "dun", Major: 1, Topics: []contract.AnyTopic{becameOverdue}}, modules.Database(nil),
		modules.On(wasBought, func(ctx context.Context, p Purchase, o *events.Outbox) error {
			return o.PublishAt(ctx, time.Now().Add(time.Hour), becameOverdue.Fact(p))
		}))
}

func TestAdvanceMovesTimersRetriesAndSchedules(t *testing.T) {
	t.Parallel()
	for _, mode := range append(modulestest.Modes(), modulestest.InProcess.OnPostgres(), modulestest.Wire.OnPostgres()) {
		t.Run(mode.Name, func(t *testing.T) {
			if mode != modulestest.Wire {
				testenv.Slow(t)
			}
			t.Parallel()
			var got effects
			remind := func(ctx context.Context, _ Purchase) error {
				if got.add(fmt.Sprint("job ", events.AttemptOf(ctx))); len(got.withPrefix("job")) == 1 {
					return events.RetryAfter(nil, 2*time.Hour)
				}
				return errors.New("no stamp")
			}
			giveUp := func(ctx context.Context, _ Purchase) error {
				return storage.AfterCommit(ctx, func() { got.add("job parked: " + events.AttemptOf(ctx).Failure) })
			}
			mail := modules.New(contract.Contract{Module: "mail", Major: 1}, modules.Database(nil),
				modules.Job(wasBought, func(context.Context, Purchase) error { return status.New(status.Unavailable, "", "down for good") }),
				modules.Subscribe(contract.Subscriber{Name: "mail.reminders", Retry: []time.Duration{time.Hour, 3 * time.Hour}},
					modules.OnParked(becameOverdue, giveUp), modules.Job(becameOverdue, remind)),
				modules.Schedules(func() []schedule.Schedule {
					return []schedule.Schedule{{Name: "mail.digest", Cron: "@daily", Run: func(context.Context) error { got.add("daily"); return nil }}}
				}))
			n := modulestest.Start(t, mode, []modules.Module{storeModule(), dunningModule(), mail})
			n.Advance(t, 48*time.Hour)
			require.Len(t, got.withPrefix("daily"), 2)

			_, err := modulestest.Client[Store](n, "store", contract.Gateway).Buy(t.Context(), Purchase{SKU: "book"})
			require.NoError(t, err)
			for runs, pause := range []time.Duration{time.Hour, 2 * time.Hour} {
				n.Advance(t, pause-time.Minute)
				require.Len(t, got.withPrefix("job"), runs)
				n.Restart(t, "dun")
				n.Advance(t, time.Minute)
				require.Len(t, got.withPrefix("job"), runs+1)
			}
			n.Restart(t, "mail")
			n.Advance(t, 4*time.Hour-time.Minute)
			require.Len(t, got.withPrefix("job"), 3)
			n.Advance(t, time.Minute)
			require.Equal(t, []string{"job {1 false }", "job {1 false }", "job {2 false }", "job {3 true }", "job parked: no stamp"},
				got.withPrefix("job"))
			n.Advance(t, 17*time.Hour)
			require.Len(t, got.withPrefix("daily"), 3)
		})
	}
}

func TestAdvanceRetriesSchedules(t *testing.T) {
	t.Parallel()
	for _, mode := range []modulestest.Mode{modulestest.InProcess, modulestest.InProcess.OnPostgres()} {
		t.Run(mode.Name, func(t *testing.T) {
			testenv.Slow(t)
			t.Parallel()
			var got effects
			failing := func(name, cron string, err error) schedule.Schedule {
				return schedule.Schedule{Name: name, Cron: cron, Run: func(context.Context) error { got.add(name); return err }}
			}
			m := modules.New(contract.Contract{Module: "clerk"}, modules.Database(nil), modules.Schedules(func() []schedule.Schedule {
				return []schedule.Schedule{
					failing("clerk.bug", "@every 30d", errors.New("no paper")),
					failing("clerk.outage", "@every 30d", status.New(status.Unavailable, "", "down")),
					failing("clerk.manual", "@manual", nil),
				}
			}))
			n := modulestest.Start(t, mode, []modules.Module{m})
			n.Advance(t, 30*24*time.Hour+time.Minute)
			require.Len(t, got.withPrefix("clerk.bug"), 4)
			n.Restart(t, "clerk")
			n.Advance(t, 20*24*time.Hour)
			require.Len(t, got.withPrefix("clerk.bug"), 6)
			require.Greater(t, len(got.withPrefix("clerk.outage")), 1)
			require.Empty(t, got.withPrefix("clerk.manual"))
		})
	}
}

func TestAwaitEventsWaitsForDueTimers(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var got effects
	n := modulestest.Start(t, modulestest.InProcess,
		[]modules.Module{storeModule(), dunningModule().With(modules.On(becameOverdue, got.handler("overdue")))})
	for i := range 8 {
		buyAndAwait(t, n)
		require.NoError(t, n.Events().MoveTimer(t.Context(), becameOverdue.Name, "book", time.Now()))
		n.AwaitEvents(t)
		require.Len(t, got.withPrefix("overdue"), i+1)
	}
}
