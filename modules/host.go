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
	node    *nodeServices
	layout  *layout
	factory *runFactory
	runs    *runTable
	health  healthChecker
	// mesh is nil on a node that knows no others.
	mesh *mesh.Node
	// claimHome is that of ClaimHomes, for later runs.
	claimHome claimHomeFunc
}

// optionalMesh is a node's end of the connections to others, if it has any.
type optionalMesh struct {
	fx.In

	Mesh *mesh.Node `optional:"true"`
}

func newHost(
	l *layout, shared components, values wiring.Values, d *rpc.Dispatcher, a *adapter.Adapter, local *events.Local, statuses *StatusTable, log *slog.Logger,
	registry prometheus.Registerer, hub *watching.Hub, inletHub *inlets.Hub, optional optionalMesh,
) (*Host, error) {
	metrics, err := runmetrics.New(registry)
	if err != nil {
		return nil, fmt.Errorf("register the metrics of modules: %w", err)
	}
	s := &nodeServices{dispatcher: d, adapter: a, localEvents: local, watchHub: hub, statuses: statuses, log: log}
	h := &Host{node: s, layout: l, factory: &runFactory{nodeServices: s, layout: l, values: values, metrics: metrics}, mesh: optional.Mesh}
	l.hostCreated = true
	all, err := h.factory.newFirstRuns(shared)
	if err != nil {
		return nil, err
	}
	h.runs = newRunTable(l, inletHub, all)
	h.health = healthChecker{nodeServices: s, runs: h.runs}
	statuses.setFaultsFunc(h.health.faultsWithLowDisks)
	l.warnAboutSharedValues(log)
	warnAboutUnboundMethods(log, l.placement.All)
	return h, nil
}

// ClaimStores locks the modules' databases: a node whose data another has learns it at once.
func (h *Host) ClaimStores(ctx context.Context) error { return h.runs.placedRuns().claimStores(ctx) }

// OpenStores locks, opens and migrates the modules' databases.
func (h *Host) OpenStores(ctx context.Context) error { return h.runs.placedRuns().openStores(ctx) }

// ClaimHomes makes this node the home of its modules: agree settles each with the others. Nil agrees with nobody.
func (h *Host) ClaimHomes(ctx context.Context, claimHome func(context.Context, *storage.DB) error) error {
	h.claimHome = claimHome
	return h.runs.placedRuns().claimHomes(ctx, claimHome)
}

// CloseStores finishes what is being written and closes the databases.
func (h *Host) CloseStores(ctx context.Context) error { return h.runs.placedRuns().closeStores(ctx) }

// Start runs each module's OnStart hooks, starts its Runner and opens it to calls, after the modules that it needs.
func (h *Host) Start(ctx context.Context) error { return h.runs.placedRuns().startModules(ctx) }

// Shutdown undoes Start in reverse order. Each module has its StopTimeout; the error names those that took longer or whose hooks failed.
func (h *Host) Shutdown(ctx context.Context) error {
	all := h.runs.placedRuns()
	for _, run := range all {
		h.node.adapter.Withdraw(run.name)
	}
	handlers, cancel := context.WithTimeout(ctx, abandonedHandlersTimeout)
	defer cancel()
	if err := h.node.adapter.Stop(handlers); err != nil {
		h.node.log.Warn("a handler still runs although its client has disconnected", "err", err)
	}
	return all.stopModules(ctx, abandonedHandlersTimeout)
}

// Stop is Shutdown for a caller that wants the error logged.
func (h *Host) Stop() {
	if err := h.Shutdown(context.Background()); err != nil {
		h.node.log.Error("a module did not stop cleanly", "err", err)
	}
}

// StopTimeout is the longest that Shutdown can take with the modules that the node has now.
func (h *Host) StopTimeout() time.Duration {
	sum := abandonedHandlersTimeout
	for _, run := range h.runs.placedRuns() {
		sum += abandonedHandlersTimeout + run.stopTimeout() + h.node.watchHub.CloseTimeout(run.name)
	}
	return sum
}

// StartRouters opens the modules to events.
func (h *Host) StartRouters(ctx context.Context) error { return h.runs.placedRuns().startRouters(ctx) }

// StopRouters closes the modules to events and waits for the handlers at work.
func (h *Host) StopRouters() { h.runs.placedRuns().stopRouters() }

