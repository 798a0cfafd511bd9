package kernel

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/messaging/inlets"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/consumer"
)

// moduleRunList is a list of modules that start and stop together. Each module comes after the modules that it depends on. A start
// method that fails undoes its partial work.
type moduleRunList []*moduleRun

// claimDatabaseOwnershipFunc makes this node the only node that may run the module that owns a database. The function first gets the agreement of
// the other nodes.
type claimDatabaseOwnershipFunc func(context.Context, *moduledb.DB) error

// startAll opens the modules' databases, and starts the modules, their event consumers and their relays. If a step fails, startAll
// undoes all steps.
//
// A node that is itself starting does not use startAll, because it has to open its ports between the steps. It calls the Host's method
// for each step instead.
func (runs moduleRunList) startAll(ctx context.Context, claimHome claimDatabaseOwnershipFunc) error {
	claimHomes := func(ctx context.Context) error { return runs.claimDatabaseOwnership(ctx, claimHome) }
	for _, step := range []func(context.Context) error{runs.openStores, claimHomes, runs.startModules, runs.startConsumers, runs.startRelays} {
		if err := step(ctx); err != nil {
			return errors.Join(err, runs.stopAndClose(context.WithoutCancel(ctx)))
		}
	}
	return nil
}

// These timeouts apply when a module stops. runningCallsTimeout limits the wait for the module's running calls. storeCloseTimeout
// limits the wait for its database to close.
//
// When the whole node stops, the shorter abandonedHandlersTimeout replaces runningCallsTimeout. The node has already waited for its
// requests by then, so the only handlers left have no client any more.
const (
	runningCallsTimeout      = 10 * time.Second
	abandonedHandlersTimeout = 500 * time.Millisecond
	storeCloseTimeout        = 6 * time.Second
)

// stopAndClose stops the modules and closes their databases. It undoes startAll.
func (runs moduleRunList) stopAndClose(ctx context.Context) error {
	return errors.Join(runs.stopEventsAndModules(ctx), runs.closeStoresAndMetrics(ctx))
}

// stopEventsAndModules stops the relays, then the event consumers, and then the modules. The modules keep serving calls until the last
// step, which keeps the outage for their callers short.
func (runs moduleRunList) stopEventsAndModules(ctx context.Context) error {
	runs.stopRelays()
	runs.stopConsumers()
	return runs.stopModules(ctx, runningCallsTimeout)
}

// closeStoresAndMetrics closes the modules' databases and unregisters their metrics. Call it only after stopEventsAndModules.
func (runs moduleRunList) closeStoresAndMetrics(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, storeCloseTimeout)
	defer cancel()
	err := runs.closeStores(ctx)
	for _, run := range runs {
		if run.metrics != nil {
			run.metrics.UnregisterAll()
		}
	}
	return err
}

// lockStores closes all databases if it fails, and so does openStores.
func (runs moduleRunList) lockStores(ctx context.Context) error {
	for _, s := range runs.stores() {
		if err := s.Claim(ctx); err != nil {
			return errors.Join(err, runs.closeStores(context.WithoutCancel(ctx)))
		}
	}
	return nil
}

func (runs moduleRunList) openStores(ctx context.Context) error {
	return runs.openStoresUnlessRefused(ctx, nil)
}

// openStoresUnlessRefused names the faults of the program together with the findings about its data.
func (runs moduleRunList) openStoresUnlessRefused(ctx context.Context, faults []release.Finding) error {
	if len(runs.stores()) == 0 {
		return release.RefusalOf(faults)
	}
	if err := runs.lockStores(ctx); err != nil {
		return err
	}
	if err := runs[0].deployer.open(ctx, runs, faults); err != nil {
		return errors.Join(err, runs.closeStores(context.WithoutCancel(ctx)))
	}
	return nil
}

// claimDatabaseOwnership records in each SQLite database that only this node may run the database's module. claimHome gets the other
// nodes' agreement to that, and may be nil.
func (runs moduleRunList) claimDatabaseOwnership(ctx context.Context, claimHome claimDatabaseOwnershipFunc) error {
	if claimHome == nil {
		claimHome = func(ctx context.Context, d *moduledb.DB) error {
			return d.RecordHome(ctx, time.Now(), "")
		}
	}
	// Take ownership of all databases concurrently, because each may have to wait for the node that ran its module before.
	return errors.Join(mapConcurrently(runs.stores(), func(db *moduledb.DB) error {
		err := claimHome(ctx, db)
		if err == nil {
			db.ClearPlaced()
		}
		return err
	})...)
}

