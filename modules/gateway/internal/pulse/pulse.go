// Package pulse tells when this process has caught up with its work. It sends a byte to itself by way of the kernel: that byte
// waits for all that requests wait for, for a core of the machine, for the other connections that have something to say, and for
// the goroutines that may run, and for nothing else. What a disk or another service takes makes it no later.
package pulse

import (
	"fmt"
	"os"
	"runtime"
	"runtime/metrics"
	"sync/atomic"
	"time"
)

// Pulse is safe for concurrent use. A nil one measures nothing.
type Pulse struct {
	tell func(runnable int, now time.Time)
	// out is nil before Start.
	out atomic.Pointer[os.File]
	// sent says that a byte is on its way.
	sent atomic.Bool
	done chan struct{}
}

// New returns a pulse that calls tell when a byte has arrived, with how many goroutines still wait for a core.
func New(tell func(runnable int, now time.Time)) *Pulse {
	return &Pulse{tell: tell, done: make(chan struct{})}
}

// Start lets it begin.
func (p *Pulse) Start() error {
	if p == nil {
		return nil
	}
	in, out, err := os.Pipe()
	if err != nil {
		return fmt.Errorf("open a pipe to measure how busy this process is: %w", err)
	}
	go p.listen(in)
	p.out.Store(out)
	return nil
}

func (p *Pulse) listen(in *os.File) {
	defer close(p.done)
	defer func() { _ = in.Close() }()
	runnable := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	for one := make([]byte, 1); ; {
		if _, err := in.Read(one); err != nil {
			return // Stop has closed the other end
		}
		runtime.Gosched() // what arrived together with it is looked at first
		metrics.Read(runnable)
		p.sent.Store(false)
		p.tell(int(runnable[0].Value.Uint64()), time.Now())
	}
}

// Beat begins a measurement, unless there is one.
func (p *Pulse) Beat() {
	out := p.out.Load()
	if out == nil || p.sent.Load() || p.sent.Swap(true) {
		return
	}
	_, _ = out.Write([]byte{0}) // it fails only after Stop
}

// Stop ends it, where it was started, and waits for that.
func (p *Pulse) Stop() {
	if p == nil {
		return
	}
	if out := p.out.Swap(nil); out != nil {
		_ = out.Close()
		<-p.done
	}
}
