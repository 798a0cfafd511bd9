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

// handOverTimeout is how long a held module does not count as a fault. Its callers have stopped waiting long before.
const handOverTimeout = 10 * time.Second

// roster knows which modules a node has now, and the latest run of each. It is safe for concurrent use.
type roster struct {
	layout *layout
	inlets *inlets.Hub

	mu sync.Mutex
	// all has the latest run of each placed module, also of one that has stopped. A change replaces the slice and the office.
	all    instances
	office *events.Admin
	// prepared are the runs of modules that may come.
	prepared map[string]*instance
	// stopped has the modules whose runs have ended, with the error of a start that failed since.
	stopped map[string]error
	// held has the modules that were stopped for a hand-over, and when.
	held     map[string]time.Time
	draining bool
}

func newRoster(l *layout, in *inlets.Hub, all instances) *roster {
	r := &roster{layout: l, inlets: in, prepared: make(map[string]*instance), stopped: make(map[string]error), held: make(map[string]time.Time)}
	r.set(all)
	return r
}

// set replaces the runs. The caller holds mu.
func (r *roster) set(all instances) {
	r.all = r.layout.ordered(all)
	working := slices.DeleteFunc(slices.Clone(all), r.isHeld)
	r.office = events.NewAdmin(working.outboxes(), r.layout.place.subscribers())
	r.inlets.SetPlacedModules(all.modules())
}

// isHeld needs mu held.
func (r *roster) isHeld(i *instance) bool { return !r.held[i.name].IsZero() }

func (r *roster) instances() instances {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.all
}

func (r *roster) events() *events.Admin {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.office
}

// The values of mayBePrepared.
const placedOnly, placedOrPrepared = false, true

// choose returns the runs of these modules, in the order of a start. A prepared module counts only if it may.
func (r *roster) choose(mayBePrepared bool, names ...string) (instances, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	known := r.all
	if mayBePrepared {
		known = r.layout.ordered(slices.AppendSeq(slices.Clone(known), maps.Values(r.prepared)))
	}
	for _, name := range names {
		if i := known.find(name); i == nil || i.part == nil {
			runs := cmp.Or(strings.Join(r.all.modules(), ", "), "none")
			return nil, status.New(status.NotFound, "module_not_here", "this node does not run a module %q: it runs %s", name, runs)
		}
	}
	return slices.DeleteFunc(slices.Clone(known), func(i *instance) bool { return !slices.Contains(names, i.name) }), nil
}

func (r *roster) setDraining(on bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.draining = on
	r.inlets.SetDraining(on)
	for _, o := range slices.AppendSeq(slices.Clone(r.all), maps.Values(r.prepared)).outboxes() {
		o.SetDraining(on)
	}
}

// put adds a new run: in the place of the module's last one, or as prepared if the module is not placed.
func (r *roster) put(i *instance) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, o := range i.Outboxes {
		o.SetDraining(r.draining)
	}
	delete(r.stopped, i.name)
	if r.all.find(i.name) == nil {
		r.prepared[i.name] = i
		return
	}
	r.set(append(r.all.without(i.name), i))
}

// started records the end of a start, which has failed if why is not nil. Either way the modules are placed, and not held.
func (r *roster) started(some instances, why error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := r.all
	for _, i := range some {
		all = append(all.without(i.name), i)
		delete(r.prepared, i.name)
		delete(r.held, i.name)
		if why != nil {
			r.stopped[i.name] = why
		}
	}
	r.set(all)
}

// stop records that modules are stopped.
func (r *roster) stop(some instances) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, i := range some {
		r.stopped[i.name] = nil
	}
}

// hold records that a module is stopped for a hand-over.
func (r *roster) hold(module string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped[module], r.held[module] = nil, time.Now()
	r.set(r.all)
}

// state reports whether a module is stopped, and whether it is held.
func (r *roster) state(module string) (stopped, held bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, stopped = r.stopped[module]
	_, held = r.held[module]
	return stopped, held
}

// remove forgets a module.
func (r *roster) remove(module string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.prepared, module)
	delete(r.stopped, module)
	delete(r.held, module)
	r.set(r.all.without(module))
}

// correct adds the stopped modules to the faults that were found in the given runs. It removes those of a run that has been replaced or
// removed since, and of a module that is being handed over.
func (r *roster) correct(faults map[string]error, asked instances) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(faults, func(module string, _ error) bool {
		return asked.find(module) != r.all.find(module) || r.all.find(module) == nil
	})
	for module, why := range r.stopped {
		if faults[module] = errStopped; why != nil {
			faults[module] = fmt.Errorf("%w: %w", errStopped, why)
		}
	}
	for module, since := range r.held {
		if time.Since(since) < handOverTimeout {
			delete(faults, module)
		}
	}
}

// books returns the schedules of the modules that are not stopped.
func (r *roster) books() []*schedule.Scheduler {
	r.mu.Lock()
	defer r.mu.Unlock()
	active := slices.DeleteFunc(slices.Clone(r.all), func(i *instance) bool {
		_, stopped := r.stopped[i.name]
		return stopped
	})
	return gather(active, runnersOfType[*schedule.Scheduler])
}
