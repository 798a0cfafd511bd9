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
	taskCopy
	taskMarks
	taskCompaction
	taskRetention
	tasks
)

// remindEvery is the time between two log lines about a backup that keeps failing.
const remindEvery = 5 * time.Minute

// faults counts failures, and logs when they begin and end.
type faults struct {
	log   *slog.Logger
	count prometheus.Counter

	mu   sync.Mutex
	errs [tasks]error
	// since is when the failures began, latest when the last one was, and logged when the log said so last.
	since, latest, logged time.Time
}

// report records the outcome of an attempt.
func (f *faults) report(t task, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	failed := f.first() != nil
	if f.errs[t] = err; err != nil {
		f.count.Inc()
		f.latest = time.Now()
	}
	switch now := time.Now(); {
	case err != nil && !failed:
		f.since, f.logged = now, now
		f.log.Warn("the continuous backup fails; the node serves on and keeps trying", "err", err)
	case err != nil && now.Sub(f.logged) >= remindEvery:
		f.logged = now
		f.log.Error("the continuous backup still fails", "for", now.Sub(f.since).Round(time.Second).String(), "err", f.first())
	case failed && f.first() == nil:
		f.log.Info("the continuous backup works again", "after", now.Sub(f.since).Round(time.Millisecond).String())
	}
}

func (f *faults) first() error { return cmp.Or(f.errs[:]...) }

// present returns what fails now, and since when something has.
func (f *faults) present() (since time.Time, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.since, f.first()
}

// failedSince reports whether any task has failed after t, even if it works again.
func (f *faults) failedSince(t time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.latest.After(t)
}

// finalError is a failure that no retry mends. It ends a stream.
type finalError struct{ error }

func (e finalError) Unwrap() error { return e.error }

// retry reports each failure of do and calls it again, until it succeeds, returns a finalError or ctx ends. It does not report a
// success, because do may be only a part of the task.
func (f *faults) retry(ctx context.Context, t task, do func(context.Context) error) error {
	backoff := wake.Backoff{Min: 50 * time.Millisecond, Max: 2 * time.Second}
	for attempt := 0; ctx.Err() == nil; attempt++ {
		err := do(ctx)
		if _, final := errors.AsType[finalError](err); final || err == nil {
			return err
		}
		if ctx.Err() == nil {
			f.report(t, err)
			_ = wake.Sleep(ctx, backoff.Delay(attempt))
		}
	}
	return context.Cause(ctx)
}
