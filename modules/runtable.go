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

// heldGracePeriod is how long a module that was stopped for a hand-over does not count as a fault. Its callers stop waiting long
// before that.
const heldGracePeriod = 10 * time.Second

// runTable records which modules are on the node now, and the latest run of each. It is safe for concurrent use: mu guards all fields
// below it.
type runTable struct {
	layout *layout
	inlets *inlets.Hub

	mu sync.Mutex
	// placed holds the latest run of each placed module in start order, even if that run has stopped. admin controls the outboxes of
	// these runs. A change replaces both values, so callers may use them without the lock.
	placed runList
	admin  *events.Admin
	// prepared holds the runs that Host.Prepare has wired and that have not started yet, by module.
	prepared map[string]*moduleRun
	// stopped has an entry for each module whose run has ended. The value is the error of a start that has failed since, or nil.
	stopped map[string]error
	// held records when each module was stopped for a hand-over.
	held     map[string]time.Time
	draining bool
}

func newRunTable(l *layout, inletHub *inlets.Hub, all runList) *runTable {
	t := &runTable{layout: l, inlets: inletHub, prepared: make(map[string]*moduleRun), stopped: make(map[string]error), held: make(map[string]time.Time)}
	t.setPlaced(all)
	return t
}

// setPlaced replaces the placed runs, and creates a new admin without the outboxes of held modules. The caller holds mu.
func (t *runTable) setPlaced(all runList) {
	t.placed = t.layout.inStartOrder(all)
	working := slices.DeleteFunc(slices.Clone(all), t.isHeld)
	t.admin = events.NewAdmin(working.outboxes(), t.layout.placement.subscribers())
	t.inlets.SetPlacedModules(all.moduleNames())
}

// isHeld reports whether the run's module is stopped for a hand-over. The caller holds mu.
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

// placedOnly and placedOrPrepared are the values for the parameter includePrepared of lookup.
const placedOnly, placedOrPrepared = false, true

// lookup returns the runs of the named modules in start order. It returns a NotFound error if one of the modules has no run.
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

// setDraining pauses or resumes all relays and inlets. A pause also applies to runs that are added later.
func (t *runTable) setDraining(on bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.draining = on
	t.inlets.SetDraining(on)
	for _, o := range slices.AppendSeq(slices.Clone(t.placed), maps.Values(t.prepared)).outboxes() {
		o.SetDraining(on)
	}
}

// put adds a new run. The run replaces the previous run of a placed module, and otherwise counts as prepared.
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

// recordStarted records the end of a start, which has failed if startErr is not nil. In either case the modules are then placed, and no
// longer held.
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

// recordStopped records that the runs have been stopped.
func (t *runTable) recordStopped(runs runList) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, run := range runs {
		t.stopped[run.name] = nil
	}
}

// recordHeld records that a module is stopped for a hand-over.
func (t *runTable) recordHeld(module string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped[module], t.held[module] = nil, time.Now()
	t.setPlaced(t.placed)
}

// state reports whether a module is stopped, and whether it is held.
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

// adjustFaults updates the faults that were found in the probed runs. It deletes the faults of runs that have been replaced or removed
// since the probe. It adds a fault for each stopped module, unless the module was stopped for a hand-over less than heldGracePeriod
// ago.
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
