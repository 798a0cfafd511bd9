package model

import (
	"time"

	"holon/transport/contract"
)

// Settings configure retries, timeouts, retention and limits of event delivery.
type Settings struct {
	// Retry has the delay after each failed attempt; a jitter of 20 % is applied. When all retries have failed, the delivery is parked
	// as a dead letter.
	Retry []time.Duration
	// Timeout limits each of these steps of handling an event separately:
	//   - the prepare function of events.OnPrepared, unless the subscriber declares its own Timeout
	//   - the wait for the database
	//   - the handler in its transaction
	Timeout time.Duration
	// Keep is how long delivered events stay in the log.
	Keep time.Duration
	// MaxBacklog is the number of waiting and retrying deliveries at which a module refuses to publish more events.
	MaxBacklog int
	// MinFree is the free disk space, in bytes, below which a module refuses to publish events.
	MinFree int64
	// Park lists the ids of events that the relay turns into dead letters without sending them. An operator uses it to get past an
	// event whose handler hangs.
	Park []string
}

const (
	// defaultConcurrency is how many jobs run at once on one instance, if their subscriber declares no Concurrency.
	defaultConcurrency = 64
	// MaxConcurrency limits how many long-running events (jobs) a relay has in flight to one subscriber, across all instances. Each
	// job occupies one RPC call, and the limit is a quarter of the calls that a node accepts at once.
	MaxConcurrency = 1024
	// JobPollInterval is how often the relay polls for the result of an event that the subscriber is still handling in the background.
	// It polls by sending the event again.
	JobPollInterval = time.Second
	// ReceiptGrace is how much longer the record that an event was handled (its receipt) is kept than the event itself. Without that
	// record, a redelivered event would be handled twice.
	ReceiptGrace = 24 * time.Hour
	// StopTimeout is how long a stopping outbox waits for responses, and a stopping consumer for handlers.
	StopTimeout = 10 * time.Second
)

// ConcurrencyLimit returns how many of a subscriber's events may be handled at once on one instance. It returns 0 if the subscriber gets
// its events in batches.
func ConcurrencyLimit(s contract.Subscriber) int {
	if s.Concurrency == 0 && s.Timeout > 0 {
		return defaultConcurrency
	}
	return max(s.Concurrency, TopicConcurrencyLimit(s)*len(s.Topics))
}

// TopicConcurrencyLimit returns how many jobs of one topic may run at once on one instance. It returns 0 if the subscriber's topics share
// a limit, or have none.
func TopicConcurrencyLimit(s contract.Subscriber) int {
	if s.HasJobs && !s.Forgets && s.Concurrency == 0 && s.Timeout == 0 {
		return defaultConcurrency
	}
	return 0
}
