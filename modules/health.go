package modules

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"holon/modules/storage"
)

// errLow is what a disk says that is not full, and takes no business writes any more.
var errLow = errors.New("the disk is low: business writes are refused")

// errStopped is the fault of a module between two runs.
var errStopped = errors.New("the module is stopped")

// ErrSilent is the answer of a storage that gives none in time.
var ErrSilent = errors.New("the storage does not respond in time")

// healthChecker finds the modules of this node that cannot work.
type healthChecker struct {
	*services
	runs *roster
}

func (h healthChecker) check(ctx context.Context) map[string]error {
	faults := h.ask(ctx)
	for _, s := range h.board.All() {
		if s.State != Ready && faults[s.Module] == nil {
			faults[s.Module] = fmt.Errorf("module is %s", s.State)
		}
	}
	return faults
}

// faults are for whoever looks: what the stores say, and which disks are low.
func (h healthChecker) faults(ctx context.Context) map[string]error {
	faults := h.ask(ctx)
	for _, d := range h.runs.events().Disks() {
		if d.Low && faults[d.Module] == nil {
			faults[d.Module] = errLow
		}
	}
	return faults
}

// ask has every store write something.
func (h healthChecker) ask(ctx context.Context) map[string]error {
	asked := h.runs.instances()
	probes := gather(asked, func(i *instance) []*probe { return i.probes })
	answers := mapConcurrently(probes, func(p *probe) error { return p.ask(ctx) })
	faults := make(map[string]error)
	for i, p := range probes {
		if answers[i] != nil {
			faults[p.store.Module()] = answers[i]
		}
	}
	for module, err := range h.adapter.Faults() {
		faults[module] = errors.Join(faults[module], err)
	}
	h.runs.correct(faults, asked)
	return faults
}

// probe asks a storage whether it can be written to, once at a time: a disk that hangs must not gather askers. What it
// starts is waited for by the storage's Close.
type probe struct {
	store *storage.DB

	mu  sync.Mutex
	now *probing // nil when nobody asks
}

// probing is one question under way.
type probing struct {
	done chan struct{}
	err  error // settled when done is closed
}

// ask waits for the present answer as long as ctx lasts.
func (p *probe) ask(ctx context.Context) error {
	p.mu.Lock()
	if p.now == nil {
		p.now = &probing{done: make(chan struct{})}
		go p.run(context.WithoutCancel(ctx), p.now)
	}
	now := p.now
	p.mu.Unlock()
	select {
	case <-now.done:
		return now.err
	case <-ctx.Done():
		return ErrSilent
	}
}

func (p *probe) run(ctx context.Context, now *probing) {
	now.err = p.store.Check(ctx)
	p.mu.Lock()
	p.now = nil
	p.mu.Unlock()
	close(now.done)
}
