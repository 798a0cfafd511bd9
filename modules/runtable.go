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

// heldGracePeriod is how long a held module does not count as a fault. Its callers have stopped waiting long before.
const heldGracePeriod = 10 * time.Second

// runTable knows which modules a node has now, and the latest run of each. It is safe for concurrent use.
type runTable struct {
	layout *layout
	inlets *inlets.Hub

	mu sync.Mutex
	// placed has the latest run of each placed module, also of one that has stopped. A change replaces the slice and the office.
	placed runList
	admin  *events.Admin
	// prepared are the runs of modules that may come.
	prepared map[string]*moduleRun
	// stopped has the modules whose runs have ended, with the error of a start that failed since.
	stopped map[string]error
	// held has the modules that were stopped for a hand-over, and when.
	held     map[string]time.Time
	draining bool
}

func newRunTable(l *layout, in *inlets.Hub, all runList) *runTable {
	r := &runTable{layout: l, inlets: in, prepared: make(map[string]*moduleRun), stopped: make(map[string]error), held: make(map[string]time.Time)}
	r.setPlaced(all)
	return r
}

// setPlaced replaces the runs. The caller holds mu.
func (t *runTable) setPlaced(all runList) {
	t.placed = t.layout.inStartOrder(all)
	working := slices.DeleteFunc(slices.Clone(all), t.isHeld)
	t.admin = events.NewAdmin(working.outboxes(), t.layout.placement.subscribers())
	t.inlets.SetPlacedModules(all.moduleNames())
}

// isHeld needs mu held.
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

// The values of mayBePrepared.
const placedOnly, placedOrPrepared = false, true

// lookup returns the runs of these modules, in the order of a start. A prepared module counts only if it may.
func (t *runTable) lookup(includePrepared bool, names ...string) (runList, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	candidates := t.placed
	if includePrepared {
		candidates = t.layout.inStartOrder(slices.AppendSeq(slices.Clone(candidates), maps.Values(t.prepared)))
	}
	for _, name := range names {
		if run := candidates.find(name); run == nil || run.part == nil {
			runs := cmp.Or(strings.Join(t.placed.moduleNames(), ", "), "none")
			return nil, status.New(status.NotFound, "module_not_here", "this node does not run a module %q: it runs %s", name, runs)
		}
	}
	return slices.DeleteFunc(slices.Clone(candidates), func(run *moduleRun) bool { return !slices.Contains(names, run.name) }), nil
}

func (t *runTable) setDraining(on bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.draining = on
	t.inlets.SetDraining(on)
	for _, o := range slices.AppendSeq(slices.Clone(t.placed), maps.Values(t.prepared)).outboxes() {
		o.SetDraining(on)
	}
}

// put adds a new run: in the place of the module's last one, or as prepared if the module is not placed.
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

// markStarted records the end of a start, which has failed if why is not nil. Either way the modules are placed, and not held.
func (t *runTable) markStarted(runs runList, startErr error) {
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

// markStopped records that modules are stopped.
func (t *runTable) markStopped(runs runList) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, run := range runs {
		t.stopped[run.name] = nil
	}
}

// markHeld records that a module is stopped for a hand-over.
func (t *runTable) markHeld(module string) {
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

// remove forgets a module.
func (t *runTable) remove(module string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.prepared, module)
	delete(t.stopped, module)
	delete(t.held, module)
	t.setPlaced(t.placed.without(module))
}

// adjustFaults adds the stopped modules to the faults that were found in the given runs. It removes those of a run that has been replaced or
// removed since, and of a module that is being handed over.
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

// schedulers returns the schedules of the modules that are not stopped.
func (t *runTable) schedulers() []*schedule.Scheduler {
	t.mu.Lock()
	defer t.mu.Unlock()
	active := slices.DeleteFunc(slices.Clone(t.placed), func(run *moduleRun) bool {
		_, stopped := t.stopped[run.name]
		return stopped
	})
	return collect(active, runnersOfType[*schedule.Scheduler])
}
