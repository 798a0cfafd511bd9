package modules

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/fx"

	"holon/modules/internal/inlets"
	"holon/modules/internal/runmetrics"
	"holon/modules/internal/watching"
	"holon/modules/internal/wiring"
	"holon/modules/storage"
	"holon/modules/storage/schedule"
	"holon/transport/adapter"
	"holon/transport/events"
	"holon/transport/mesh"
	"holon/transport/rpc"
	"holon/transport/status"
)

// Host starts and stops the modules placed on a node. Its steps are called in order by the node's boot; each undoes
// its half-work when it fails. StartModules and StopModules take the same steps for some modules while the others run.
// Prepare and StartModules add a module to a node that runs; Hold and Remove take one away.
//
// The caller takes one step at a time for each module, and none while the node starts or stops. The methods that only look may be called at
// any time.
type Host struct {
	node    *services
	layout  *layout
	factory *factory
	runs    *roster
	health  healthChecker
	// mesh is nil on a node that knows no others.
	mesh *mesh.Node
	// agree is that of SettleStores, for later runs.
	agree agreement
}

// meshed is a node's end of the connections to others, if it has any.
type meshed struct {
	fx.In

	Mesh *mesh.Node `optional:"true"`
}

func newHost(
	l *layout, shared placed, values wiring.Values, d *rpc.Dispatcher, a *adapter.Adapter, local *events.Local, b *StatusTable, log *slog.Logger,
	registry prometheus.Registerer, hub *watching.Hub, in *inlets.Hub, others meshed,
) (*Host, error) {
	metrics, err := runmetrics.New(registry)
	if err != nil {
		return nil, fmt.Errorf("register the metrics of modules: %w", err)
	}
	s := &services{dispatcher: d, adapter: a, local: local, hub: hub, board: b, log: log}
	h := &Host{node: s, layout: l, factory: &factory{services: s, layout: l, values: values, metrics: metrics}, mesh: others.Mesh}
	l.hosted = true
	all, err := h.factory.first(shared)
	if err != nil {
		return nil, err
	}
	h.runs = newRoster(l, in, all)
	h.health = healthChecker{services: s, runs: h.runs}
	b.watch(h.health.faults)
	l.warn(log)
	warnOfUnbound(log, l.place.All)
	return h, nil
}

// ClaimStores locks the modules' databases: a node whose data another has learns it at once.
func (h *Host) ClaimStores(ctx context.Context) error { return h.runs.instances().claimStores(ctx) }

// OpenStores locks, opens and migrates the modules' databases.
func (h *Host) OpenStores(ctx context.Context) error { return h.runs.instances().openStores(ctx) }

// SettleStores makes this node the home of its modules: agree settles each with the others. Nil agrees with nobody.
func (h *Host) SettleStores(ctx context.Context, agree func(context.Context, *storage.DB) error) error {
	h.agree = agree
	return h.runs.instances().settleStores(ctx, agree)
}

// CloseStores finishes what is being written and closes the databases.
func (h *Host) CloseStores(ctx context.Context) error { return h.runs.instances().closeStores(ctx) }

// Start runs each module's OnStart hooks, starts its Runner and opens it to calls, after the modules that it needs.
func (h *Host) Start(ctx context.Context) error { return h.runs.instances().start(ctx) }

// Shutdown undoes Start in reverse order. Each module has its StopTimeout; the error names those that took longer or whose hooks failed.
func (h *Host) Shutdown(ctx context.Context) error {
	all := h.runs.instances()
	for _, i := range all {
		h.node.adapter.Withdraw(i.name)
	}
	handlers, cancel := context.WithTimeout(ctx, handlersPatience)
	defer cancel()
	if err := h.node.adapter.Stop(handlers); err != nil {
		h.node.log.Warn("a handler still runs although its client has disconnected", "err", err)
	}
	return all.stop(ctx, handlersPatience)
}

// Stop is Shutdown for a caller that wants the error logged.
func (h *Host) Stop() {
	if err := h.Shutdown(context.Background()); err != nil {
		h.node.log.Error("a module did not stop cleanly", "err", err)
	}
}

// StopTimeout is the longest that Shutdown can take with the modules that the node has now.
func (h *Host) StopTimeout() time.Duration {
	sum := handlersPatience
	for _, i := range h.runs.instances() {
		sum += handlersPatience + i.stopTimeout() + h.node.hub.CloseTimeout(i.name)
	}
	return sum
}

// StartRouters opens the modules to events.
func (h *Host) StartRouters(ctx context.Context) error { return h.runs.instances().startRouters(ctx) }

// StopRouters closes the modules to events and waits for the handlers at work.
func (h *Host) StopRouters() { h.runs.instances().stopRouters() }

// StartRelays begins to deliver the modules' events, and to receive from brokers.
func (h *Host) StartRelays(ctx context.Context) error { return h.runs.instances().startRelays(ctx) }

// StopRelays stops receiving from brokers, hands no more events over and waits for the answers to those under way.
func (h *Host) StopRelays() { h.runs.instances().stopRelays() }

