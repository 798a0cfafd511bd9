package model

import (
	"time"

	"holon/transport/contract"
)

// Settings are the settings of deliveries that an operator may change.
type Settings struct {
	// Retry has the delay after each failed attempt, with a jitter of 20 %. A delivery that fails after the last delay is parked.
	Retry []time.Duration
	// Timeout limits each step of an event: its preparation, unless the subscriber declares its own Timeout; the wait for the store;
	// and the handler in its transaction.
	Timeout time.Duration
	// Keep is how long delivered events stay in the log.
	Keep time.Duration
	// MaxBacklog is the number of open deliveries at which a module refuses to publish more events.
	MaxBacklog int
	// MinFree is the free disk space, in bytes, below which a module refuses to publish events.
	MinFree int64
	// Park lists the ids of events that the relay parks without sending them.
	Park []string
}

const (
	// defaultConcurrency applies to a subscriber that declares only a Timeout.
	defaultConcurrency = 64
	// MaxConcurrency limits a subscriber's jobs in flight, however many instances it has. Each job occupies one call, and this is a quarter
	// of the calls that a node accepts at once.
	MaxConcurrency = 1024
	// JobPollInterval is the pause before the relay sends an event again whose job is still running.
	JobPollInterval = time.Second
	// ReceiptGrace is how much longer than events their receipts are kept, so that no event outlives its receipt.
	ReceiptGrace = 24 * time.Hour
	// StopTimeout is how long a stopping outbox waits for responses, and a stopping consumer for handlers.
	StopTimeout = 10 * time.Second
)

// ConcurrencyOf returns how many jobs of a subscriber run at once on one instance. It returns 0 for a subscriber that declares no
// limits.
func ConcurrencyOf(s contract.Subscriber) int {
	if s.Concurrency == 0 && s.Timeout > 0 {
		return defaultConcurrency
	}
	return max(s.Concurrency, 0)
}
