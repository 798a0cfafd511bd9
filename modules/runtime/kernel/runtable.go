package kernel

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/modules/runtime/messaging/inlets"
	"holon/transport/runtime/delivery"
	"holon/transport/status"
)

// moveGracePeriod is how long health checks ignore a module that was stopped in order to move to another node. Calls to the module
// time out long before this period ends.
const moveGracePeriod = 10 * time.Second

// moduleRunTable records which modules are on this node now, and holds the latest instance of each. It is safe for concurrent use: mu
// guards all fields below it.
type moduleRunTable struct {
	layout *wiringLayout
	inlets *inlets.Hub

	mu sync.Mutex
	// placed lists the modules on this node in start order, including stopped modules. admin lets operators control the outboxes of
	// these modules.
	//
	// Both values are replaced and never modified, so a caller may keep using them after releasing the lock.
	placed moduleRunList
	admin  *delivery.Admin
	// prepared holds the modules that are being added to this node, by name. They have been constructed, but not started yet.
	prepared map[string]*moduleRun
	// stopped has an entry for each stopped module. The value is nil, or the error of a failed attempt to start the module again.
	stopped map[string]error
	// stoppedForMove records, by module, when the module was stopped in order to move to another node.
	stoppedForMove map[string]time.Time
	draining       bool
}

func newModuleRunTable(l *wiringLayout, inletHub *inlets.Hub, all moduleRunList) *moduleRunTable {
	t := &moduleRunTable{layout: l, inlets: inletHub, prepared: make(map[string]*moduleRun), stopped: make(map[string]error), stoppedForMove: make(map[string]time.Time)}
	t.setModulesOnNode(all)
	return t
}

// setModulesOnNode replaces the list of the modules on this node. It also rebuilds t.admin, through which operators control the outboxes. The
// outboxes of modules that are moving to another node are left out. The caller holds mu.
func (t *moduleRunTable) setModulesOnNode(all moduleRunList) {
	t.placed = t.layout.inStartOrder(all)
	working := slices.DeleteFunc(slices.Clone(all), t.isStoppedForMove)
	t.admin = delivery.NewAdmin(working.outboxes(), t.layout.placement.subscribers())
	t.inlets.SetLocalModules(all.Names())
}

// isStoppedForMove reports whether the module was stopped in order to move to another node. The caller holds mu.
func (t *moduleRunTable) isStoppedForMove(run *moduleRun) bool {
	return !t.stoppedForMove[run.name].IsZero()
}

func (t *moduleRunTable) modulesOnNode() moduleRunList {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.placed
}

func (t *moduleRunTable) eventAdmin() *delivery.Admin {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.admin
}

// placedOnly and placedOrPrepared are the values of lookup's includePrepared argument. placedOnly finds only the modules on this node.
// placedOrPrepared also finds modules that are being added and have not started yet.
const placedOnly, placedOrPrepared = false, true

// lookup returns the named modules in start order. It returns a NotFound error if one of them is not on this node.
func (t *moduleRunTable) lookup(includePrepared bool, names ...string) (moduleRunList, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	candidates := t.placed
	if includePrepared {
		candidates = t.layout.inStartOrder(slices.AppendSeq(slices.Clone(candidates), maps.Values(t.prepared)))
	}
	for _, name := range names {
		if run := candidates.find(name); run == nil {
			placedNames := cmp.Or(strings.Join(t.placed.Names(), ", "), "none")
			return nil, status.New(status.NotFound, "module_not_here", "this node does not run a module %q: it runs %s", name, placedNames)
		}
	}
	return slices.DeleteFunc(slices.Clone(candidates), func(run *moduleRun) bool { return !slices.Contains(names, run.name) }), nil
}

// setDeliveryPaused pauses or resumes the delivery of events and the reading from brokers, for all modules. A pause also applies to modules
// that are added later.
func (t *moduleRunTable) setDeliveryPaused(draining bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.draining = draining
	t.inlets.SetDraining(draining)
	for _, o := range slices.AppendSeq(slices.Clone(t.placed), maps.Values(t.prepared)).outboxes() {
		o.SetDraining(draining)
	}
}

// addRun adds a newly constructed instance of a module to the table. If the module is already on this node, the new instance replaces
// the old instance. Otherwise it waits in t.prepared until it is started.
func (t *moduleRunTable) addRun(run *moduleRun) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, o := range run.Outboxes {
		o.SetDraining(t.draining)
	}
	delete(t.stopped, run.name)
	if t.placed.find(run.name) == nil {
		t.prepared[run.name] = run
		return
	}
	t.setModulesOnNode(append(t.placed.without(run.name), run))
}

// recordStarted records an attempt to start the modules. startErr is nil if the attempt has succeeded. Even after a failure the
// modules count as being on this node, and no longer as moving away.
func (t *moduleRunTable) recordStarted(runs moduleRunList, startErr error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := t.placed
	for _, run := range runs {
		all = append(all.without(run.name), run)
		delete(t.prepared, run.name)
		delete(t.stoppedForMove, run.name)
		if startErr != nil {
			t.stopped[run.name] = startErr
		}
	}
	t.setModulesOnNode(all)
}

// recordStopped marks the modules as stopped.
func (t *moduleRunTable) recordStopped(runs moduleRunList) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, run := range runs {
		t.stopped[run.name] = nil
	}
}

// recordStoppedForMove records that a module has been stopped in order to move to another node.
func (t *moduleRunTable) recordStoppedForMove(module string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped[module], t.stoppedForMove[module] = nil, time.Now()
	t.setModulesOnNode(t.placed)
}

// stopState reports whether a module is stopped, and whether the reason is a move to another node.
func (t *moduleRunTable) stopState(module string) (stopped, forMove bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, stopped = t.stopped[module]
	_, forMove = t.stoppedForMove[module]
	return stopped, forMove
}

// remove deletes all entries of a module.
func (t *moduleRunTable) remove(module string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.prepared, module)
	delete(t.stopped, module)
	delete(t.stoppedForMove, module)
	t.setModulesOnNode(t.placed.without(module))
}

// updateHealthErrors corrects the result of a health check for changes that happened while the check ran. faults holds the errors by
// module, and probed lists the modules that were checked.
//
// The error of a module that has since been restarted or removed is deleted. Each stopped module gets an error. A module that is
// moving to another node has no error during moveGracePeriod.
func (t *moduleRunTable) updateHealthErrors(faults map[string]error, probed moduleRunList) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(faults, func(module string, _ error) bool {
		return probed.find(module) != t.placed.find(module) || t.placed.find(module) == nil
	})
	for module, startErr := range t.stopped {
		if faults[module] = errStopped; startErr != nil {
			faults[module] = fmt.Errorf("%w: %w", errStopped, startErr)
		}
	}
	for module, since := range t.stoppedForMove {
		if time.Since(since) < moveGracePeriod {
			delete(faults, module)
		}
	}
}

// activeRunners returns the workers of type R of the modules that are not stopped.
func activeRunners[R Runner](t *moduleRunTable) []R {
	t.mu.Lock()
	defer t.mu.Unlock()
	active := slices.DeleteFunc(slices.Clone(t.placed), func(run *moduleRun) bool {
		_, stopped := t.stopped[run.name]
		return stopped
	})
	return collectFromModules(active, runnersOfType[R])
}
