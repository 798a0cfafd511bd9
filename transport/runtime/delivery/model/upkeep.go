package model

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"holon/transport/runtime/wake"
)

const (
	// LogInterval is the shortest time between two log messages about the same ongoing failure.
	LogInterval = time.Minute
	// CleanupInterval is how often expired rows are deleted, and CleanupBatchSize is the most rows that one transaction deletes.
	CleanupInterval  = 10 * time.Minute
	CleanupBatchSize = 500
)

// OutageLogger rate-limits the log messages about an operation that keeps failing. It logs the first failure, at most one more per
// LogInterval, and the recovery. A message for every try would flood the log just when an operator needs it.
//
// The zero value has no logger, and supports only the method RecordFailure.
type OutageLogger struct {
	log *slog.Logger
	// recoveredMessage is logged at the end of an outage, and attrs are added to each message.
	recoveredMessage string
	attrs            []any

	mu sync.Mutex
	// since is when the outage began, and zero while the operation works. err is the last error.
	since time.Time
	err   error
	// loggedAt is when a failure was last logged, possibly during an earlier outage. logged is true if a failure of the current outage
	// was logged.
	loggedAt time.Time
	logged   bool
}

// NewOutageLogger returns an OutageLogger that logs recoveredMessage at the end of an outage, and adds attrs to each message.
func NewOutageLogger(log *slog.Logger, recoveredMessage string, attrs ...any) *OutageLogger {
	return &OutageLogger{log: log, recoveredMessage: recoveredMessage, attrs: slices.Clip(attrs)}
}

// RecordResult records the result of one try. After a failure it logs failedMessage, at a limited rate. After a success it logs the
// recovery. It ignores a failure if ctx has ended.
func (o *OutageLogger) RecordResult(ctx context.Context, failedMessage string, err error) {
	if err == nil {
		o.RecordRecovery(ctx)
	} else if ctx.Err() == nil && o.RecordFailure(err) {
		o.log.ErrorContext(ctx, failedMessage, append(o.attrs, "err", err)...) //nolint:sloglint // each caller passes a literal
	}
}

// RecordFailure records a failure, and reports whether the caller should log it.
func (o *OutageLogger) RecordFailure(err error) (shouldLog bool) {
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

// RecordRecovery ends the outage. It logs the recovery only if a failure of this outage was logged.
func (o *OutageLogger) RecordRecovery(ctx context.Context) {
	if since, logged := o.Reset(); logged {
		o.log.InfoContext(ctx, o.recoveredMessage, append(o.attrs, "after", time.Since(since).Round(time.Millisecond))...) //nolint:sloglint // likewise
	}
}

// Reset ends the outage silently. It returns when the outage began, and whether it was logged.
func (o *OutageLogger) Reset() (since time.Time, logged bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	since, logged = o.since, o.logged
	o.since, o.err, o.logged = time.Time{}, nil, false
	return since, logged
}

// LastError returns the start of the outage and its last error, or nil while the operation works.
func (o *OutageLogger) LastError() (since time.Time, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.since, o.err
}

// DeleteExpiredFunc removes up to limit rows that are older than before, and returns their number.
type DeleteExpiredFunc func(ctx context.Context, before time.Time, limit int) (int, error)

// DeleteExpiredPeriodically periodically deletes the rows that are older than keep, until ctx ends. It deletes in small batches, because each batch
// blocks the module's other writes.
//
// The first round waits for one interval. That gives events which are redelivered after a crash time to be recognized as duplicates,
// before their records are deleted.
func DeleteExpiredPeriodically(ctx context.Context, now func() time.Time, log *slog.Logger, rowKind string, keep time.Duration, remove DeleteExpiredFunc) {
	wake.Every(ctx, CleanupInterval, func(ctx context.Context) {
		for n := CleanupBatchSize; n == CleanupBatchSize; {
			var err error
			if n, err = remove(ctx, now().Add(-keep), CleanupBatchSize); err != nil && ctx.Err() == nil {
				log.Error("could not remove expired rows", "what", rowKind, "err", err)
			}
		}
	})
}
