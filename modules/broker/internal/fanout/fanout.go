// Package fanout runs the requests of an outlet's batches side by side, within one limit for all batches.
package fanout

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// Limiter bounds the requests in flight, and stops the waiting ones when one request finds that the receiver takes none.
type Limiter struct {
	slots   chan struct{}
	timeout time.Duration

	mu sync.Mutex
	// healthy is cancelled with the first fault, for all batches that have begun. The next batch replaces it.
	healthy     context.Context
	reportFault context.CancelCauseFunc
}

// New returns a Limiter for concurrency requests at once, each of which may last for timeout.
func New(concurrency int, timeout time.Duration) *Limiter {
	return &Limiter{slots: make(chan struct{}, concurrency), timeout: timeout}
}

// Run calls request for 0 to n-1, and waits for those calls. A request returns an error only for a fault that the other requests would
// meet too. Then this batch and the concurrent ones begin no more requests.
//
// Run returns how many requests it has begun, and if they are fewer than n, the reason.
func (l *Limiter) Run(ctx context.Context, n int, request func(ctx context.Context, i int) (fault error)) (started int, reason error) {
	healthy, fail := l.currentHealth()
	startWindow, cancel := l.withStartDeadline(ctx)
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	for i := range n {
		if err := l.acquireSlot(healthy, startWindow); err != nil {
			return i, err
		}
		wg.Go(func() {
			defer func() { <-l.slots }()
			requestCtx, cancel := context.WithTimeout(ctx, l.timeout)
			defer cancel()
			if fault := request(requestCtx, i); fault != nil && ctx.Err() == nil {
				fail(fault)
			}
		})
	}
	return n, nil
}

func (l *Limiter) currentHealth() (context.Context, context.CancelCauseFunc) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.healthy == nil || l.healthy.Err() != nil {
		l.healthy, l.reportFault = context.WithCancelCause(context.Background())
	}
	return l.healthy, l.reportFault
}

// withStartDeadline ends when a new request might be cut off by the deadline of ctx: the receiver would get its events twice. At least half of
// the time is open for requests to begin.
func (l *Limiter) withStartDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadlineCause(ctx, deadline.Add(-min(l.timeout, time.Until(deadline)/2)),
		fmt.Errorf("the receiver is too slow for %d requests at once: raise concurrency", cap(l.slots)))
}

// acquireSlot takes a slot, unless one of the contexts has ended by then.
func (l *Limiter) acquireSlot(healthy, startWindow context.Context) error {
	select {
	case l.slots <- struct{}{}:
		if healthy.Err() == nil && startWindow.Err() == nil {
			return nil
		}
		<-l.slots
	case <-healthy.Done():
	case <-startWindow.Done():
	}
	if healthy.Err() != nil {
		return context.Cause(healthy)
	}
	return context.Cause(startWindow)
}
