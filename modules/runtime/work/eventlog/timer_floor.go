package eventlog

import (
	"math"
	"slices"
	"sync"
	"time"

	"holon/transport/runtime/delivery/model"
)

// timerFloor tracks the due time before which no timer is left. Statements read only the timers from there on, because PostgreSQL keeps the
// fired ones while any older transaction is open. Only a heartbeat raises the floor, so there is none on SQLite.
//
// The floor stays timerFloorLag behind the clock, so it is below nearly every new timer. A timer that is overdue by more at its commit
// lowers the floor of the node that has set it. That node fires the timer when it sees that the leader has not, and a node without a
// lease changes the log's revision instead. All nodes read from the beginning again when a node comes or goes, when the revision changes,
// and at the time of nextFullScan.
type timerFloor struct {
	mu sync.Mutex
	// due is the floor, in Unix microseconds. It counts only if isSet is true.
	due   int64
	isSet bool
	// lowestSet is the earliest timer that this node has committed since the last sample began.
	lowestSet int64
	// nodes and revision are those of the last heartbeat.
	nodes    []string
	revision model.Revision
	expires  time.Time
	// leasedUntil is when the lease of this node's relay ends.
	leasedUntil time.Time
}

const (
	timerFloorLag = 10 * time.Second
	// timerLookahead is how far a heartbeat looks ahead, because canceled timers leave deleted rows there too.
	timerLookahead = time.Minute
)

// timerSample is the range of due times in which a heartbeat looks for the first timer.
type timerSample struct {
	from, to int64
	// highestFloor is the floor if there is no earlier timer.
	highestFloor int64
	began        time.Time
}

// current returns the floor, in Unix microseconds.
func (f *timerFloor) current() int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.isSet {
		return math.MinInt64
	}
	return f.due
}

// lower must be called after the commit of a timer.
func (f *timerFloor) lower(due int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.due = min(f.due, due)
	f.lowestSet = min(f.lowestSet, due)
}

// isHiddenFromLeases reports whether a timer that this node sets could lie below the floor of every node with a lease.
func (f *timerFloor) isHiddenFromLeases(due, now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return now.Sub(due) > timerFloorLag/2 && time.Now().After(f.leasedUntil)
}

// beginSample is called before the statement of a heartbeat.
func (f *timerFloor) beginSample(now time.Time) timerSample {
	f.mu.Lock()
	f.lowestSet = math.MaxInt64
	f.mu.Unlock()
	return timerSample{from: f.current(), to: now.Add(timerLookahead).UnixMicro(), highestFloor: now.Add(-timerFloorLag).UnixMicro(), began: time.Now()}
}

// update moves the floor after a heartbeat. first is the earliest timer in the sample, or nil.
func (f *timerFloor) update(sample timerSample, first *int64, h model.Heartbeat, leaseDuration time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.leasedUntil = sample.began.Add(leaseDuration)
	if sample.from == math.MinInt64 { // the heartbeat has read from the beginning
		f.expires = nextFullScan(sample.began)
	}
	f.isSet = h.Revision == f.revision && slices.Equal(h.Nodes, f.nodes) && time.Now().Before(f.expires)
	f.revision = h.Revision
	f.nodes = slices.Clone(h.Nodes)
	f.due = min(sample.highestFloor, f.lowestSet)
	if first != nil {
		f.due = min(f.due, *first)
	}
}
