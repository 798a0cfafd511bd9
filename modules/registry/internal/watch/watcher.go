package watch

import (
	"io"
	"strconv"
	"strings"
	"sync"
	"time"
)

// keepAliveInterval is how often a watcher hears something, also where nothing changes: proxies cut silent connections.
const keepAliveInterval = 15 * time.Second

// Watcher is one who watches. It belongs to one goroutine.
type Watcher struct {
	hub  *Hub
	feed *feed
	seq  uint64
	// seesReasons is nil for who sees no reasons.
	seesReasons func(service string) bool
	leaveOnce   sync.Once
}

// Resume goes on behind an event, by its id, where that is of this feed and not too long ago.
func (w *Watcher) Resume(id string) {
	number, sameFeed := strings.CutPrefix(id, w.feed.id+"-")
	seq, err := strconv.ParseUint(number, 10, 64)
	w.feed.mu.Lock()
	defer w.feed.mu.Unlock()
	if sameFeed && err == nil && seq <= w.feed.seq {
		w.seq = seq
	}
}

// ShowReasons has the watcher told why instances of some services are as they are. Without it, events only say how they are.
func (w *Watcher) ShowReasons(seesReasons func(service string) bool) { w.seesReasons = seesReasons }

// Stream is where events go.
type Stream interface {
	io.Writer
	// Wait returns an error when the stream is to end.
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

// Leave ends it.
func (w *Watcher) Leave() { w.leaveOnce.Do(w.hub.leave) }
