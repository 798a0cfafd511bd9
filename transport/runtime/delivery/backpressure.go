package delivery

import (
	"slices"
	"time"

	"holon/transport/runtime/delivery/model"
)

const (
	// targetLag is the lag of a subscriber above which its growing backlog slows the module's writes.
	targetLag = 400 * time.Millisecond
	// Each write then waits for the amount by which the lag exceeds the target. maxWriteDelay limits the wait, so that a subscriber which is
	// slow for reasons of its own cannot stop the writes.
	maxWriteDelay = 250 * time.Millisecond
	// minWriteDelay is the delay below which writes are no longer slowed.
	minWriteDelay = 2 * time.Millisecond
)

// backpressure decides how much to delay a module's writes, so that its subscribers keep up. It looks only at counts of the backlog.
// These come from the database, so on PostgreSQL every node reacts, and not only the node that delivers.
//
// Only a subscriber that is working counts: its oldest event has been delivered since the last count, and none of its events is being
// retried or was just parked.
//
// While a node publishes many events, it counts the backlog up to five times a second. backpressure.update turns the counts into a delay,
// which package storage applies before a write takes a connection. Writes are delayed and not refused, because a limit on their rate or
// number would turn a slow subscriber into an outage. The cost is that the delay does not slow clients which send without waiting for their
// responses. Only delivery.max_backlog stops those clients.
type backpressure struct {
	// subscribers lists the subscribers that should keep up, and the staged events of each declared topic. Outlets and subscribers with
	// jobs are meant to have a queue.
	subscribers []string
	previous    []model.Backlog
	delay       time.Duration
}

// update takes a new count of the backlog, and returns the delay for new writes. The delay follows the lag while a backlog grows, and
// fades once it has stopped growing, as when a subscriber catches up after an outage.
//
// perEvent is the mean time between two recent events of the module. The lag is the age of the oldest event, but at most the time in
// which the module publishes as many events as are waiting. So a few postponed events do not count as a lag.
func (p *backpressure) update(backlog []model.Backlog, perEvent time.Duration, now time.Time) time.Duration {
	p.delay = p.delay * 3 / 4
	for _, b := range backlog {
		at := slices.IndexFunc(p.previous, func(old model.Backlog) bool { return old.Subscriber == b.Subscriber })
		if at < 0 || !slices.Contains(p.subscribers, b.Subscriber) {
			continue
		}
		old := p.previous[at]
		working := !old.Oldest.IsZero() && b.Oldest.After(old.Oldest) && b.Retrying == 0 && b.Parked <= old.Parked
		if waiting := b.Open - b.Replays; working && waiting > old.Open-old.Replays {
			lag := min(now.Sub(b.Oldest), time.Duration(waiting)*perEvent)
			p.delay = max(p.delay, min(lag-targetLag, maxWriteDelay))
		}
	}
	if p.previous = backlog; p.delay < minWriteDelay {
		p.delay = 0
	}
	return p.delay
}
