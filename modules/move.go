package modules

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"holon/modules/storage"
	"holon/transport/status"
)

// Placed returns the names of the modules that this node has now, running or stopped, sorted.
func (h *Host) Placed() []string { return h.runs.placedRuns().moduleNames() }

// Store returns the database of a placed or a prepared module, or nil if there is none. Each run of the module has another.
func (h *Host) Store(module string) *storage.DB {
	if runs, err := h.runs.lookup(placedOrPrepared, module); err == nil && len(runs[0].Stores) > 0 {
		return runs[0].Stores[0]
	}
	return nil
}

// CanMove returns nil if a module may leave this node or come to it while the node runs, and otherwise why not.
func (h *Host) CanMove(module string) error {
	if _, err := findModule(h.layout.placement.All, module); err != nil {
		return status.New(status.NotFound, "no_such_module", "%v", err)
	}
	if _, reason := h.layout.movableOffer(module); reason != "" {
		return status.New(status.Conflict, "module_not_movable", "module %s cannot move: %s", module, reason)
	}
	return nil
}

// Prepare wires a run of a module that is not placed, and tells the nodes that are connected to this one of its methods. It opens no
// database, and the module shows nowhere until StartModules takes it in. Remove undoes it, and a second Prepare does nothing.
func (h *Host) Prepare(ctx context.Context, module string) error {
	if err := cmp.Or(h.CanMove(module), ctx.Err()); err != nil {
		return err
	}
	if h.runs.placedRuns().find(module) != nil {
		return status.New(status.Conflict, "module_here", "this node has module %s already", module)
	}
	if _, err := h.runs.lookup(placedOrPrepared, module); err == nil {
		return nil
	}
	p, _ := h.layout.movableOffer(module)
	run, err := h.factory.newRun(p, true)
	if err == nil {
		err = run.openBrokers()
	}
	if err != nil {
		if run != nil {
			err = errors.Join(err, runList{run}.stopAndClose(ctx))
		}
		return status.New(status.Conflict, "module_not_wired", "module %s cannot be added to this node: %v", module, err)
	}
	h.runs.put(run)
	if h.mesh != nil {
		h.mesh.Renew()
	}
	return nil
}

// Hold stops a module for a hand-over, with the shortest pause for its callers. First it ends the module's schedules, inlets and events while
// calls are still served. Then new calls wait, as in a restart, and running ones have 1.5 s to end. It returns the time when calls began to wait.
//
// With an error the module serves as before; the reason is "module_busy" if calls did not end. Otherwise it is stopped and its database is
// closed, and StartModules or Remove should follow: for ten seconds the module does not count as a fault of the node.
func (h *Host) Hold(ctx context.Context, module string) (since time.Time, err error) {
	runs, err := h.runs.lookup(placedOnly, module)
	if err := cmp.Or(err, h.CanMove(module)); err != nil {
		return since, err
	}
	run, uncancelled := runs[0], context.WithoutCancel(ctx)
	if !run.running {
		h.runs.markStopped(runs)
		return time.Now(), runs.stopAndClose(uncancelled) // a store that was busy at the stop is still open
	}
	if since, err = run.hold(ctx); err != nil {
		err = errors.Join(err, run.resume(uncancelled))
		h.Events().Wake(module)
		return since, err
	}
	run.hidden = true
	h.runs.markHeld(module)
	if err := runs.stopWork(uncancelled); err != nil {
		h.node.log.Warn("a module did not stop cleanly", "module", module, "err", err)
	}
	if err := runs.close(uncancelled); err != nil {
		return since, errors.Join(fmt.Errorf("close the database of module %s: %w", module, err), h.StartModules(uncancelled, module))
	}
	return since, nil
}

// Remove takes a stopped or a prepared module off this node. Its data stays where it is. Remove does nothing to any other module.
func (h *Host) Remove(module string) {
	runs, err := h.runs.lookup(placedOrPrepared, module)
	if err != nil || runs[0].running || !runs[0].part.hasOwnApp {
		return
	}
	runs[0].hidden = true
	h.node.statuses.remove(module)
	h.runs.remove(module)
	if err := runs.stopAndClose(context.Background()); err != nil {
		h.node.log.Warn("a module did not stop cleanly", "module", module, "err", err)
	}
}
