package modulestest

import (
	"context"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/messaging/watching"
	"holon/modules/runtime/work/flow"
	"holon/modules/runtime/work/scheduler"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/http/httpapi"
)

// holonNode is one holon node in a test. The public type [Node] wraps a single holonNode, or one for each module if the modules
// communicate over sockets.
type holonNode struct {
	placed     []string
	api        *httpapi.API
	dispatcher *dispatch.Dispatcher
	adapter    *adapter.Adapter
	host       *kernel.Host
	watchHub   *watching.Hub
	clock      *kernel.ScheduleClock
	metrics    *prometheus.Registry
	// stop stops the node's modules and returns the result. If a module has already requested a shutdown, stop only waits for that
	// shutdown.
	stop func() error
}

// newHolonNode constructs a holon node that will run the modules named in modulesToRun. The node gets the settings of all modules,
// because the gateway serves the routes of every module.
func newHolonNode(t *testing.T, c *config, all []kernel.Module, modulesToRun []string, strict bool, extra ...fx.Option) *holonNode {
	t.Helper()
	p := kernel.Placement{
		All: slices.Concat(all, c.elsewhere), Placed: modulesToRun, Settings: make(map[string]any), Strict: strict, Delivery: model.DefaultSettings(),
		Inlets: c.inlets, SMTP: c.smtp, Testing: true,
	}
	p.Delivery.MinFree = 0 // tests must not depend on the free disk space
	for _, change := range c.deliveryChanges {
		change(&p.Delivery)
	}
	for _, m := range p.All {
		if m.Settings == nil {
			continue
		}
		s := m.Settings()
		if change, ok := c.settingsChanges[m.Name]; ok {
			change(s)
		}
		p.Settings[m.Name] = s
	}
	u := &holonNode{placed: modulesToRun, metrics: prometheus.NewRegistry(), stop: func() error { return nil }}
	var out struct {
		fx.In

		API *httpapi.API `optional:"true"`
	}
	flowHooks := flow.TestHooks{Crash: c.crashHook, OnParked: c.parkedRuns.add, IsStrict: true}
	require.NoError(t, p.Wire(c.log, wiring.Group(extra...), wiring.Populate(&out, &u.dispatcher, &u.adapter, &u.host, &u.watchHub, &u.clock),
		wiring.ExportValues(flowHooks, &c.mailbox, modules.Node{Name: "test", Version: "test", Boot: "boot", DataDir: c.dir, Dir: c.dir, InDevelopment: true,
			Server: postgresConnector(t, c.database)}),
		wiring.Export(func() prometheus.Registerer { return u.metrics })))
	u.api = out.API
	if u.api != nil {
		u.api.CheckReplies(func(_ context.Context, mismatch error) { t.Error(mismatch) })
	}
	return u
}

// start starts the node's modules. They run until u.stop is called, or until a module calls fx.Shutdowner.
func (u *holonNode) start(ctx context.Context) error {
	if err := u.host.StartModules(ctx, u.placed...); err != nil {
		return err
	}
	stopCalled, stopped := make(chan struct{}), make(chan error)
	go func() {
		select {
		case <-stopCalled:
		case <-u.host.StopRequests():
		}
		stopped <- u.host.StopModules(context.WithoutCancel(ctx), u.placed...)
	}()
	u.stop = sync.OnceValue(func() error {
		close(stopCalled)
		return <-stopped
	})
	return nil
}

// untilNextWork returns the time until the node's next timer, retry or schedule is due, or 0 while the node has work to do.
func (u *holonNode) untilNextWork(t *testing.T) time.Duration {
	t.Helper()
	schedules, err := u.host.Schedules(t.Context()) // first, because a run may publish events
	require.NoError(t, err)
	next, err := u.host.Events().ShortenWaits(t.Context(), 0)
	require.NoError(t, err)
	for _, s := range schedules {
		next = min(next, untilNextRun(s, u.clock.Now()))
	}
	return next
}

// untilNextRun returns 0 while a schedule is starting, due or running. The backoff of an outage does not count, or moving by a month would
// try the run thousands of times.
func untilNextRun(s scheduler.State, now time.Time) time.Duration {
	due := s.Due()
	if s.Retry.Outages > 0 && due.After(now) {
		due = s.Next
	}
	switch {
	case s.IsRunning():
		return 0
	case due.IsZero() && s.Cron == scheduler.Manual:
		return math.MaxInt64
	default:
		return max(due.Sub(now), 0)
	}
}

// openDeliveries reports whether the jobs of flows have open deliveries, and whether any other subscriber has.
func (u *holonNode) openDeliveries(t *testing.T) (ofFlows, ofOthers bool) {
	t.Helper()
	backlog, err := u.host.Events().Backlog(t.Context())
	require.NoError(t, err)
	for _, b := range backlog {
		switch {
		case b.Open == 0:
		case u.host.Flows().Has(b.Subscriber):
			ofFlows = true
		default:
			ofOthers = true
		}
	}
	return ofFlows, ofOthers
}

// hasPendingEvents reports whether a timer is due or a delivery is open. A run that waits for a service or a release does not count.
func (u *holonNode) hasPendingEvents(t *testing.T) bool {
	t.Helper()
	timers, err := u.host.Events().Timers(t.Context(), "", "", 1) // first, because a timer that fires adds to the backlog
	require.NoError(t, err)
	hasDueTimer := len(timers) > 0 && timers[0].Due.Before(time.Now())
	ofFlows, ofOthers := u.openDeliveries(t)
	if hasDueTimer || ofOthers || !ofFlows {
		return hasDueTimer || ofOthers
	}
	for range 2 { // as in Node.awaitIdle
		next, err := u.host.Events().ShortenWaits(t.Context(), 0)
		require.NoError(t, err)
		if next == 0 {
			return true
		}
	}
	stillOfFlows, ofOthers := u.openDeliveries(t)
	return ofOthers || !stillOfFlows // a job that has just ended may have left work on another node
}
