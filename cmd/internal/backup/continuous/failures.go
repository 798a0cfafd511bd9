package continuous

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/wake"
)

// task is work that can fail by itself. The status shows the first one that does.
type task int

const (
	taskRounds task = iota
	taskFullCopy
	taskMoves
	taskCompaction
	taskRetention
	taskCount
)

// failureLogInterval is the time between two log lines about a backup that keeps failing.
const failureLogInterval = 5 * time.Minute

// failureTracker counts failures, and logs when they begin and end.
type failureTracker struct {
	log     *slog.Logger
	counter prometheus.Counter

	mu   sync.Mutex
	errs [taskCount]error
	// failingSince is when the failures began, latest when the last one was, and logged when the log said so last.
	failingSince, lastFailureAt, lastLoggedAt time.Time
}

// report records the outcome of an attempt.
func (f *failureTracker) report(t task, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	wasFailing := f.firstError() != nil
	if f.errs[t] = err; err != nil {
		f.counter.Inc()
		f.lastFailureAt = time.Now()
	}
	switch now := time.Now(); {
	case err != nil && !wasFailing:
		f.failingSince, f.lastLoggedAt = now, now
		f.log.Warn("the continuous backup fails; the node keeps serving and retries", "err", err)
	case err != nil && now.Sub(f.lastLoggedAt) >= failureLogInterval:
		f.lastLoggedAt = now
		f.log.Error("the continuous backup still fails", "for", now.Sub(f.failingSince).Round(time.Second).String(), "err", f.firstError())
	case wasFailing && f.firstError() == nil:
		f.log.Info("the continuous backup works again", "after", now.Sub(f.failingSince).Round(time.Millisecond).String())
	}
}

func (f *failureTracker) firstError() error { return cmp.Or(f.errs[:]...) }

// currentFailure returns what fails now, and since when something has.
func (f *failureTracker) currentFailure() (since time.Time, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.failingSince, f.firstError()
}

// failedSince reports whether any task has failed after t, even if it works again.
func (f *failureTracker) failedSince(t time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.lastFailureAt.After(t)
}

// permanentError is a failure that no retry mends. It ends a stream.
type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// retry reports each failure of do and calls it again, until it succeeds, returns a permanentError or ctx ends. It does not report a
// success, because do may be only a part of the task.
func (f *failureTracker) retry(ctx context.Context, t task, do func(context.Context) error) error {
	backoff := wake.Backoff{Min: 50 * time.Millisecond, Max: 2 * time.Second}
	for attempt := 0; ctx.Err() == nil; attempt++ {
		err := do(ctx)
		if _, final := errors.AsType[permanentError](err); final || err == nil {
			return err
		}
		if ctx.Err() == nil {
			f.report(t, err)
			_ = wake.Sleep(ctx, backoff.Delay(attempt))
		}
	}
	return context.Cause(ctx)
}
