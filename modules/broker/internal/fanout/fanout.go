// Package fanout runs the HTTP requests of an outlet concurrently, with one limit for all of the outlet's batches.
package fanout

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// Limiter limits the number of requests in flight. When one request shows that the receiver is failing, the Limiter does not start the
// requests that are still waiting.
type Limiter struct {
	slots   chan struct{}
	timeout time.Duration

	mu sync.Mutex
	// healthy is a context that is cancelled when a request shows that the receiving server is failing. All running batches then stop
	// starting requests. reportFault cancels the context, with the first error as its cause. The next batch gets a new context.
	healthy     context.Context
	reportFault context.CancelCauseFunc
}

// New returns a Limiter that runs up to concurrency requests at once, each with the given timeout.
func New(concurrency int, timeout time.Duration) *Limiter {
	return &Limiter{slots: make(chan struct{}, concurrency), timeout: timeout}
}

// RunRequests sends one batch: it calls request concurrently for each i from 0 to count-1, and waits for these calls.
//
// request must return an error only for a fault that would affect the other requests too. After such a fault, this batch and all
// concurrent batches start no further requests.
//
// RunRequests returns the number of requests that it has started. If that is less than count, it also returns the reason.
func (l *Limiter) RunRequests(ctx context.Context, count int, request func(ctx context.Context, i int) (fault error)) (started int, reason error) {
	healthy, fail := l.contextUntilFailure()
	startWindow, cancel := l.withStartDeadline(ctx)
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	for i := range count {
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
	return count, nil
}

// contextUntilFailure returns the context that signals a failure of the receiving server to all running batches, and its cancel function. If
// an earlier failure has cancelled the context, contextUntilFailure creates a new context.
func (l *Limiter) contextUntilFailure() (context.Context, context.CancelCauseFunc) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.healthy == nil || l.healthy.Err() != nil {
		l.healthy, l.reportFault = context.WithCancelCause(context.Background())
	}
	return l.healthy, l.reportFault
}

// withStartDeadline returns a context that ends when it is too late to start another request. The deadline of ctx could cut off a
// later request, and its events would then be sent twice. Requests can always start during the first half of the remaining time.
func (l *Limiter) withStartDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadlineCause(ctx, deadline.Add(-min(l.timeout, time.Until(deadline)/2)),
		fmt.Errorf("the receiver is too slow for %d requests at once: raise concurrency", cap(l.slots)))
}

// acquireSlot waits until the concurrency limit allows another request, and counts that request. If either context has ended by then,
// acquireSlot returns the context's cause instead.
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
