package bus

import "time"

// Listens records since when a subscriber of this process has listened to each of its topics.
//
// Deprecated: A Consumer records this itself when it starts.
func (l *Local) Listens(subscriber string, since map[string]time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since[subscriber] = since
}