func (runs moduleRunList) closeStores(ctx context.Context) error {
	var errs []error
	for _, s := range slices.Backward(runs.stores()) {
		errs = append(errs, s.Close(ctx))
	}
	return errors.Join(errs...)
}

func (runs moduleRunList) startModules(ctx context.Context) error {
	if err := runs.loadErasures(ctx); err != nil {
		runs.unloadErasures()
		return err
	}
	for _, run := range runs { // first, because a watcher may start before its publisher
		run.startSendingToWatchers(ctx)
	}
	for _, run := range runs {
		if err := run.start(ctx); err != nil {
			return errors.Join(err, runs.stopModules(context.WithoutCancel(ctx), abandonedHandlersTimeout))
		}
	}
	return nil
}

// stopModules stops the modules in reverse start order, so that a stopping module can still call the modules that it needs.
func (runs moduleRunList) stopModules(ctx context.Context, callsTimeout time.Duration) error {
	var errs []error
	for _, run := range slices.Backward(runs) {
		errs = append(errs, run.stop(ctx, callsTimeout))
	}
	return errors.Join(errs...)
}

func (runs moduleRunList) startConsumers(ctx context.Context) error {
	for _, consumer := range runs.consumers() {
		if err := consumer.Start(ctx); err != nil {
			runs.stopConsumers()
			return err
		}
	}
	return nil
}

func (runs moduleRunList) stopConsumers() {
	for _, consumer := range runs.consumers() {
		consumer.Stop()
	}
}

func (runs moduleRunList) startRelays(ctx context.Context) error {
	for _, o := range runs.outboxes() {
		if err := o.Start(ctx); err != nil {
			runs.stopRelays()
			return err
		}
	}
	for _, r := range runs.inlets() {
		r.Start()
	}
	return nil
}

func (runs moduleRunList) stopRelays() {
	stopConcurrently(runs.inlets())
	stopConcurrently(runs.outboxes()) // concurrently, because each outbox waits for handlers that other outboxes keep busy
}

// find returns the entry for the named module, or nil if the list has none.
func (runs moduleRunList) find(name string) *moduleRun {
	if i := slices.IndexFunc(runs, func(run *moduleRun) bool { return run.name == name }); i >= 0 {
		return runs[i]
	}
	return nil
}

// without returns a copy of the list without the named module.
func (runs moduleRunList) without(name string) moduleRunList {
	return slices.DeleteFunc(slices.Clone(runs), func(run *moduleRun) bool { return run.name == name })
}

// Names returns the sorted names of the modules. It skips entries that are not modules, but extra code that a program has added
// with [Part].
func (runs moduleRunList) Names() []string {
	return collectFromModules(runs, func(run *moduleRun) []string {
		return []string{run.name}
	})
}

func (runs moduleRunList) stores() []*moduledb.DB {
	return collectFromModules(runs, func(run *moduleRun) []*moduledb.DB { return run.Stores })
}

func (runs moduleRunList) outboxes() []*delivery.Outbox {
	return collectFromModules(runs, func(run *moduleRun) []*delivery.Outbox { return run.Outboxes })
}

func (runs moduleRunList) inlets() []*inlets.ModuleInlets {
	return collectFromModules(runs, func(run *moduleRun) []*inlets.ModuleInlets { return run.Inlets })
}

func (runs moduleRunList) consumers() []*consumer.Consumer {
	return collectFromModules(runs, func(run *moduleRun) []*consumer.Consumer { return run.Consumers })
}

// collectFromModules calls get for each module, in the order of their names, and concatenates the results.
func collectFromModules[T any](runs moduleRunList, get func(*moduleRun) []T) (parts []T) {
	for _, run := range slices.SortedFunc(slices.Values(runs), func(x, y *moduleRun) int { return strings.Compare(x.name, y.name) }) {
		parts = append(parts, get(run)...)
	}
	return parts
}

// mapConcurrently calls do for all items at the same time, and returns the results in the order of the items.
func mapConcurrently[T any](items []T, do func(T) error) []error {
	errs := make([]error, len(items))
	var wg sync.WaitGroup
	for i, item := range items {
		wg.Go(func() { errs[i] = do(item) })
	}
	wg.Wait()
	return errs
}

// stopConcurrently stops all items at the same time, and returns when they have stopped.
func stopConcurrently[T interface{ Stop() }](items []T) {
	var wg sync.WaitGroup
	for _, item := range items {
		wg.Go(item.Stop)
	}
	wg.Wait()
}
