package modules

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"holon/modules/storage"
)

// errDiskLow is what a disk says that is not full, and takes no business writes any more.
var errDiskLow = errors.New("the disk is low: business writes are refused")

// errStopped is the fault of a module between two runs.
var errStopped = errors.New("the module is stopped")

// ErrStorageTimeout is the answer of a storage that gives none in time.
var ErrStorageTimeout = errors.New("the storage does not respond in time")

// healthChecker finds the modules of this node that cannot work.
type healthChecker struct {
	*nodeServices
	runs *runTable
}

func (h healthChecker) check(ctx context.Context) map[string]error {
	faults := h.probeRuns(ctx)
	for _, s := range h.statuses.All() {
		if s.State != Ready && faults[s.Module] == nil {
			faults[s.Module] = fmt.Errorf("module is %s", s.State)
		}
	}
	return faults
}

// faultsWithLowDisks are for whoever looks: what the stores say, and which disks are low.
func (h healthChecker) faultsWithLowDisks(ctx context.Context) map[string]error {
	faults := h.probeRuns(ctx)
	for _, d := range h.runs.eventAdmin().Disks() {
		if d.Low && faults[d.Module] == nil {
			faults[d.Module] = errDiskLow
		}
	}
	return faults
}

// probeRuns has every store write something.
func (h healthChecker) probeRuns(ctx context.Context) map[string]error {
	probed := h.runs.placedRuns()
	probes := collect(probed, func(i *moduleRun) []*storeProbe { return i.probes })
	errs := mapConcurrently(probes, func(p *storeProbe) error { return p.check(ctx) })
	faults := make(map[string]error)
	for i, p := range probes {
		if errs[i] != nil {
			faults[p.store.Module()] = errs[i]
		}
	}
	for module, err := range h.adapter.Faults() {
		faults[module] = errors.Join(faults[module], err)
	}
	h.runs.adjustFaults(faults, probed)
	return faults
}

// storeProbe asks a storage whether it can be written to, once at a time: a disk that hangs must not gather askers. What it
// starts is waited for by the storage's Close.
type storeProbe struct {
	store *storage.DB

	mu      sync.Mutex
	current *probeCall // nil when nobody asks
}

// probeCall is one question under way.
type probeCall struct {
	done chan struct{}
	err  error // settled when done is closed
}

// check waits for the present answer as long as ctx lasts.
func (p *storeProbe) check(ctx context.Context) error {
	p.mu.Lock()
	if p.current == nil {
		p.current = &probeCall{done: make(chan struct{})}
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

func (p *storeProbe) run(ctx context.Context, call *probeCall) {
	call.err = p.store.Check(ctx)
	p.mu.Lock()
	p.current = nil
	p.mu.Unlock()
	close(call.done)
}
