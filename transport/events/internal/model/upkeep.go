package model

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"holon/transport/wake"
)

const (
	// LogInterval is the shortest time between two log messages about the same ongoing failure.
	LogInterval = time.Minute
	// CleanupInterval is how often expired rows are removed, and CleanupBatchSize limits those in one transaction.
	CleanupInterval  = 10 * time.Minute
	CleanupBatchSize = 500
)

// Outage tracks an operation that fails repeatedly. It logs the first failure, one more in each LogInterval, and the recovery. A message
// for every try would bury all others just when an operator reads the log. The zero Outage supports only Failed.
type Outage struct {
	log *slog.Logger
	// recoveredMessage is logged at the end of an outage, and attrs are added to each message.
	recoveredMessage string
	attrs            []any

	mu sync.Mutex
	// since is when the outage began, and zero while the operation works. err is the last error.
	since time.Time
	err   error
	// loggedAt is when a failure was last logged, possibly during an earlier outage. logged is true if one of this outage was.
	loggedAt time.Time
	logged   bool
}

// NewOutage returns an Outage that logs its end with the given message.
func NewOutage(log *slog.Logger, recoveredMessage string, attrs ...any) *Outage {
	return &Outage{log: log, recoveredMessage: recoveredMessage, attrs: slices.Clip(attrs)}
}

// Report records the result of a try, and logs a failure with the given message, or the recovery. It ignores a failure after ctx has ended.
func (o *Outage) Report(ctx context.Context, failedMessage string, err error) {
	if err == nil {
		o.Recovered(ctx)
	} else if ctx.Err() == nil && o.Failed(err) {
		o.log.ErrorContext(ctx, failedMessage, append(o.attrs, "err", err)...) //nolint:sloglint // each caller passes a literal
	}
}

// Failed records a failure, and reports whether the caller should log it.
func (o *Outage) Failed(err error) (shouldLog bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := time.Now()
	o.err, o.since = err, cmp.Or(o.since, now)
	if !o.loggedAt.IsZero() && now.Sub(o.loggedAt) < LogInterval {
		return false
	}
	o.loggedAt, o.logged = now, true
	return true
}

// Recovered ends the outage, and logs that if one of its failures was logged.
func (o *Outage) Recovered(ctx context.Context) {
	if since, logged := o.Reset(); logged {
		o.log.InfoContext(ctx, o.recoveredMessage, append(o.attrs, "after", time.Since(since).Round(time.Millisecond))...) //nolint:sloglint // likewise
	}
}

// Reset ends the outage silently. It returns when the outage began, and whether it was logged.
func (o *Outage) Reset() (since time.Time, logged bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	since, logged = o.since, o.logged
	o.since, o.err, o.logged = time.Time{}, nil, false
	return since, logged
}

// LastError returns the start of the outage and its last error, or nil while the operation works.
func (o *Outage) LastError() (since time.Time, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.since, o.err
}

// RemoveFunc removes up to limit rows that are older than before, and returns their number.
type RemoveFunc func(ctx context.Context, before time.Time, limit int) (int, error)

// CleanUp periodically removes the rows that are older than keep, until ctx ends. It works in batches, because the module's writers wait for
// each. The first round comes one interval after the start, so that a delivery which is repeated after a crash still finds its receipt.
func CleanUp(ctx context.Context, now func() time.Time, log *slog.Logger, what string, keep time.Duration, remove RemoveFunc) {
	wake.Every(ctx, CleanupInterval, func(ctx context.Context) {
		for n := CleanupBatchSize; n == CleanupBatchSize; {
			var err error
			if n, err = remove(ctx, now().Add(-keep), CleanupBatchSize); err != nil && ctx.Err() == nil {
				log.Error("could not remove expired rows", "what", what, "err", err)
			}
		}
	})
}
