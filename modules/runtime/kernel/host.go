package kernel

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/fx"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/erasure"
	"holon/modules/runtime/kernel/runmetrics"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/messaging/inlets"
	"holon/modules/runtime/messaging/watching"
	"holon/modules/runtime/work/failingwork"
	"holon/modules/runtime/work/flow"
	"holon/modules/runtime/work/scheduler"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/peers/mesh"
	"holon/transport/status"
)

// Host starts and stops the modules of one node. Its methods are called in these orders:
//   - To start the node: ClaimStores, OpenStores, ClaimHomes, Start, StartConsumers, StartRelays. A step that fails undoes its partial
//     work.
//   - To stop the node: StopRelays, StopConsumers, Shutdown, CloseStores.
//   - To restart some modules while the rest keep running: StopModules, StartModules.
//   - To add a module to a running node: Prepare, StartModules.
//   - To take a module away: Hold, Remove.
//
// The caller must not run two steps for the same module at once. It must not start or stop single modules while the whole node starts
// or stops. Methods that only read may be called at any time.
type Host struct {
	node     *nodeServices
	layout   *wiringLayout
	factory  *moduleRunFactory
	runs     *moduleRunTable
	health   healthChecker
	erasures *erasure.Hub
	// mesh is nil on a node that does not connect to other nodes.
	mesh *mesh.Node
	// claimHome gets the other nodes' agreement that only this node runs a module. The Host keeps the function from ClaimHomes, for
	// modules that restart or are added later.
	claimHome claimDatabaseOwnershipFunc
}

// optionalMeshParams is an fx parameter struct with the node's connections to other nodes. Mesh is nil on a node that runs alone.
type optionalMeshParams struct {
	fx.In

	Mesh *mesh.Node `optional:"true"`
}

// newHost creates the Host, and constructs the modules that the node starts with.
func newHost(
	l *wiringLayout, shared moduleComponents, values wiring.Values, d *dispatch.Dispatcher, a *adapter.Adapter, local *bus.Local, statuses *StatusTable, log *slog.Logger,
	registry prometheus.Registerer, hub *watching.Hub, inletHub *inlets.Hub, optional optionalMeshParams, node Node,
	erasures *erasure.Hub,
) (*Host, error) {
	metrics, err := runmetrics.New(registry)
	if err != nil {
		return nil, fmt.Errorf("register the metrics of modules: %w", err)
	}
	s := &nodeServices{dispatcher: d, adapter: a, localEvents: local, watchHub: hub, statuses: statuses, log: log}
	declared := sync.OnceValue(func() *release.Declarations { return declareWithBrokers(l.placement) })
	s.deployer = &deployer{declared: declared, placement: l.placement, version: node.Version, log: log}
	h := &Host{node: s, layout: l, factory: &moduleRunFactory{nodeServices: s, layout: l, values: values, metrics: metrics}, mesh: optional.Mesh}
	h.erasures = erasures
	l.hostCreated = true
	all, err := h.factory.constructInitialModules(shared)
	if err != nil {
		return nil, err
	}
	h.runs = newModuleRunTable(l, inletHub, all)
	h.health = healthChecker{nodeServices: s, runs: h.runs}
	statuses.setFaultsFunc(h.health.faultsForStatusReport)
	l.placement.warnAboutForbiddenCalls(log)
	return h, nil
}

// ClaimStores locks the modules' databases, so that a node fails early if another process uses its data.
func (h *Host) ClaimStores(ctx context.Context) error { return h.runs.modulesOnNode().lockStores(ctx) }

// OpenStores locks, opens and migrates the modules' databases. It first refuses a program with faults, and compares this release with the
// one that the databases have recorded.
func (h *Host) OpenStores(ctx context.Context) error {
	return h.runs.modulesOnNode().openStoresUnlessRefused(ctx, h.layout.placement.faults())
}

// CheckStores reports what OpenStores would refuse, and tries the pending migrations on copies. It opens and changes nothing.
func (h *Host) CheckStores(ctx context.Context) (release.Report, error) {
	return h.node.deployer.deployOf(h.runs.modulesOnNode()).Check(ctx, h.layout.placement.faults()...)
}

// ClaimHomes records in each module's SQLite database that only this node may run the module. A module on SQLite needs exactly one
// such node, called its home. A module on PostgreSQL has no home, because any node can run it.
//
// ClaimHomes calls claimHome for all databases concurrently, to get the agreement of the other nodes. If claimHome is nil, the other
// nodes are not consulted.
func (h *Host) ClaimHomes(ctx context.Context, claimHome func(context.Context, *moduledb.DB) error) error {
	h.claimHome = claimHome
	return h.runs.modulesOnNode().claimDatabaseOwnership(ctx, claimHome)
}

