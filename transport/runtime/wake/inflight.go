package wake

import (
	"context"
	"sync"
)

// InFlight counts running operations. Unlike a sync.WaitGroup it can refuse new operations, be opened again, and be waited for
// with a context. The zero InFlight is open.
type InFlight struct {
	mu     sync.Mutex
	count  int
	closed bool
	// idle is closed when count falls to zero. It is nil while no goroutine waits for that.
	idle chan struct{}
}

// Begin counts a new operation, which must call End. After Close it counts nothing and returns false.
func (f *InFlight) Begin() bool {
	f.mu.Lock()
	open := !f.closed
	if open {
		f.count++
	}
	f.mu.Unlock()
	return open
}

// End records the end of an operation that Begin has accepted.
func (f *InFlight) End() {
	f.mu.Lock()
	if f.count--; f.count == 0 && f.idle != nil {
		close(f.idle)
		f.idle = nil
	}
	f.mu.Unlock()
}

// Close makes Begin refuse new operations. Running ones go on.
func (f *InFlight) Close() { f.setClosed(true) }

// Open makes Begin accept new operations again.
func (f *InFlight) Open() { f.setClosed(false) }

func (f *InFlight) setClosed(closed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = closed
}

// Closed reports whether Begin refuses new operations.
func (f *InFlight) Closed() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.closed
}

// Count returns the number of running operations.
func (f *InFlight) Count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.count
}

// Idle returns a channel that is closed as soon as no operation runs, which may be at once.
func (f *InFlight) Idle() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.count == 0 {
		idle := make(chan struct{})
		close(idle)
		return idle
	}
	if f.idle == nil {
		f.idle = make(chan struct{})
	}
	return f.idle
}

// Wait returns nil as soon as no operation runs. If ctx ends while some still run, it returns ctx.Err().
func (f *InFlight) Wait(ctx context.Context) error {
	select {
	case <-f.Idle():
	case <-ctx.Done():
		if f.Count() > 0 {
			return ctx.Err()
		}
	}
	return nil
}
