package acme

import (
	"time"

	"holon/transport/runtime/formats"
	"holon/transport/runtime/wake"
)

const (
	// The delay after a failed order starts at minOrderDelay and doubles up to maxOrderDelay. Let's Encrypt allows five failures per
	// hour.
	minOrderDelay, maxOrderDelay = 2 * time.Minute, 6 * time.Hour
	// maxRetryAfter caps how long a certificate authority's Retry-After header can delay the next certificate order. The longest rate
	// limit of Let's Encrypt lasts a week.
	maxRetryAfter = 7 * 24 * time.Hour

	backoffFormat = 1
)

// orderBackoff delays the next ACME certificate order for a host. It is saved to disk, so that a node in a crash loop does not exhaust
// the certificate authority's rate limits. The zero value allows an order at once.
type orderBackoff struct {
	formats.Mark
	// Replaces is the serial number of the host's current certificate, or empty if it has none. The saved backoff is ignored once the
	// host has another certificate.
	Replaces string `json:"replaces,omitempty"`
	Failures int    `json:"failures"`
	// LastError is the reason why the last ACME certificate order failed.
	LastError string `json:"fault,omitempty"`
	// Next is the earliest time for the next certificate order. RetryAfter is the earliest time that the certificate authority allows.
	// An operator can force an order before Next, but not before RetryAfter.
	Next       time.Time `json:"next,omitzero"`
	RetryAfter time.Time `json:"retry_after,omitzero"`
}

func delayAfterFailures(failures int) time.Duration {
	if failures < 1 {
		return 0
	}
	return wake.Backoff{Min: minOrderDelay, Max: maxOrderDelay}.Delay(failures - 1)
}

// withOrderStarted returns the backoff to save just before a certificate order. It counts the order as failed in advance, in case the
// node stops during the order. The first interrupted order causes no delay, because it may be an ordinary restart.
func (b orderBackoff) withOrderStarted(now time.Time) orderBackoff {
	if b.Failures > 0 && b.LastError == "" {
		b.LastError = "the node stopped during the order"
	}
	return orderBackoff{Failures: b.Failures + 1, LastError: b.LastError, Next: now.Add(delayAfterFailures(b.Failures))}
}

// afterFailure returns the backoff after one more failed order.
func (b orderBackoff) afterFailure(now time.Time, err error) orderBackoff {
	wait := min(retryAfterFromError(err), maxRetryAfter)
	b = orderBackoff{Failures: b.Failures + 1, LastError: err.Error(), Next: now.Add(max(delayAfterFailures(b.Failures+1), wait))}
	if wait > 0 {
		b.RetryAfter = now.Add(wait)
	}
	return b
}

// backoffAfterSuccess returns the minimum delay between obtaining a certificate and ordering the next. expiresAt is the new
// certificate's expiry. Without this delay, a wrong clock or wrong renewal advice from the certificate authority could cause endless
// orders.
func backoffAfterSuccess(now, expiresAt time.Time) orderBackoff {
	wait := maxOrderDelay
	if left := expiresAt.Sub(now); left > 0 {
		wait = min(left/4, maxOrderDelay)
	}
	return orderBackoff{Next: now.Add(wait)}
}

// withoutDelay returns b with its delay removed. Only a Retry-After from the certificate authority still delays the next order.
func (b orderBackoff) withoutDelay(now time.Time) orderBackoff {
	if b.Next = now; b.RetryAfter.After(now) {
		b.Next = b.RetryAfter
	}
	return b
}
