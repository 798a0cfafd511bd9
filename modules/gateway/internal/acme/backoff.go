package acme

import (
	"time"

	"holon/transport/formats"
	"holon/transport/wake"
)

const (
	// The delay after a failed order starts at minOrderDelay and doubles up to maxOrderDelay. Let's Encrypt allows five failures per
	// hour.
	minOrderDelay, maxOrderDelay = 2 * time.Minute, 6 * time.Hour
	// maxRetryAfter limits how long an issuer can delay an order. The longest rate limit of Let's Encrypt lasts a week.
	maxRetryAfter = 7 * 24 * time.Hour

	backoffFormat = 1
)

// backoff delays the next order for a host. It is saved to disk, so that a node in a crash loop does not exhaust the issuer's rate
// limits. The zero value allows an order at once.
type backoff struct {
	formats.Mark
	// Replaces is the serial number of the certificate that the orders should replace. It is empty if the host has none.
	Replaces string `json:"replaces,omitempty"`
	Failures int    `json:"failures"`
	// LastError is the reason why the last order failed.
	LastError string `json:"fault,omitempty"`
	// Next is the earliest time for the next order. RetryAfter is the earliest time that the issuer allows, which an operator cannot
	// override.
	Next       time.Time `json:"next,omitzero"`
	RetryAfter time.Time `json:"retry_after,omitzero"`
}

func delayAfterFailures(failures int) time.Duration {
	if failures < 1 {
		return 0
	}
	return wake.Backoff{Min: minOrderDelay, Max: maxOrderDelay}.Delay(failures - 1)
}

// afterStart returns the backoff to save before an order, which applies if the node stops during the order. The first interrupted
// order causes no delay, because it may be an ordinary restart.
func (b backoff) afterStart(now time.Time) backoff {
	if b.Failures > 0 && b.LastError == "" {
		b.LastError = "the node stopped during the order"
	}
	return backoff{Failures: b.Failures + 1, LastError: b.LastError, Next: now.Add(delayAfterFailures(b.Failures))}
}

// afterFailure returns the backoff after one more failed order.
func (b backoff) afterFailure(now time.Time, err error) backoff {
	wait := min(retryAfterFromError(err), maxRetryAfter)
	b = backoff{Failures: b.Failures + 1, LastError: err.Error(), Next: now.Add(max(delayAfterFailures(b.Failures+1), wait))}
	if wait > 0 {
		b.RetryAfter = now.Add(wait)
	}
	return b
}

// backoffAfterSuccess returns the backoff after an order whose certificate expires at until. Without it, a wrong renewal window or a
// wrong clock could make each new certificate due at once, and cause endless orders.
func backoffAfterSuccess(now, until time.Time) backoff {
	wait := maxOrderDelay
	if left := until.Sub(now); left > 0 {
		wait = min(left/4, maxOrderDelay)
	}
	return backoff{Next: now.Add(wait)}
}

// cleared returns a backoff that allows the next order as soon as the issuer does.
func (b backoff) cleared(now time.Time) backoff {
	if b.Next = now; b.RetryAfter.After(now) {
		b.Next = b.RetryAfter
	}
	return b
}
