package kernel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"holon/modules/runtime/db/moduledb"
	"holon/transport/status"
)

// Placed returns the sorted names of the modules that are on this node now, whether running or stopped.
func (h *Host) Placed() []string { return h.runs.modulesOnNode().Names() }

// Store returns the database of a module on this node, or nil if there is none. It also finds a module that [Host.Prepare] has
// constructed and that has not started yet. A module gets a new *moduledb.DB at each restart.
func (h *Host) Store(module string) *moduledb.DB {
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
	if _, reason := h.layout.implementationIfMovable(module); reason != "" {
		return status.New(status.Conflict, "module_not_movable", "module %s cannot move: %s", module, reason)
	}
	return nil
}

// Prepare is the first step of adding a module to a running node. It calls the module's constructors. It also makes the other nodes
// reconnect, so that they receive this node's new list of methods.
//
// Prepare opens no database, and the module appears in no status report until StartModules starts it. Remove undoes Prepare. A second
// Prepare of the same module does nothing.
func (h *Host) Prepare(ctx context.Context, module string) error {
	if err := cmp.Or(h.CanMove(module), ctx.Err()); err != nil {
		return err
	}
	if h.runs.modulesOnNode().find(module) != nil {
		return status.New(status.Conflict, "module_here", "this node has module %s already", module)
	}
	if _, err := h.runs.lookup(placedOrPrepared, module); err == nil {
		return nil
	}
	p, _ := h.layout.implementationIfMovable(module)
	run, err := h.factory.constructModule(p, true)
	if err == nil {
		err = run.loadBrokerCredentials()
	}
	if err != nil {
		if run != nil {
			err = errors.Join(err, moduleRunList{run}.stopAndClose(ctx))
		}
		return status.New(status.Conflict, "module_not_wired", "module %s cannot be added to this node: %v", module, err)
	}
	h.runs.addRun(run)
	if h.mesh != nil {
		h.mesh.ReconnectIfMethodsAdded()
	}
	return nil
}

// Hold stops a module that is about to move to another node, and keeps the pause for its callers short. First, Hold stops the module's
// schedules, its events and its reading from brokers, while calls are still served. Then Hold blocks new calls, as in a restart, and
// gives running calls 1.5 s to finish. It returns the time at which it began to block calls.
//
// After an error the module is resumed or started again. The error's reason is "module_busy" if the running calls did not finish.
//
// After a success the module is stopped and its database is closed. The caller should go on with StartModules or Remove. Health checks
// ignore the stopped module for ten seconds.
func (h *Host) Hold(ctx context.Context, module string) (blockedAt time.Time, err error) {
	runs, err := h.runs.lookup(placedOnly, module)
	if err := cmp.Or(err, h.CanMove(module)); err != nil {
		return blockedAt, err
	}
	run, uncancelled := runs[0], context.WithoutCancel(ctx)
	if !run.running {
		h.runs.recordStopped(runs)
		return time.Now(), runs.stopAndClose(uncancelled) // a database that was busy during the stop is still open
	}
	if blockedAt, err = run.pauseForMove(ctx); err != nil {
		err = errors.Join(err, run.resumeAfterPause(uncancelled))
		h.Events().Wake(module)
		return blockedAt, err
	}
	run.hidden = true
	h.runs.recordStoppedForMove(module)
	if err := runs.stopEventsAndModules(uncancelled); err != nil {
		h.node.log.Warn("a module did not stop cleanly", "module", module, "err", err)
	}
	if err := runs.closeStoresAndMetrics(uncancelled); err != nil {
		return blockedAt, errors.Join(fmt.Errorf("close the database of module %s: %w", module, err), h.StartModules(uncancelled, module))
	}
	return blockedAt, nil
}

// Remove takes a module off this node, and leaves the module's data in place. The module must be stopped, or constructed by Prepare
// and not yet started.
//
// Remove ignores a module that is running or unknown. It also ignores a module that cannot move because it shares the node's fx.App.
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
