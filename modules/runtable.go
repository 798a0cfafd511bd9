package modules

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/modules/internal/inlets"
	"holon/modules/storage/schedule"
	"holon/transport/events"
	"holon/transport/status"
)

// heldGracePeriod is how long health checks ignore a module that was stopped in order to move to another node. Calls to the module
// time out long before this period ends.
const heldGracePeriod = 10 * time.Second

// runTable records which modules are on this node now, and holds the latest moduleRun of each. It is safe for concurrent use: mu
// guards all fields below it.
type runTable struct {
	layout *layout
	inlets *inlets.Hub

	mu sync.Mutex
	// placed lists the modules on this node in start order, including stopped modules. admin controls their outboxes. Both values are
	// replaced and never modified, so a caller may keep using them after it has released the lock.
	placed runList
	admin  *events.Admin
	// prepared holds the modules that Host.Prepare has constructed and that have not started yet, by name.
	prepared map[string]*moduleRun
	// stopped has an entry for each stopped module. The value is nil, or the error of a failed attempt to start the module again.
	stopped map[string]error
	// held records, by module, when the module was stopped in order to move to another node.
	held     map[string]time.Time
	draining bool
}

func newRunTable(l *layout, inletHub *inlets.Hub, all runList) *runTable {
	t := &runTable{layout: l, inlets: inletHub, prepared: make(map[string]*moduleRun), stopped: make(map[string]error), held: make(map[string]time.Time)}
	t.setPlaced(all)
	return t
}

// setPlaced replaces the list of the modules on this node. It also replaces t.admin, leaving out the outboxes of modules that are
// moving to another node. The caller holds mu.
func (t *runTable) setPlaced(all runList) {
	t.placed = t.layout.inStartOrder(all)
	working := slices.DeleteFunc(slices.Clone(all), t.isHeld)
	t.admin = events.NewAdmin(working.outboxes(), t.layout.placement.subscribers())
	t.inlets.SetPlacedModules(all.moduleNames())
}

// isHeld reports whether the module was stopped in order to move to another node. The caller holds mu.
func (t *runTable) isHeld(run *moduleRun) bool { return !t.held[run.name].IsZero() }

func (t *runTable) placedRuns() runList {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.placed
}

func (t *runTable) eventAdmin() *events.Admin {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.admin
}

// placedOnly and placedOrPrepared are arguments for lookup. placedOnly finds only the modules on this node. placedOrPrepared also
// finds the modules that Host.Prepare has constructed and that have not started yet.
const placedOnly, placedOrPrepared = false, true

// lookup returns the named modules in start order. It returns a NotFound error if one of them is not on this node.
func (t *runTable) lookup(includePrepared bool, names ...string) (runList, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	candidates := t.placed
	if includePrepared {
		candidates = t.layout.inStartOrder(slices.AppendSeq(slices.Clone(candidates), maps.Values(t.prepared)))
	}
	for _, name := range names {
		if run := candidates.find(name); run == nil || run.part == nil {
			placedNames := cmp.Or(strings.Join(t.placed.moduleNames(), ", "), "none")
			return nil, status.New(status.NotFound, "module_not_here", "this node does not run a module %q: it runs %s", name, placedNames)
		}
	}
	return slices.DeleteFunc(slices.Clone(candidates), func(run *moduleRun) bool { return !slices.Contains(names, run.name) }), nil
}

// setDraining pauses or resumes the delivery of events and the reading from brokers, for all modules. A pause also applies to modules
// that are added later.
func (t *runTable) setDraining(on bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.draining = on
	t.inlets.SetDraining(on)
	for _, o := range slices.AppendSeq(slices.Clone(t.placed), maps.Values(t.prepared)).outboxes() {
		o.SetDraining(on)
	}
}

// put adds a newly constructed module to the table. If the module is already on this node, the new moduleRun replaces its old one.
// Otherwise the module waits in t.prepared until it is started.
func (t *runTable) put(run *moduleRun) {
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
	t.setPlaced(append(t.placed.without(run.name), run))
}

// recordStarted records an attempt to start the modules. startErr is nil if the attempt has succeeded. Even after a failure the
// modules count as being on this node, and no longer as moving away.
func (t *runTable) recordStarted(runs runList, startErr error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := t.placed
	for _, run := range runs {
		all = append(all.without(run.name), run)
		delete(t.prepared, run.name)
		delete(t.held, run.name)
		if startErr != nil {
			t.stopped[run.name] = startErr
		}
	}
	t.setPlaced(all)
}

// recordStopped marks the modules as stopped.
func (t *runTable) recordStopped(runs runList) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, run := range runs {
		t.stopped[run.name] = nil
	}
}

// recordHeld records that a module has been stopped in order to move to another node.
func (t *runTable) recordHeld(module string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped[module], t.held[module] = nil, time.Now()
	t.setPlaced(t.placed)
}

// state reports whether a module is stopped, and whether the reason is a move to another node.
func (t *runTable) state(module string) (stopped, held bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, stopped = t.stopped[module]
	_, held = t.held[module]
	return stopped, held
}

// remove deletes all entries of a module.
func (t *runTable) remove(module string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.prepared, module)
	delete(t.stopped, module)
	delete(t.held, module)
	t.setPlaced(t.placed.without(module))
}

// adjustFaults brings the result of a health check up to date. faults holds the errors by module, and probed lists the modules that
// were checked.
//
// It deletes the errors of modules that have been restarted or removed since the check. It adds an error for each stopped module. A
// module that was stopped for a move to another node has no error during heldGracePeriod.
func (t *runTable) adjustFaults(faults map[string]error, probed runList) {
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
	for module, since := range t.held {
		if time.Since(since) < heldGracePeriod {
			delete(faults, module)
		}
	}
}

// schedulers returns the schedulers of the modules that are not stopped.
func (t *runTable) schedulers() []*schedule.Scheduler {
	t.mu.Lock()
	defer t.mu.Unlock()
	active := slices.DeleteFunc(slices.Clone(t.placed), func(run *moduleRun) bool {
		_, stopped := t.stopped[run.name]
		return stopped
	})
	return collect(active, runnersOfType[*schedule.Scheduler])
}
