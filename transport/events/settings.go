package events

import (
	"fmt"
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

// DefaultSettings returns what holds where nobody was told otherwise.
func DefaultSettings() Settings {
	return Settings{
		Retry:      []time.Duration{time.Second, 5 * time.Second, 30 * time.Second, 2 * time.Minute, 10 * time.Minute},
		Timeout:    30 * time.Second,
		Keep:       7 * 24 * time.Hour,
		MaxBacklog: 1_000_000,
		MinFree:    128 << 20, // room for what must still be written: effects, marks, journals
	}
}

// Limits that nobody needs to change.
const (
	// batchSize is how many deliveries are handed over in one Publish.
	batchSize = 64
	// slots is how many Publishes of one subscriber run at once.
	slots = 8
	// sharedBatch and sharedRoom take the place of batchSize and of all slots' batches where a server keeps the log. A transaction costs
	// round trips there, so the subscriber should find a large batch waiting when it has committed one.
	sharedBatch, sharedRoom = 256, 1024
	// slowAfter is when a Publish gives its slot back although it is not over. Its deliveries still count as in flight.
	slowAfter = 250 * time.Millisecond
	// jobPollInterval is the pause before an event is handed over again whose job is at work.
	jobPollInterval = time.Second
	// defaultConcurrency is that of a subscriber that declares only a time limit. maxConcurrency is a quarter of the calls that a node takes
	// at once: the hand-over of each job is one. A line has no more in flight, however many instances there are.
	defaultConcurrency = 64
	maxConcurrency     = 1024
	// markEvery is how long the marks of deliveries gather before they are written, markBatch how many at most in one
	// transaction. A mark that a crash takes away costs one more hand-over, which the inbox answers.
	markEvery = 20 * time.Millisecond
	markBatch = 256
	// sharedMarkEvery and sharedMarkBatch are the same on a server, where a batch is one statement and keeps no writer waiting.
	sharedMarkEvery = 50 * time.Millisecond
	sharedMarkBatch = 2048
	// markRest is how long to wait after marks could not be written.
	markRest = time.Second
	// maxMarks is how many may wait to be written before the relay hands nothing more over.
	maxMarks = 8192
	// pollEvery is how often the relay looks for deliveries that nobody told it of.
	pollEvery = 5 * time.Second
	// pause is how long a line rests when its subscriber cannot be reached, and an event that could not be handled now;
	// longPause is the longest such rest.
	pause     = 250 * time.Millisecond
	longPause = 10 * time.Second
	// maxAskedPause bounds the pause of RetryAfter.
	maxAskedPause = time.Hour
	// upgradePause is the longest rest of an event that waits for the upgrade of its subscriber's node. It ends when that comes.
	upgradePause = time.Minute
	// answerGrace is how much longer than the handler's time the relay waits for an answer.
	answerGrace = 5 * time.Second
	// maxPayload bounds an event's payload, in bytes.
	maxPayload = 256 << 10
	// receiptGrace is how much longer than events their receipts are kept, so that no event outlives its receipt.
	receiptGrace = 24 * time.Hour
	// cleanupInterval is how often what is no longer kept is removed, cleanupBatchSize how much in one transaction.
	cleanupInterval  = 10 * time.Minute
	cleanupBatchSize = 500
)

// concurrencyOf returns how many jobs of a subscriber run at once, 0 for a subscriber that declares no limits.
func concurrencyOf(s contract.Subscriber) int {
	if s.Concurrency == 0 && s.Timeout > 0 {
		return defaultConcurrency
	}
	return max(s.Concurrency, 0)
}

// validateLimits refuses limits that a subscriber cannot have meant.
func validateLimits(s contract.Subscriber) error {
	switch {
	case s.Timeout != 0 && s.Timeout < time.Millisecond:
		return fmt.Errorf("subscriber %q has the Timeout %s: give it a unit, as in 5 * time.Minute, or leave it out", s.Name, s.Timeout)
	case s.Concurrency < 0 || s.Concurrency > maxConcurrency:
		return fmt.Errorf("subscriber %q has the Concurrency %d: use 1 to %d, or leave it out", s.Name, s.Concurrency, maxConcurrency)
	case s.Forgets && concurrencyOf(s) > 0: // a correction after a restore would wait for its jobs, or be undone by them
		return fmt.Errorf("subscriber %q declares Forgets and a Timeout or Concurrency: give the long work a subscriber of its own", s.Name)
	}
	return nil
}
