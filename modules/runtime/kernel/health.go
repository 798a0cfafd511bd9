package kernel

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"holon/modules/runtime/db/moduledb"
)

// errDiskLow is the health error of a module whose disk is nearly full. The module then refuses ordinary application writes.
var errDiskLow = errors.New("the disk is low: business writes are refused")

// errStopped is the health error of a module that has stopped and has not started again.
var errStopped = errors.New("the module is stopped")

// ErrStorageTimeout is the health error of a module whose database does not finish its health check in time.
var ErrStorageTimeout = errors.New("the storage does not respond in time")

// healthChecker finds the modules of this node that cannot work.
type healthChecker struct {
	*nodeServices
	runs *moduleRunTable
}

// check returns an error for each module that cannot work, by name. A module that is starting or stopping has an error too. Low disk
// space is not an error.
func (h healthChecker) check(ctx context.Context) map[string]error {
	faults := h.checkModules(ctx)
	for _, s := range h.statuses.All() {
		if s.State != Ready && faults[s.Module] == nil {
			faults[s.Module] = fmt.Errorf("module is %s", s.State)
		}
	}
	return faults
}

// faultsForStatusReport returns the modules' health errors for status reports, by module. Low disk space counts as an error here.
// Being in the middle of a start or a stop does not.
func (h healthChecker) faultsForStatusReport(ctx context.Context) map[string]error {
	faults := h.checkModules(ctx)
	for _, d := range h.runs.eventAdmin().Disks() {
		if d.Low && faults[d.Module] == nil {
			faults[d.Module] = errDiskLow
		}
	}
	return faults
}

// checkModules checks concurrently that all databases are writable, and returns the errors by module. The result also has an error for
// each stopped module, and for each handler module that fails its health check.
func (h healthChecker) checkModules(ctx context.Context) map[string]error {
	probed := h.runs.modulesOnNode()
	probes := collectFromModules(probed, func(run *moduleRun) []*databaseHealthChecker { return run.probes })
	errs := mapConcurrently(probes, func(p *databaseHealthChecker) error { return p.check(ctx) })
	faults := make(map[string]error)
	for i, p := range probes {
		if errs[i] != nil {
			faults[p.store.Module()] = errs[i]
		}
	}
	for module, err := range h.adapter.Faults() {
		faults[module] = errors.Join(faults[module], err)
	}
	h.runs.updateHealthErrors(faults, probed)
	return faults
}

// databaseHealthChecker checks that a database is writable. Concurrent callers share one check, so that goroutines do not pile up on a disk that
// hangs. The database's Close waits for a check that is still running.
type databaseHealthChecker struct {
	store *moduledb.DB

	mu      sync.Mutex
	current *runningDatabaseCheck // nil while no check is in flight
}

// runningDatabaseCheck is one running check of a database, for which several callers may wait.
type runningDatabaseCheck struct {
	done chan struct{}
	err  error // valid after done is closed
}

// check returns nil if the database is writable. If a check is already running, it waits for that result instead of starting another.
// If ctx ends first, it returns ErrStorageTimeout and the check keeps running.
func (p *databaseHealthChecker) check(ctx context.Context) error {
	p.mu.Lock()
	if p.current == nil {
		p.current = &runningDatabaseCheck{done: make(chan struct{})}
		go p.run(context.WithoutCancel(ctx), p.current)
	}
	call := p.current
	p.mu.Unlock()
	select {
	case <-call.done:
		return call.err
	case <-ctx.Done():
		return ErrStorageTimeout
	}
}

func (p *databaseHealthChecker) run(ctx context.Context, call *runningDatabaseCheck) {
	call.err = p.store.Check(ctx)
	p.mu.Lock()
	p.current = nil
	p.mu.Unlock()
	close(call.done)
}
