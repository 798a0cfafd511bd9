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

// Placed returns the sorted names of the modules that are on this node now, whether running or stopped.
func (h *Host) Placed() []string { return h.runs.placedRuns().moduleNames() }

// Store returns the database of a placed or prepared module, or nil if there is none. Each run of the module has a new *storage.DB.
func (h *Host) Store(module string) *storage.DB {
	if runs, err := h.runs.lookup(placedOrPrepared, module); err == nil && len(runs[0].Stores) > 0 {
		return runs[0].Stores[0]
	}
	return nil
}

// CanMove returns nil if the module can be added to this node or removed from it while the node runs. Otherwise the error gives the
// reason.
func (h *Host) CanMove(module string) error {
	if _, err := findModule(h.layout.placement.All, module); err != nil {
		return status.New(status.NotFound, "no_such_module", "%v", err)
	}
	if _, reason := h.layout.movableOffer(module); reason != "" {
		return status.New(status.Conflict, "module_not_movable", "module %s cannot move: %s", module, reason)
	}
	return nil
}

// Prepare wires a run of a module that is not placed on this node, and makes the connected nodes reconnect so that they receive its
// methods. It opens no database, and the module is not reported anywhere until StartModules starts it. Remove undoes Prepare. A second
// Prepare of the same module does nothing.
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

// Hold stops a module for a hand-over, with as short a pause for its callers as possible. First it stops the module's schedules,
// inlets and events, while calls are still served. Then new calls wait, as in a restart, and running calls have 1.5 s to finish. Hold
// returns the time at which calls began to wait.
//
// After an error the module is resumed or started again. The error's reason is "module_busy" if the running calls did not finish. After
// a success the module is stopped and its database is closed, and the caller should go on with StartModules or Remove. For ten seconds
// the stopped module does not count as a fault of the node.
func (h *Host) Hold(ctx context.Context, module string) (since time.Time, err error) {
	runs, err := h.runs.lookup(placedOnly, module)
	if err := cmp.Or(err, h.CanMove(module)); err != nil {
		return since, err
	}
	run, uncancelled := runs[0], context.WithoutCancel(ctx)
	if !run.running {
		h.runs.recordStopped(runs)
		return time.Now(), runs.stopAndClose(uncancelled) // a database that was busy during the stop is still open
	}
	if since, err = run.hold(ctx); err != nil {
		err = errors.Join(err, run.resume(uncancelled))
		h.Events().Wake(module)
		return since, err
	}
	run.hidden = true
	h.runs.recordHeld(module)
	if err := runs.stopWork(uncancelled); err != nil {
		h.node.log.Warn("a module did not stop cleanly", "module", module, "err", err)
	}
	if err := runs.close(uncancelled); err != nil {
		return since, errors.Join(fmt.Errorf("close the database of module %s: %w", module, err), h.StartModules(uncancelled, module))
	}
	return since, nil
}

// Remove takes a stopped or prepared module off this node, and leaves its data in place. It does nothing if the module is running, is
// unknown, or is part of the node's graph.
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
