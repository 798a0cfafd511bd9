package events

import (
	"slices"
	"time"
)

const (
	// targetLag is the age of the oldest waiting event above which a growing backlog slows the module's writes.
	targetLag = 200 * time.Millisecond
	// Each write then waits for the lag above the target, divided by lagPerWriteDelay. maxWriteDelay limits the wait, so that a
	// subscriber which is slow for reasons of its own cannot stop the writes.
	lagPerWriteDelay, maxWriteDelay = 2, 250 * time.Millisecond
	// minWriteDelay is the delay below which writes are no longer slowed.
	minWriteDelay = 2 * time.Millisecond
)

// backpressure decides how much to delay a module's writes, so that its subscribers keep up. It looks only at counts of the backlog.
// These come from the database, so on PostgreSQL every node reacts, and not only the node that delivers.
//
// Only a subscriber that is working counts: its oldest event must have been delivered since the last count. The oldest event of a
// subscriber that is away or failing stays the same, or is parked.
type backpressure struct {
	// subscribers lists the subscribers that should keep up. Outlets and subscribers with long work are meant to have a queue.
	subscribers []string
	previous    []Backlog
	delay       time.Duration
}

// update takes a new count of the backlog, and returns the delay for new writes. The delay follows the lag while a backlog grows, and
// fades once it has stopped growing. So a subscriber that is catching up after an outage does not slow the writes.
func (p *backpressure) update(backlog []Backlog, now time.Time) time.Duration {
	p.delay = p.delay * 3 / 4
	for _, b := range backlog {
		at := slices.IndexFunc(p.previous, func(old Backlog) bool { return old.Subscriber == b.Subscriber })
		if at < 0 || !slices.Contains(p.subscribers, b.Subscriber) {
			continue
		}
		old := p.previous[at]
		working := !old.Oldest.IsZero() && b.Oldest.After(old.Oldest) && b.Parked <= old.Parked
		if working && b.Open-b.Replays > old.Open-old.Replays {
			p.delay = max(p.delay, min((now.Sub(b.Oldest)-targetLag)/lagPerWriteDelay, maxWriteDelay))
		}
	}
	if p.previous = backlog; p.delay < minWriteDelay {
		p.delay = 0
	}
	return p.delay
}