// CloseStores waits for the writes in flight, and closes the databases.
func (h *Host) CloseStores(ctx context.Context) error { return h.runs.modulesOnNode().closeStores(ctx) }

// Start starts the modules, each after its dependencies. For each module it runs the OnStart hooks, starts the background workers, and
// then begins to serve calls.
func (h *Host) Start(ctx context.Context) error { return h.runs.modulesOnNode().startModules(ctx) }

// Shutdown stops the modules in reverse start order. Each module gets up to its StopTimeout. The error names the modules that took
// longer, or whose hooks failed.
func (h *Host) Shutdown(ctx context.Context) error {
	all := h.runs.modulesOnNode()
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

// StopTimeout returns the maximum time that Shutdown can take with the modules that are on this node now.
func (h *Host) StopTimeout() time.Duration {
	sum := abandonedHandlersTimeout
	for _, run := range h.runs.modulesOnNode() {
		sum += abandonedHandlersTimeout + run.stopTimeout() + h.node.watchHub.StopSendingTimeout(run.name)
	}
	return sum
}

// StartConsumers starts each module's event consumer, which passes delivered events to the handlers of the module's subscribers.
func (h *Host) StartConsumers(ctx context.Context) error {
	return h.runs.modulesOnNode().startConsumers(ctx)
}

// StopConsumers stops the modules' event consumers, and waits for the event handlers that are running.
func (h *Host) StopConsumers() { h.runs.modulesOnNode().stopConsumers() }

// StartRelays starts to deliver the modules' events, and to receive messages from brokers.
func (h *Host) StartRelays(ctx context.Context) error { return h.runs.modulesOnNode().startRelays(ctx) }

// StopRelays stops receiving from brokers and delivering events. It waits for the responses to the deliveries in flight.
func (h *Host) StopRelays() { h.runs.modulesOnNode().stopRelays() }

// PauseRelays stops delivering events and receiving from brokers until ResumeRelays is called. Deliveries in flight are completed. If
// other nodes use the same database, they deliver this node's waiting events.
func (h *Host) PauseRelays() { h.runs.setDeliveryPaused(true) }

// ResumeRelays undoes PauseRelays. Deliveries continue immediately.
func (h *Host) ResumeRelays() { h.runs.setDeliveryPaused(false) }

// Withdraw immediately stops a module from accepting calls and requests. The node calls it when another node has taken over the
// module.
func (h *Host) Withdraw(module string) {
	h.node.dispatcher.Withdraw(module)
	h.node.adapter.Withdraw(module)
}

// StopModules stops the named modules and closes their databases. Calls to these modules then wait for a restart, or go to another
// node. Events for these modules wait too.
//
// If a name is not a module on this node, StopModules fails and stops nothing. After any other error the modules are still stopped.
func (h *Host) StopModules(ctx context.Context, names ...string) error {
	runs, err := h.runs.lookup(placedOnly, names...)
	if err != nil {
		return err
	}
	h.runs.recordStopped(runs)
	return runs.stopAndClose(ctx)
}

// StartModules starts modules that were stopped, or that [Host.Prepare] has newly constructed. A stopped module is constructed again
// first. If one module fails to start, all of the named modules are stopped.
//
// A newly constructed module counts as being on this node afterwards, even if its start has failed.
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
		if runs[index], err = h.reconstructIfStopped(ctx, run); err != nil {
			runs = runs[:index+1]
			return h.recordFailedStart(runs, errors.Join(err, runs.stopAndClose(ctx)))
		}
	}
	if err := runs.startAll(ctx, h.claimHome); err != nil {
		return h.recordFailedStart(runs, err)
	}
	h.runs.recordStarted(runs, nil)
	for _, run := range runs {
		h.Events().Wake(run.name)
	}
	return nil
}

// recordFailedStart marks the modules as stopped because their start has failed with cause. It returns cause.
func (h *Host) recordFailedStart(runs moduleRunList, cause error) error {
	h.runs.recordStarted(runs, cause)
	for _, run := range runs {
		h.node.statuses.Set(run.name, Stopping)
	}
	return cause
}

