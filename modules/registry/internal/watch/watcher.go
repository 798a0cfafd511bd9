package watch

import (
	"io"
	"strconv"
	"strings"
	"sync"
	"time"
)

// keepAliveInterval is how often a comment is sent on an idle stream, because proxies close silent connections.
const keepAliveInterval = 15 * time.Second

// Watcher streams the registry's changes to one client, and tracks the client's position. It must be used by one goroutine only.
type Watcher struct {
	hub  *Hub
	feed *feed
	seq  uint64
	// seesReasons selects the services for which the client may see why a health check fails. It is nil if there are none.
	seesReasons func(service string) bool
	leaveOnce   sync.Once
}

// Resume continues the stream after the event with the given id. If the id is too old or was issued by another gateway or an earlier
// stream of events, the client gets a snapshot first.
func (w *Watcher) Resume(id string) {
	number, sameFeed := strings.CutPrefix(id, w.feed.id+"-")
	seq, err := strconv.ParseUint(number, 10, 64)
	w.feed.mu.Lock()
	defer w.feed.mu.Unlock()
	if sameFeed && err == nil && seq <= w.feed.seq {
		w.seq = seq
	}
}

// ShowHealthReasons lets the client see why a health check fails, for the services that seesReasons selects. By default, events have
// only the health status.
func (w *Watcher) ShowHealthReasons(seesReasons func(service string) bool) {
	w.seesReasons = seesReasons
}

// Stream is the response to which a watcher writes its events.
type Stream interface {
	io.Writer
	// Wait blocks until the channel is closed or d has passed. It returns an error if the stream must end.
	Wait(changed <-chan struct{}, d time.Duration) error
}

// Serve writes events until the stream ends.
func (w *Watcher) Serve(s Stream) error {
	if _, err := io.WriteString(s, "retry: 1000\n\n"); err != nil {
		return err
	}
	last := time.Now()
	for {
		event, seq, changed := w.feed.next(w.seq, w.seesReasons)
		if event == nil {
			if err := s.Wait(changed, keepAliveInterval); err != nil {
				return err
			}
			if time.Since(last) < keepAliveInterval {
				continue
			}
			event = []byte(": still here\n\n")
		}
		w.seq = seq
		if _, err := s.Write(event); err != nil {
			return err
		}
		last = time.Now()
	}
}

// Leave unregisters the watching client. Further calls do nothing.
func (w *Watcher) Leave() { w.leaveOnce.Do(w.hub.leave) }