// StartRelays begins to deliver the modules' events, and to receive from brokers.
func (h *Host) StartRelays(ctx context.Context) error { return h.runs.placedRuns().startRelays(ctx) }

// StopRelays stops receiving from brokers, hands no more events over and waits for the answers to those under way.
func (h *Host) StopRelays() { h.runs.placedRuns().stopRelays() }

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
	runs, err := h.runs.lookup(placedOnly, names...)
	if err != nil {
		return err
	}
	h.runs.markStopped(runs)
	return runs.stopAndClose(ctx)
}

// StartModules starts modules that do not run. One that has run before is wired anew. If one fails, all of them are stopped. A prepared
// module is placed when StartModules returns, also if it has failed.
func (h *Host) StartModules(ctx context.Context, names ...string) error {
	runs, err := h.runs.lookup(placedOrPrepared, names...)
	if err != nil {
		return err
	}
	for _, run := range runs {
		if run.running {
			return status.New(status.Conflict, "module_running", "module %s is already running", run.name)
		}
	}
	for index, run := range runs {
		if runs[index], err = h.replaceStoppedRun(ctx, run); err != nil {
			runs = runs[:index+1]
			return h.recordFailedStart(runs, errors.Join(err, runs.stopAndClose(ctx)))
		}
	}
	if err := runs.startAll(ctx, h.claimHome); err != nil {
		return h.recordFailedStart(runs, err)
	}
	h.runs.markStarted(runs, nil)
	for _, run := range runs {
		h.Events().Wake(run.name)
	}
	return nil
}

// recordFailedStart records why modules did not start, and returns that.
func (h *Host) recordFailedStart(runs runList, cause error) error {
	h.runs.markStarted(runs, cause)
	for _, run := range runs {
		h.node.statuses.Set(run.name, Stopping)
	}
	return cause
}

// CanRestart returns nil if StartModules can follow StopModules for a module, and otherwise why not.
func (h *Host) CanRestart(module string) error {
	runs, err := h.runs.lookup(placedOnly, module)
	if err == nil && !runs[0].part.hasOwnApp {
		return status.New(status.Conflict, "module_not_restartable", "module %s restarts only with its node: %s", module, runs[0].part.pinReason)
	}
	return err
}

// replaceStoppedRun replaces a run that has stopped. It returns the module's latest run, also with an error.
func (h *Host) replaceStoppedRun(ctx context.Context, old *moduleRun) (*moduleRun, error) {
	stopped, held := h.runs.state(old.name)
	if !stopped {
		return old, nil
	}
	// A store that was busy at the stop is still locked.
	if err := errors.Join(h.CanRestart(old.name), runList{old}.stopAndClose(ctx)); err != nil {
		return old, err
	}
	run, err := h.factory.newRun(old.part, held)
	if run == nil {
		return old, err
	}
	h.runs.put(run)
	return run, err
}

// StopRequest is a module's call of fx.Shutdowner.
type StopRequest struct {
	Module   string
	ExitCode int
}

// StopRequests gets a value when a module asks its node to stop.
func (h *Host) StopRequests() <-chan StopRequest { return h.layout.stopRequests }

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
func (h *Host) Stores() []*storage.DB { return h.runs.placedRuns().stores() }

// Events controls the deliveries of this node. There is a new one whenever a module starts again, comes or leaves.
func (h *Host) Events() *events.Admin { return h.runs.eventAdmin() }

// Schedules returns those of this node's modules, sorted by name. A stopped module has none.
func (h *Host) Schedules(ctx context.Context) ([]schedule.State, error) {
	all := []schedule.State{}
	for _, scheduler := range h.runs.schedulers() {
		runs, err := scheduler.States(ctx)
		if err != nil {
			return nil, err
		}
		all = append(all, runs...)
	}
	slices.SortFunc(all, func(a, scheduler schedule.State) int { return strings.Compare(a.Name, scheduler.Name) })
	return all, nil
}

// RunSchedule has a schedule run now, and reports whether this node has one of that name.
func (h *Host) RunSchedule(name string) bool {
	return slices.ContainsFunc(h.runs.schedulers(), func(s *schedule.Scheduler) bool { return s.Run(name) })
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
