package model

import (
	"time"

	"holon/transport/contract"
)

// Settings are what an operator may change about deliveries.
type Settings struct {
	// Retry holds the pauses before a refused event is handed over again, each ±20 %. After the last it is parked.
	Retry []time.Duration
	// Timeout is how long each step of an event may take: its preparation, unless the subscriber declares a time of its own, the wait
	// for the store, and the handler in its transaction.
	Timeout time.Duration
	// Keep is how long events stay in the log once they are delivered.
	Keep time.Duration
	// MaxBacklog is how many deliveries of a module may be open before it refuses to announce more.
	MaxBacklog int
	// MinFree is how many bytes the disk must have free for a module to announce.
	MinFree int64
	// Park are the ids of events that are parked instead of handed over.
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

// ConcurrencyOf returns how many jobs of a subscriber run at once, 0 for a subscriber that declares no limits.
func ConcurrencyOf(s contract.Subscriber) int {
	if s.Concurrency == 0 && s.Timeout > 0 {
		return defaultConcurrency
	}
	return max(s.Concurrency, 0)
}
