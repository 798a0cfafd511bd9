package events

import (
	"maps"
	"slices"
	"time"
)

// Traffic is what one subscriber has got from one module of this node, and what waits for it.
type Traffic struct {
	Module, Subscriber string
	// Delivered counts since the node's Metrics were made: it goes on when the module restarts.
	Delivered uint64
	// Open are waiting or retrying, as far as is known without asking a disk. Parked and Oldest are as they were counted last.
	Open, Parked int
	Oldest       time.Time
	// Resting says that the subscriber's side, or the module's own store, can take nothing just now.
	Resting bool
}

// Traffic tells of every subscriber of every module on this node. It is made to be asked every second.
func (a *Admin) Traffic() []Traffic {
	var out []Traffic
	for _, o := range a.outboxes {
		var counted []Backlog
		if last := o.counted.Load(); last != nil {
			counted = *last
		}
		for _, name := range slices.Sorted(maps.Keys(o.lines)) {
			t := Traffic{Module: o.module, Subscriber: name}
			if at := slices.IndexFunc(counted, func(b Backlog) bool { return b.Subscriber == name }); at >= 0 {
				t.Open, t.Parked, t.Oldest = counted[at].Open, counted[at].Parked, counted[at].Oldest
			}
			o.lines[name].traffic(&t)
			out = append(out, t)
		}
	}
	return out
}

// traffic fills in what the line itself knows. One that is not behind has all that is open in its lanes, where it is newer than what was
// counted last.
func (l *line) traffic(t *Traffic) {
	t.Delivered = l.metrics.traffic.Load()
	l.mu.Lock()
	defer l.mu.Unlock()
	t.Resting = l.rest.on() || l.reads.on()
	if l.behind || l.outbox.share != nil {
		return
	}
	if t.Open = l.lanes.size; t.Open == 0 {
		t.Oldest = time.Time{}
	}
}
