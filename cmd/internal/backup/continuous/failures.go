package continuous

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/runtime/wake"
)

// backupTask identifies an activity of the continuous backup that can fail independently, such as compaction. If several tasks fail, the
// status shows the error of the task with the lowest value.
type backupTask int

const (
	taskRounds backupTask = iota
	taskFullCopy
	taskMoves
	taskCompaction
	taskRetention
	taskCount
)

// failureLogInterval is the time between two log lines while the backup keeps failing.
const failureLogInterval = 5 * time.Minute

// failureTracker holds the latest error of each backup activity, such as uploading or compaction. It counts failures, and logs when
// the backup starts to fail and when it recovers.
type failureTracker struct {
	log     *slog.Logger
	counter prometheus.Counter

	mu   sync.Mutex
	errs [taskCount]error
	// failingSince is when the current series of failures began. lastFailureAt is the time of the latest failure. lastLoggedAt is when
	// a failure was last logged.
	failingSince, lastFailureAt, lastLoggedAt time.Time
}

// recordResult records the result of one attempt at a task. A nil err clears the task's error.
func (f *failureTracker) recordResult(t backupTask, err error) {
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

// firstError returns the error of the first failing task, or nil. The caller holds mu.
func (f *failureTracker) firstError() error { return cmp.Or(f.errs[:]...) }

// currentFailure returns when the failures began, and the error of the first failing task. err is nil if no task fails.
func (f *failureTracker) currentFailure() (since time.Time, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.failingSince, f.firstError()
}

// failedSince reports whether any task has failed after t, even if the task has recovered since.
func (f *failureTracker) failedSince(t time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.lastFailureAt.After(t)
}

// permanentError wraps an error that a retry cannot fix. [failureTracker.retry] returns such an error at once, which ends the
// generationWriter or the moveRecorder that called it.
type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// retry repeats an operation until it succeeds or returns a permanentError, or until ctx ends. Each temporary failure is recorded as
// the task's error. A success does not clear that error, because the operation may be only one step of the task.
func (f *failureTracker) retry(ctx context.Context, t backupTask, do func(context.Context) error) error {
	backoff := wake.Backoff{Min: 50 * time.Millisecond, Max: 2 * time.Second}
	for attempt := 0; ctx.Err() == nil; attempt++ {
		err := do(ctx)
		if _, permanent := errors.AsType[permanentError](err); permanent || err == nil {
			return err
		}
		if ctx.Err() == nil {
			f.recordResult(t, err)
			_ = wake.Sleep(ctx, backoff.Delay(attempt))
		}
	}
	return context.Cause(ctx)
}
