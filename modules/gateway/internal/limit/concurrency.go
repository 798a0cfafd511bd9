package limit

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// ConcurrencyLimiter limits the requests in flight to one backend, which is a module or a service. The limit adapts to the backend's
// capacity, as the package comment explains. It is safe for concurrent use and starts no goroutine.
type ConcurrencyLimiter struct {
	params Params

	mu       sync.Mutex
	adaptive adaptiveLimit
	// classLimits has the concurrency limit for each priority class. A request is admitted while inFlight is below the value for its
	// class.
	classLimits [Classes]int
	inFlight    int
	queue       waitQueue
}

// NewConcurrencyLimiter returns a limiter with no requests in flight.
func NewConcurrencyLimiter(p Params) *ConcurrencyLimiter {
	c := &ConcurrencyLimiter{params: p, adaptive: newAdaptiveLimit(p, time.Now())}
	c.updateClassLimits()
	return c
}

// Acquire admits a request under the concurrency limit. The caller must call Done on the returned ticket.
//
// If the limit for the request's priority class is reached, Acquire waits for up to Params.Wait. ctx matters only during that wait.
// The error is a *RejectedError, or wraps the error of ctx. An unknown class counts as Anonymous.
func (c *ConcurrencyLimiter) Acquire(ctx context.Context, class PriorityClass) (AdmissionTicket, error) {
	class = class.validOrLowest()
	now := time.Now()
	c.mu.Lock()
	if c.inFlight < c.classLimits[class] {
		t := c.admit(class, now)
		c.mu.Unlock()
		return t, nil
	}
	if c.params.Queue == 0 || c.params.Wait == 0 {
		defer c.mu.Unlock()
		return AdmissionTicket{}, c.rejectionError(class)
	}
	w := &queuedRequest{class: class, done: make(chan struct{})}
	if evicted := c.queue.add(w, c.params.Queue); evicted != nil {
		close(evicted.done)
	}
	c.mu.Unlock()
	return c.waitInQueue(ctx, w)
}

// waitInQueue blocks until a queued request is admitted, is evicted, or gives up.
func (c *ConcurrencyLimiter) waitInQueue(ctx context.Context, w *queuedRequest) (AdmissionTicket, error) {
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
		return w.ticket, nil // the request may have been admitted just as its wait ended
	}
	if err != nil {
		return AdmissionTicket{}, err
	}
	return AdmissionTicket{}, c.rejectionError(w.class)
}

// rejectionError returns the error for a rejected request. The caller holds mu.
func (c *ConcurrencyLimiter) rejectionError(class PriorityClass) error {
	spread := time.Duration(class+1) * time.Second
	return &RejectedError{Class: class, Limit: c.adaptive.limitAsInt(), RetryAfter: time.Second + rand.N(spread)}
}

// admit counts a new request in flight and returns its ticket. The caller holds mu.
func (c *ConcurrencyLimiter) admit(class PriorityClass, now time.Time) AdmissionTicket {
	t := AdmissionTicket{limiter: c, began: now}
	t.window, t.sampled = c.adaptive.recordRequestStart(c.inFlight, now)
	c.inFlight++
	return t
}

// updateClassLimits recomputes classLimits after the limit has changed. The caller holds mu.
func (c *ConcurrencyLimiter) updateClassLimits() {
	for class, share := range c.params.Shares {
		c.classLimits[class] = max(int(c.adaptive.limit*share), 1)
	}
}

// admitWaiters admits queued requests while the limit allows it. The caller holds mu.
func (c *ConcurrencyLimiter) admitWaiters(now time.Time) {
	for w := c.queue.next(); w != nil && c.inFlight < c.classLimits[w.class]; w = c.queue.next() {
		c.queue.remove(w)
		w.ticket = c.admit(w.class, now)
		close(w.done)
	}
}

// RequestOutcome tells the limiter how a request ended: the backend served it, the backend was overloaded, or the result shows neither.
type RequestOutcome uint8

