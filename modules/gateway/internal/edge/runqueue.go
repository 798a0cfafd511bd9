package edge

import (
	"fmt"
	"os"
	"runtime"
	"runtime/metrics"
	"sync/atomic"
	"time"
)

// runQueueProbe is safe for concurrent use. A nil one measures nothing.
type runQueueProbe struct {
	onResult func(runnable int, now time.Time)
	// pipe is nil before Start.
	pipe atomic.Pointer[os.File]
	// pending says that a byte is on its way.
	pending atomic.Bool
	done    chan struct{}
}

// New returns a pulse that calls tell when a byte has arrived, with how many goroutines still wait for a core.
func newRunQueueProbe(onResult func(runnable int, now time.Time)) *runQueueProbe {
	return &runQueueProbe{onResult: onResult, done: make(chan struct{})}
}

// Start lets it begin.
func (p *runQueueProbe) Start() error {
	if p == nil {
		return nil
	}
	in, out, err := os.Pipe()
	if err != nil {
		return fmt.Errorf("open a pipe to measure how busy this process is: %w", err)
	}
	go p.readLoop(in)
	p.pipe.Store(out)
	return nil
}

func (p *runQueueProbe) readLoop(in *os.File) {
	defer close(p.done)
	defer func() { _ = in.Close() }()
	runnable := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	for one := make([]byte, 1); ; {
		if _, err := in.Read(one); err != nil {
			return // Stop has closed the other end
		}
		runtime.Gosched() // what arrived together with it is looked at first
		metrics.Read(runnable)
		p.pending.Store(false)
		p.onResult(int(runnable[0].Value.Uint64()), time.Now())
	}
}

// Beat begins a measurement, unless there is one.
func (p *runQueueProbe) trigger() {
	out := p.pipe.Load()
	if out == nil || p.pending.Load() || p.pending.Swap(true) {
		return
	}
	_, _ = out.Write([]byte{0}) // it fails only after Stop
}

// Stop ends it, where it was started, and waits for that.
func (p *runQueueProbe) Stop() {
	if p == nil {
		return
	}
	if out := p.pipe.Swap(nil); out != nil {
		_ = out.Close()
		<-p.done
	}
}
