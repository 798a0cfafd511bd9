package limit

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// Concurrency limits how many requests one target, a module or a service, has at once, by what the target bears: see the
// package comment. It is safe for concurrent use and starts nothing.
type Concurrency struct {
	params Params

	mu       sync.Mutex
	adaptive adaptiveLimit
	// classLimits is how many there may be at once for a request of the class to join them; it follows the limit.
	classLimits [Classes]int
	inFlight    int
	queue       waitQueue
}

// NewConcurrency returns a limit that nobody has used. Its error is that of Params.Validate.
func NewConcurrency(p Params) (*Concurrency, error) {
	if err := p.Validate(); err != nil {
		return nil, err
	}
	c := &Concurrency{params: p, adaptive: newAdaptiveLimit(p, time.Now())}
	c.updateClassLimits()
	return c, nil
}

// Acquire asks for a request to be made. It returns a ticket, whose Done must be called, at once where there is room for
// the class, or after waiting for it up to Params.Wait. The error is a *Refused, or wraps that of a context that ended first;
// ctx is not looked at where there is nothing to wait for. A class that there is none of is Anonymous.
func (c *Concurrency) Acquire(ctx context.Context, class Class) (Ticket, error) {
	class = class.clamped()
	now := time.Now()
	c.mu.Lock()
	if c.inFlight < c.classLimits[class] {
		t := c.admit(class, now)
		c.mu.Unlock()
		return t, nil
	}
	if c.params.Queue == 0 || c.params.Wait == 0 {
		defer c.mu.Unlock()
		return Ticket{}, c.rejection(class)
	}
	w := &waiter{class: class, done: make(chan struct{})}
	if evicted := c.queue.add(w, c.params.Queue); evicted != nil {
		close(evicted.done)
	}
	c.mu.Unlock()
	return c.wait(ctx, w)
}

// wait waits for the turn of a request that is in the queue, or was.
func (c *Concurrency) wait(ctx context.Context, w *waiter) (Ticket, error) {
	timer := time.NewTimer(c.params.Wait)
	defer timer.Stop()
	var err error
	select {
	case <-w.done:
	case <-timer.C:
	case <-ctx.Done():
		err = fmt.Errorf("wait for a free slot: %w", ctx.Err())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queue.remove(w)
	if w.ticket.limiter != nil {
		return w.ticket, nil // its turn may have come together with its end
	}
	if err != nil {
		return Ticket{}, err
	}
	return Ticket{}, c.rejection(w.class)
}

// rejection returns the error for a rejected request. The caller holds mu.
func (c *Concurrency) rejection(class Class) error {
	spread := time.Duration(class+1) * time.Second
	return &RejectedError{Class: class, Limit: c.adaptive.intLimit(), RetryAfter: time.Second + rand.N(spread)}
}

// admit begins a request. The caller holds mu.
func (c *Concurrency) admit(class Class, now time.Time) Ticket {
	t := Ticket{limiter: c, began: now}
	t.window, t.sampled = c.adaptive.admit(c.inFlight, now)
	c.inFlight++
	return t
}

// updateClassLimits has the rooms follow the limit. The caller holds mu.
func (c *Concurrency) updateClassLimits() {
	for class, share := range c.params.Shares {
		c.classLimits[class] = max(int(c.adaptive.limit*share), 1)
	}
}

// admitWaiters has those who wait begin, as far as there is room. The caller holds mu.
func (c *Concurrency) admitWaiters(now time.Time) {
	for w := c.queue.next(); w != nil && c.inFlight < c.classLimits[w.class]; w = c.queue.next() {
		c.queue.remove(w)
		w.ticket = c.admit(w.class, now)
		close(w.done)
	}
}

// Outcome is what a request tells of its target.
type Outcome uint8

// The outcomes. What counts is whether the target worked: an answer that says no for a good reason is one it worked for.
const (
	// Served is an answer, whatever it says of the request.
	Served Outcome = iota
	// Dropped is a sign of overload: the target said so (503), or its answer was not there in time.
	Dropped
	// Ignored tells nothing: the caller went away, the request could not be sent.
	Ignored
)

// Ticket is a request that may be made. It is a value and not safe for concurrent use. Done on the zero Ticket does
// nothing, nor does a second one on the same Ticket; of copies only one may be done.
//
// It is held for as long as the target works for the request. Whoever passes on a stream is done at its first byte: how
// long it is told nothing of the target.
type Ticket struct {
	limiter *Concurrency
	began   time.Time
	window  uint64
	sampled bool
}

// Done ends the request and tells what came of it.
func (t *Ticket) Done(o Outcome) {
	c := t.limiter
	if c == nil {
		return
	}
	t.limiter = nil
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	changed := c.adaptive.recordOutcome(t, o, c.inFlight, now)
	c.inFlight--
	if changed {
		c.updateClassLimits()
	}
	c.admitWaiters(now)
}

// RejectedError is the error of a request that the target should not be asked now. Nothing of it has been done: it may be
// repeated, whatever it is.
type RejectedError struct {
	// Class is the request's, Limit what the limit was.
	Class Class
	Limit int
	// RetryAfter is when to come back. It is a hint: at least a second, later the less important the class, and random, so
	// that those who were refused together do not come back together.
	RetryAfter time.Duration
}

// Error is for logs.
func (r *RejectedError) Error() string {
	return fmt.Sprintf("%s request refused at a limit of %d at once", r.Class, r.Limit)
}

// Snapshot is a Concurrency at one moment, for people and metrics.
type Snapshot struct {
	// Limit is how many there may be at once, InFlight how many there are, Queued how many wait.
	Limit, InFlight, Queued int
	// Shed is how many requests a Node has rejected. A Concurrency leaves the counting to its caller.
	Shed uint64
}

// Snapshot returns what is known at this moment. It changes nothing.
func (c *Concurrency) Snapshot() Snapshot {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Snapshot{Limit: c.adaptive.intLimit(), InFlight: c.inFlight, Queued: len(c.queue)}
}

// waiter is a request that waits for its turn. Its fields are guarded by the lock of its Concurrency until done is closed,
// and never change after that.
type waiter struct {
	class  Class
	done   chan struct{}
	ticket Ticket // the zero one where it was refused
}

// waitQueue are the requests that wait, the next one last: by class, and in a class the newest is next. Under a load that
// does not end the oldest have waited so long that their answer is worth least (adaptive LIFO, Maurer, Fail at Scale,
// ACM Queue 2015).
type waitQueue []*waiter

// add puts a request into the queue, and returns whom it takes the place of when there are no more than size: the
// oldest of the least important, which may be nobody but itself.
func (q *waitQueue) add(w *waiter, size int) (evicted *waiter) {
	at, _ := slices.BinarySearchFunc(*q, w.class, func(other *waiter, class Class) int {
		if other.class >= class {
			return -1
		}
		return 1
	})
	if len(*q) < size {
		*q = slices.Insert(*q, at, w)
		return nil
	}
	if at == 0 {
		return w // all are more important, or there is no queue
	}
	evicted = (*q)[0]
	copy((*q)[:at-1], (*q)[1:at])
	(*q)[at-1] = w
	return evicted
}

// next returns who is next, nil when nobody waits.
func (q waitQueue) next() *waiter {
	if len(q) == 0 {
		return nil
	}
	return q[len(q)-1]
}

// remove takes a request out of the queue, if it is there.
func (q *waitQueue) remove(w *waiter) {
	if at := slices.Index(*q, w); at >= 0 {
		*q = slices.Delete(*q, at, at+1)
	}
}