// PauseRelays hands no more events over and receives nothing from brokers until ResumeRelays. What is under way is finished. Other nodes
// that share a module's database take over this node's events.
func (h *Host) PauseRelays() { h.runs.setDraining(true) }

// ResumeRelays hands over again, at once.
func (h *Host) ResumeRelays() { h.runs.setDraining(false) }

// Withdraw closes a module to calls at once, when another node has taken its place.
func (h *Host) Withdraw(module string) {
	h.node.dispatcher.Withdraw(module)
	h.node.adapter.Withdraw(module)
}

// StopModules ends the runs of these modules and closes their databases. Calls to them wait for the next run or go to another node, and
// their events wait. The modules are stopped also when it returns an error.
func (h *Host) StopModules(ctx context.Context, names ...string) error {
	some, err := h.runs.choose(placedOnly, names...)
	if err != nil {
		return err
	}
	h.runs.stop(some)
	return some.down(ctx)
}

// StartModules starts modules that do not run. One that has run before is wired anew. If one fails, all of them are stopped. A prepared
// module is placed when StartModules returns, also if it has failed.
func (h *Host) StartModules(ctx context.Context, names ...string) error {
	some, err := h.runs.choose(placedOrPrepared, names...)
	if err != nil {
		return err
	}
	for _, i := range some {
		if i.running {
			return status.New(status.Conflict, "module_running", "module %s runs already", i.name)
		}
	}
	for at, i := range some {
		if some[at], err = h.renew(ctx, i); err != nil {
			some = some[:at+1]
			return h.failed(some, errors.Join(err, some.down(ctx)))
		}
	}
	if err := some.up(ctx, h.agree); err != nil {
		return h.failed(some, err)
	}
	h.runs.started(some, nil)
	for _, i := range some {
		h.Events().Wake(i.name)
	}
	return nil
}

// failed records why modules did not start, and returns that.
func (h *Host) failed(some instances, why error) error {
	h.runs.started(some, why)
	for _, i := range some {
		h.node.board.Set(i.name, Stopping)
	}
	return why
}

// CanRestart returns nil if StartModules can follow StopModules for a module, and otherwise why not.
func (h *Host) CanRestart(module string) error {
	some, err := h.runs.choose(placedOnly, module)
	if err == nil && !some[0].part.ownApp {
		return status.New(status.Conflict, "module_not_restartable", "module %s restarts only with its node: %s", module, some[0].part.why)
	}
	return err
}

// renew replaces a run that has stopped. It returns the module's latest run, also with an error.
func (h *Host) renew(ctx context.Context, old *instance) (*instance, error) {
	stopped, held := h.runs.state(old.name)
	if !stopped {
		return old, nil
	}
	// A store that was busy at the stop is still locked.
	if err := errors.Join(h.CanRestart(old.name), instances{old}.down(ctx)); err != nil {
		return old, err
	}
	i, err := h.factory.next(old.part, held)
	if i == nil {
		return old, err
	}
	h.runs.put(i)
	return i, err
}

// StopRequest is a module's call of fx.Shutdowner.
type StopRequest struct {
	Module   string
	ExitCode int
}

// StopRequests gets a value when a module asks its node to stop.
func (h *Host) StopRequests() <-chan StopRequest { return h.layout.stops }

// Opening says which module's database is being opened and how far that is, both empty for none.
func (h *Host) Opening() (module, progress string) {
	for _, s := range h.Stores() {
		if progress := s.Progress(); progress != "" {
			return s.Module(), progress
		}
	}
	return "", ""
}

// Stores returns the databases of this node, sorted by module. That of a stopped module is closed, and its next run has another.
func (h *Host) Stores() []*storage.DB { return h.runs.instances().stores() }

// Events controls the deliveries of this node. There is a new one whenever a module starts again, comes or leaves.
func (h *Host) Events() *events.Admin { return h.runs.events() }

// Schedules returns those of this node's modules, sorted by name. A stopped module has none.
func (h *Host) Schedules(ctx context.Context) ([]schedule.State, error) {
	all := []schedule.State{}
	for _, b := range h.runs.books() {
		some, err := b.States(ctx)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	slices.SortFunc(all, func(a, b schedule.State) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

// RunSchedule has a schedule run now, and reports whether this node has one of that name.
func (h *Host) RunSchedule(name string) bool {
	return slices.ContainsFunc(h.runs.books(), func(b *schedule.Scheduler) bool { return b.Run(name) })
}

// Check tells whether the modules can work: nil, or what keeps them from it by module. It asks only for what is on
// this node, all of it at once, and no longer than ctx lasts. A disk that is low keeps nobody from serving what it can.
func (h *Host) Check(ctx context.Context) map[string]error { return h.health.check(ctx) }

// Inlets returns the inlets of this node's modules, sorted by name.
func (h *Host) Inlets() (states []InletState) {
	for _, s := range h.runs.inlets.States() {
		states = append(states, InletState(s))
	}
	return states
}
