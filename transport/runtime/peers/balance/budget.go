package balance

import (
	"sync"
	"time"
)

// The budget allows one retry for every callsPerRetry calls, or minRetriesPerSecond if that is more. Without a limit, retries during
// an outage would double the load on the remaining instances.
const (
	callsPerRetry       = 10
	minRetriesPerSecond = 3
	// maxSavedRetries limits how many unused retries accumulate.
	maxSavedRetries = 100
)

// Budget limits how many calls are retried. It is a token bucket that counts tenths of a retry, and each call adds to it. The zero
// Budget is ready for use.
type Budget struct {
	mu     sync.Mutex
	tenths int
	// earned is the retry credit that calls have added since refilledAt, in tenths of a retry. refilledAt is when the budget was last
	// refilled.
	earned     int
	refilledAt time.Time
}

// Earn credits the budget for one call. Every callsPerRetry calls pay for one retry.
func (b *Budget) Earn() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.tenths = min(b.tenths+10/callsPerRetry, 10*maxSavedRetries)
	b.earned += 10 / callsPerRetry
}

// Take spends one retry, and returns false if the budget has none left.
func (b *Budget) Take() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	if b.refilledAt.IsZero() {
		b.refilledAt = now.Add(-time.Second)
	}
	if passed := int(now.Sub(b.refilledAt).Seconds() * minRetriesPerSecond * 10); passed > 0 {
		b.tenths = min(b.tenths+max(passed-b.earned, 0), 10*maxSavedRetries)
		b.refilledAt, b.earned = now, 0
	}
	if b.tenths < 10 {
		return false
	}
	b.tenths -= 10
	return true
}
