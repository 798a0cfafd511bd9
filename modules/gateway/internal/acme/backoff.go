package acme

import (
	"time"

	"holon/transport/formats"
	"holon/transport/wake"
)

const (
	// After a failure an order waits for soonest, after the next one for twice that, and so on up to latest. Let's Encrypt
	// forgives five failures an hour.
	minOrderDelay, maxOrderDelay = 2 * time.Minute, 6 * time.Hour
	// maxRetryAfter bounds how long an issuer can delay an order. The longest limit of Let's Encrypt is for a week.
	maxRetryAfter = 7 * 24 * time.Hour

	backoffFormat = 1
)

// backoff delays the next order for a host after the last one. It is saved, so that a node in a crash loop does not use up the
// issuer's limits. The zero value delays nothing.
type backoff struct {
	formats.Mark
	// Replaces is the serial number of the certificate that the orders were to replace, empty for none.
	Replaces string `json:"replaces,omitempty"`
	Failures int    `json:"failures"`
	// LastError is why the last order failed.
	LastError string `json:"fault,omitempty"`
	// Next is when the next order may be made. RetryAfter is the earliest time that the issuer allows.
	Next       time.Time `json:"next,omitzero"`
	RetryAfter time.Time `json:"retry_after,omitzero"`
}

func delayAfterFailures(failures int) time.Duration {
	if failures < 1 {
		return 0
	}
	return wake.Backoff{Min: minOrderDelay, Max: maxOrderDelay}.Delay(failures - 1)
}

// afterStart is what remains of an order if the node stops before its end. The first such order costs no delay: it may be an ordinary restart.
func (b backoff) afterStart(now time.Time) backoff {
	if b.Failures > 0 && b.LastError == "" {
		b.LastError = "the node stopped during the order"
	}
	return backoff{Failures: b.Failures + 1, LastError: b.LastError, Next: now.Add(delayAfterFailures(b.Failures))}
}

// afterFailure is the backoff after one more failure.
func (b backoff) afterFailure(now time.Time, err error) backoff {
	wait := min(retryAfterFromError(err), maxRetryAfter)
	b = backoff{Failures: b.Failures + 1, LastError: err.Error(), Next: now.Add(max(delayAfterFailures(b.Failures+1), wait))}
	if wait > 0 {
		b.RetryAfter = now.Add(wait)
	}
	return b
}

// backoffAfterSuccess is the backoff after an order whose certificate ends at a time. Without it, a certificate that is due at once would cause
// one order after another: the issuer's window may be wrong, or this machine's clock.
func backoffAfterSuccess(now, until time.Time) backoff {
	wait := maxOrderDelay
	if left := until.Sub(now); left > 0 {
		wait = min(left/4, maxOrderDelay)
	}
	return backoff{Next: now.Add(wait)}
}

// cleared allows the next order as soon as the issuer does.
func (b backoff) cleared(now time.Time) backoff {
	if b.Next = now; b.RetryAfter.After(now) {
		b.Next = b.RetryAfter
	}
	return b
}