// The values of RequestOutcome. An error response also counts as Served, if the backend processed the request.
const (
	// Served means that the backend processed the request and responded, with success or with an error.
	Served RequestOutcome = iota
	// Dropped is a sign of overload: the backend responded with 503, or timed out.
	Dropped
	// Ignored means that the request shows nothing about the backend's load: the client disconnected, or the request could not be
	// sent.
	Ignored
)

// AdmissionTicket represents an admitted request. Call Done when the backend has finished the request. For a stream, call Done at the
// first byte, because the length of a stream does not show the backend's load.
//
// A ticket is not safe for concurrent use. If it was copied, call Done on one copy only. Done has no effect on the zero value, or
// when it is called again.
type AdmissionTicket struct {
	limiter *ConcurrencyLimiter
	began   time.Time
	window  uint64
	sampled bool
}

// Done records the outcome of the request and frees its slot.
func (t *AdmissionTicket) Done(o RequestOutcome) {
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

// RejectedError is returned for a request that exceeds the limit. The request has not reached the backend, so it is always safe to
// retry.
type RejectedError struct {
	// Class is the priority of the rejected request. Limit is the concurrency limit at the time of the rejection.
	Class PriorityClass
	Limit int
	// RetryAfter suggests when to retry. It is at least a second, and longer for less important classes. It is random, so that
	// rejected clients do not all return together.
	RetryAfter time.Duration
}

// Error describes the rejection for logs.
func (r *RejectedError) Error() string {
	return fmt.Sprintf("%s request refused at a limit of %d at once", r.Class, r.Limit)
}

// LimiterState is the current state of a concurrency limiter or of the CPU limiter, for status reports and metrics.
type LimiterState struct {
	// Limit is the current limit, InFlight counts the running requests, and Queued the waiting ones.
	Limit, InFlight, Queued int
	// Shed counts the requests that were rejected because the CPU was overloaded. Only the CPU limiter sets it. For a concurrency
	// limiter, the caller counts the rejections.
	Shed uint64
}

// State returns the current state.
func (c *ConcurrencyLimiter) State() LimiterState {
	c.mu.Lock()
	defer c.mu.Unlock()
	return LimiterState{Limit: c.adaptive.limitAsInt(), InFlight: c.inFlight, Queued: len(c.queue)}
}

// queuedRequest is a request that waits because the concurrency limit is reached. The limiter's mutex guards the fields until done is
// closed. They do not change afterwards.
type queuedRequest struct {
	class  PriorityClass
	done   chan struct{}
	ticket AdmissionTicket // zero unless the request was admitted
}

// waitQueue holds the waiting requests, sorted so that the last one is admitted next. More important classes go first, and within a
// class the newest request does. Under sustained load, the response to the oldest request is worth the least (adaptive LIFO; Maurer,
// Fail at Scale, ACM Queue 2015).
type waitQueue []*queuedRequest

// add inserts a request. If the queue already has maxSize entries, add evicts and returns the oldest request of the lowest priority.
// The evicted request may be w itself.
func (q *waitQueue) add(w *queuedRequest, maxSize int) (evicted *queuedRequest) {
	at, _ := slices.BinarySearchFunc(*q, w.class, func(other *queuedRequest, class PriorityClass) int {
		if other.class >= class {
			return -1
		}
		return 1
	})
	if *q = slices.Insert(*q, at, w); len(*q) > maxSize {
		evicted = (*q)[0] // w itself, if all queued requests are more important
		*q = slices.Delete(*q, 0, 1)
	}
	return evicted
}

// next returns the request to admit next, or nil if the queue is empty.
func (q waitQueue) next() *queuedRequest {
	if len(q) == 0 {
		return nil
	}
	return q[len(q)-1]
}

// remove takes a request out of the queue, if it is there.
func (q *waitQueue) remove(w *queuedRequest) {
	if at := slices.Index(*q, w); at >= 0 {
		*q = slices.Delete(*q, at, at+1)
	}
}