// CanRestart returns nil if StartModules can start the module again after StopModules. Otherwise the error gives the reason.
func (h *Host) CanRestart(module string) error {
	runs, err := h.runs.lookup(placedOnly, module)
	if err == nil && !runs[0].part.hasOwnApp {
		return status.New(status.Conflict, "module_not_restartable", "module %s restarts only with its node: %s", module, runs[0].part.nodeAppReason)
	}
	return err
}

// reconstructIfStopped constructs a stopped module again, so that it can restart. If the module is not stopped, the result is old. The
// result is always the module's latest instance, even together with an error.
func (h *Host) reconstructIfStopped(ctx context.Context, old *moduleRun) (*moduleRun, error) {
	stopped, forMove := h.runs.stopState(old.name)
	if !stopped {
		return old, nil
	}
	// Close the database of the previous instance again. If the database was busy when the module stopped, it is still locked.
	if err := errors.Join(h.CanRestart(old.name), moduleRunList{old}.stopAndClose(ctx)); err != nil {
		return old, err
	}
	run, err := h.factory.constructModule(old.part, forMove)
	if run == nil {
		return old, err
	}
	h.runs.addRun(run)
	return run, err
}

// StopRequest reports that a module has called fx.Shutdowner to stop its node.
type StopRequest struct {
	Module   string
	ExitCode int
}

// StopRequests returns the channel that receives a value when a module requests that its node stops.
func (h *Host) StopRequests() <-chan StopRequest { return h.layout.stopRequests }

// StoreOpenProgress returns the module whose database is being opened, and a description of the progress. Both are empty if no
// database is being opened.
func (h *Host) StoreOpenProgress() (module, progress string) {
	for _, s := range h.Stores() {
		if progress := s.Progress(); progress != "" {
			return s.Module(), progress
		}
	}
	return "", ""
}

// Stores returns the databases of this node's modules, sorted by module. The database of a stopped module is closed. The module gets a
// new *moduledb.DB when it restarts.
func (h *Host) Stores() []*moduledb.DB { return h.runs.modulesOnNode().stores() }

// Events returns the Admin with which operators inspect and control the delivery of this node's events. Do not keep the result: it is
// replaced whenever a module restarts, is added or is removed.
func (h *Host) Events() *delivery.Admin { return h.runs.eventAdmin() }

// Schedules returns the states of the schedules on this node, sorted by name. It omits those of stopped modules.
func (h *Host) Schedules(ctx context.Context) ([]scheduler.State, error) {
	all := []scheduler.State{}
	for _, scheduler := range activeRunners[*scheduler.Scheduler](h.runs) {
		states, err := scheduler.States(ctx)
		if err != nil {
			return nil, err
		}
		all = append(all, states...)
	}
	slices.SortFunc(all, func(a, b scheduler.State) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

// FailedSchedules returns the schedules that this node runs and whose last finished run failed. Unlike Schedules, it reads only memory.
func (h *Host) FailedSchedules() (failed []scheduler.State) {
	for _, scheduler := range activeRunners[*scheduler.Scheduler](h.runs) {
		failed = append(failed, scheduler.Failed()...)
	}
	return failed
}

// FailingWork returns the failing work of the modules' workers, which include those of flows. It reads only memory.
func (h *Host) FailingWork() (all []failingwork.Work) {
	type reportingRunner interface {
		Runner
		failingwork.Reporter
	}
	for _, r := range activeRunners[reportingRunner](h.runs) {
		all = append(all, r.FailingWork()...)
	}
	return all
}

// RunSchedule triggers the named schedule now. It reports whether this node has such a schedule.
func (h *Host) RunSchedule(name string) bool {
	return slices.ContainsFunc(activeRunners[*scheduler.Scheduler](h.runs), func(s *scheduler.Scheduler) bool { return s.Run(name) })
}

// Flows returns an operator's access to the runs of flows on this node. Do not keep the result, because it omits stopped modules.
func (h *Host) Flows() flow.Admin { return activeRunners[*flow.Upkeep](h.runs) }

// Check is the node's health check. It returns an error for each module that cannot work, by name, so the map is empty if all is well.
//
// Check probes all databases concurrently, and returns at the latest when ctx ends. Low disk space is not an error here, because the
// module can still serve some requests.
func (h *Host) Check(ctx context.Context) map[string]error { return h.health.check(ctx) }

// Inlets returns the state of each broker or webhook from which this node receives messages, sorted by name.
func (h *Host) Inlets() (states []InletState) {
	for _, s := range h.runs.inlets.InletStates() {
		states = append(states, InletState(s))
	}
	return states
}
