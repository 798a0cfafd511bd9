package core

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"holon/transport/status"
)

// turns decides who is served next where a few are served at once: those who are known, and among others those who have had least lately.
// So somebody who asks all the time keeps only themselves waiting.
type turns struct {
	now func() time.Time

	mu      sync.Mutex
	atOnce  int
	free    int
	most    int // how many may wait
	waiting []*turn
	had     map[string]share
}

// asker is somebody who wants a turn.
type asker struct {
	// names are what they are counted by, such as the account and the address that it is about: who shares one with many waits for them.
	names []string
	// known says that they were right before. They go first.
	known bool
}

// turn is an asker who waits. served gets true when it is their turn, false when their place went to somebody else.
type turn struct {
	asker
	served chan bool
}

// share is how often a name was served, halved with every half-life since.
type share struct {
	times float64
	at    time.Time
}

const (
	halfLife = 10 * time.Second
	// maxShares is how many names are remembered. Beyond it those are forgotten that hardly count any more, or else all.
	maxShares = 10_000
)

func newTurns(atOnce, most int, now func() time.Time) *turns {
	return &turns{now: now, atOnce: atOnce, free: atOnce, most: most, had: make(map[string]share)}
}

// use returns how many are served or wait, and how many are served at once at most.
func (t *turns) use() (used, limit int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.atOnce - t.free + len(t.waiting), t.atOnce
}

// take returns when it is the caller's turn, which ends with done.
func (t *turns) take(ctx context.Context, who asker) error {
	t.mu.Lock()
	if t.free > 0 {
		t.free--
		t.count(who.names)
		t.mu.Unlock()
		return nil
	}
	if len(t.waiting) >= t.most && !t.displace(who) {
		t.mu.Unlock()
		return errCrowd
	}
	mine := &turn{asker: who, served: make(chan bool, 1)}
	t.waiting = append(t.waiting, mine)
	t.mu.Unlock()
	select {
	case served := <-mine.served:
		if !served {
			return errCrowd
		}
		return nil
	case <-ctx.Done():
	}
	t.mu.Lock()
	at := slices.Index(t.waiting, mine)
	if at >= 0 {
		t.waiting = slices.Delete(t.waiting, at, at+1)
	}
	t.mu.Unlock()
	if at < 0 && <-mine.served { // it came at the same moment
		t.done()
	}
	return ctx.Err()
}

// done ends a turn and begins that of whoever has had least, the first of them to come.
func (t *turns) done() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.waiting) == 0 {
		t.free++
		return
	}
	next, least := 0, math.Inf(1)
	for i, w := range t.waiting {
		if had := t.of(w.asker); had < least {
			next, least = i, had
		}
	}
	w := t.waiting[next]
	t.waiting = slices.Delete(t.waiting, next, next+1)
	t.count(w.names)
	w.served <- true
}

// displace makes room for somebody who has had less than another one who waits: the last of those who have had most. The caller holds mu.
func (t *turns) displace(who asker) bool {
	own := t.of(who)
	last, most := -1, own
	for i, w := range t.waiting {
		if had := t.of(w.asker); had > own && had >= most {
			last, most = i, had
		}
	}
	if last < 0 {
		return false
	}
	t.waiting[last].served <- false
	t.waiting = slices.Delete(t.waiting, last, last+1)
	return true
}

// of is how much somebody has had, less than anybody else for those who are known. The caller holds mu.
func (t *turns) of(who asker) (sum float64) {
	now := t.now()
	for _, name := range who.names {
		sum += t.had[name].by(now)
	}
	if who.known {
		sum -= math.MaxInt32
	}
	return sum
}

// count notes that names are served. The caller holds mu.
func (t *turns) count(names []string) {
	now := t.now()
	if len(t.had) > maxShares {
		maps.DeleteFunc(t.had, func(_ string, s share) bool { return s.by(now) < 1 })
		if len(t.had) > maxShares {
			clear(t.had)
		}
	}
	for _, name := range names {
		t.had[name] = share{t.had[name].by(now) + 1, now}
	}
}

func (s share) by(now time.Time) float64 {
	if s.times == 0 {
		return 0
	}
	return s.times * math.Exp2(-float64(now.Sub(s.at))/float64(halfLife))
}

var errCrowd = status.New(status.Unavailable, "too_many_sign_ins", "too many passwords are being checked right now").
	With(status.DetailRetryAfter, "2")
