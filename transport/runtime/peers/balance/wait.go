package balance

import (
	"context"
	"errors"
	"time"
)

const (
	// MaxWait is how long a call waits for an instance by default. A module that runs nowhere may be about to start again.
	MaxWait = 4 * time.Second
	// RetryInterval is how often a waiting call tries again the instances that it could not reach.
	RetryInterval = 50 * time.Millisecond
	// HangThreshold is the shortest timeout that counts as a failure of the instance. If a call times out sooner, the caller may just
	// have allowed too little time, and the outcome is Late.
	HangThreshold = time.Second
)

// ErrWaitTimeout means that a call has waited for an instance until its deadline.
var ErrWaitTimeout = errors.New("none could be reached in time")

// Wait pauses a call that has found no instance, until it is worth looking again. It returns nil when changed or localChanged is
// closed, when retryAfter has passed, or at the deadline. It returns ErrWaitTimeout if the deadline had already passed, and ctx.Err()
// if ctx ends first.
//
// Get the channels before looking for an instance, so that no change is missed. localChanged is for a module that may start in this
// process, and may be nil. A retryAfter of 0 turns the periodic retry off.
func Wait(ctx context.Context, deadline time.Time, retryAfter time.Duration, changed, localChanged <-chan struct{}) error {
	pause := time.Until(deadline)
	if pause <= 0 {
		return ErrWaitTimeout
	}
	if retryAfter > 0 {
		pause = min(pause, retryAfter)
	}
	select {
	case <-changed:
	case <-localChanged:
	case <-time.After(pause):
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}
