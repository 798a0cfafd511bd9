package edge

import (
	"fmt"
	"os"
	"runtime"
	"runtime/metrics"
	"sync/atomic"
	"time"
)

// schedulerBacklogProbe detects when this process has caught up with its work, so that the CPU limiter can admit more requests. It
// sends a byte to itself through a pipe. The byte waits for a core and for other ready work, as a request would, but not for slow
// disks or services.
//
// It is safe for concurrent use. Start and Stop do nothing on a nil probe.
type schedulerBacklogProbe struct {
	onResult func(runnable int, now time.Time)
	// pipe is the write end of the pipe through which the probe sends itself a byte, to measure the scheduler's backlog. It is nil
	// before Start and after Stop.
	pipe atomic.Pointer[os.File]
	// pending is true while a measurement is running: the probe has written a byte to its pipe and has not read it back yet.
	pending atomic.Bool
	done    chan struct{}
}

// newSchedulerBacklogProbe returns a probe that measures the scheduler's backlog. After each measurement it calls onResult with the
// number of goroutines that still wait for a core.
func newSchedulerBacklogProbe(onResult func(runnable int, now time.Time)) *schedulerBacklogProbe {
	return &schedulerBacklogProbe{onResult: onResult, done: make(chan struct{})}
}

// Start prepares the probe for measuring the scheduler's backlog. It opens the pipe through which the probe signals itself, and starts
// the goroutine that reads the pipe.
func (p *schedulerBacklogProbe) Start() error {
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

func (p *schedulerBacklogProbe) readLoop(in *os.File) {
	defer close(p.done)
	defer func() { _ = in.Close() }()
	runnable := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	for one := make([]byte, 1); ; {
		if _, err := in.Read(one); err != nil {
			return // Stop has closed the other end
		}
		runtime.Gosched() // let the requests that arrived together with the byte run first
		metrics.Read(runnable)
		p.pending.Store(false)
		p.onResult(int(runnable[0].Value.Uint64()), time.Now())
	}
}

// startMeasurement begins to measure the Go scheduler's backlog. It does nothing if a measurement is already running.
func (p *schedulerBacklogProbe) startMeasurement() {
	out := p.pipe.Load()
	if out == nil || p.pending.Load() || p.pending.Swap(true) {
		return
	}
	_, _ = out.Write([]byte{0}) // it fails only after Stop
}

// Stop shuts the probe down and waits until its goroutine has ended. It does nothing if the probe was never started.
func (p *schedulerBacklogProbe) Stop() {
	if p == nil {
		return
	}
	if out := p.pipe.Swap(nil); out != nil {
		_ = out.Close()
		<-p.done
	}
}
