package watching

import (
	"encoding/json"
	"hash/maphash"
	"sync"
	"time"
)

// repeatWindow is how long an event is remembered at least. A copy from the log is at most maxLogDelay late, and then may wait in a queue.
const repeatWindow = 2 * maxLogDelay

// recentCounts counts keys, and forgets each between one and two repeatWindows after its last change. The zero value is empty.
type recentCounts struct {
	mu sync.Mutex
	// current and previous are keyed by hashes. current was begun at the time since.
	current, previous map[uint64]int32
	since             time.Time
}

var hashSeed = maphash.MakeSeed()

// add changes the count of a key, and returns the count from before.
func (r *recentCounts) add(key string, delta int32) int32 {
	hash := maphash.String(hashSeed, key)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current == nil || time.Since(r.since) > repeatWindow {
		r.previous = r.current
		r.current = make(map[uint64]int32)
		r.since = time.Now()
	}
	count, ok := r.current[hash]
	if !ok {
		count = r.previous[hash]
	}
	r.current[hash] = count + delta
	return count
}

// repeatFilter recognizes the further copies of an event. An instance may get one from the committing node, and one from each node that
// reads the log.
type repeatFilter struct {
	ids recentCounts
	// contents pairs the events that release 0.6 sends, which have no id, with their copies from the log. The first kind counts up, and the
	// second down.
	contents recentCounts
}

// isRepeat records a copy of an event, and reports whether the instance has had that event.
func (f *repeatFilter) isRepeat(e event) bool {
	switch {
	case e.ID == "":
		return f.contents.add(contentOf(e), 1) < 0
	case e.source == fromOnlyNode:
		return false
	case f.ids.add(e.ID, 1) > 0:
		return true
	case e.source == fromLog:
		return f.contents.add(contentOf(e), -1) > 0
	default:
		return false
	}
}

// contentOf returns a text that is the same before and after an event has been part of a batch, which reformats its payload.
func contentOf(e event) string {
	text, _ := json.Marshal(batchEvent{Topic: e.Topic, Trace: e.Trace, Cause: e.Cause, Data: e.Data}) // no watcher can read invalid JSON
	return string(text)
}
