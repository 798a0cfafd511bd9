package wake

import (
	"maps"
	"sync"
	"time"
)

// resetAfterIntervals says when a repeated log message counts as new again. Once the message has been absent for this many of its
// current intervals, its interval falls back to Interval.Min.
const resetAfterIntervals = 10

// LogThrottle limits how often a log message is written, separately for each key, such as a peer or a kind of error. A message
// without a key needs only rate.Sometimes.
type LogThrottle[K comparable] struct {
	// Interval is for how long a key is suppressed after it was logged. It doubles from Min to Max while the key keeps occurring.
	// Set both to the same value for a fixed interval.
	Interval Backoff
	// MaxKeys bounds the memory, because a peer may be able to invent keys. All further keys are throttled together as one.
	MaxKeys int

	mu       sync.Mutex
	keys     map[K]*throttleState
	overflow throttleState
}

// throttleState records until when the log messages with one key are dropped, and how many were.
type throttleState struct {
	// until is when the key may be logged again, and resetAt when its interval falls back to the minimum.
	until, resetAt time.Time
	// logged counts the messages written since the interval last fell back to its minimum. suppressed counts the messages dropped
	// since the last written message.
	logged, suppressed int
}

// Allow reports whether to log a message with this key now. If so, it also returns how many messages with the key were suppressed
// since the last one that was logged.
func (t *LogThrottle[K]) Allow(key K) (suppressed int, ok bool) {
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.stateOf(key, now)
	if now.Before(s.until) {
		s.suppressed++
		return 0, false
	}
	if now.After(s.resetAt) {
		s.logged = 0
	}
	interval := t.Interval.Delay(s.logged)
	suppressed = s.suppressed
	*s = throttleState{until: now.Add(interval), resetAt: now.Add(interval), logged: s.logged + 1}
	if t.Interval.Max > t.Interval.Min {
		s.resetAt = s.until.Add(resetAfterIntervals * interval)
	}
	return suppressed, true
}

// stateOf returns the state of a key, and adds a new key if there is space for it. The caller holds mu.
func (t *LogThrottle[K]) stateOf(key K, now time.Time) *throttleState {
	if s := t.keys[key]; s != nil {
		return s
	}
	if len(t.keys) >= t.MaxKeys {
		maps.DeleteFunc(t.keys, func(_ K, s *throttleState) bool { return !now.Before(s.resetAt) })
	}
	if len(t.keys) >= t.MaxKeys {
		return &t.overflow
	}
	if t.keys == nil {
		t.keys = make(map[K]*throttleState)
	}
	t.keys[key] = new(throttleState)
	return t.keys[key]
}
