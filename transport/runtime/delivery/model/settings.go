package model

import "time"

// Settings configure retries, timeouts, retention and limits of event delivery.
type Settings struct {
	// Retry has the delay after each failed attempt; a jitter of 20 % is applied. When all retries have failed, the delivery is parked
	// as a dead letter.
	Retry []time.Duration
	// Timeout limits each of these steps of handling an event separately:
	//   - the prepare function of delivery.OnPrepared, unless the subscriber declares its own Timeout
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
	// ReceiptGrace is how much longer the record that an event was handled (its receipt) is kept than the event itself. Without that
	// record, a redelivered event would be handled twice.
	ReceiptGrace = 24 * time.Hour
	// StopTimeout is how long a stopping outbox waits for responses, and a stopping consumer for handlers.
	StopTimeout = 10 * time.Second
)

// DefaultSettings returns the settings that apply unless an operator changes them.
func DefaultSettings() Settings {
	return Settings{
		Retry:      []time.Duration{time.Second, 5 * time.Second, 30 * time.Second, 2 * time.Minute, 10 * time.Minute},
		Timeout:    30 * time.Second,
		Keep:       7 * 24 * time.Hour,
		MaxBacklog: 1_000_000,
		MinFree:    128 << 20, // space for what must still be written: effects, results of deliveries, journals
	}
}
