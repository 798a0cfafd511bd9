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

// fairSemaphore decides who is served next where a few are served at once: those who are known, and among others those who have had least lately.
// So somebody who asks all the time keeps only themselves waiting.
type fairSemaphore struct {
	now func() time.Time

	mu         sync.Mutex
	capacity   int
	freeSlots  int
	maxWaiters int // how many may wait
	waiters    []*waiter
	recentUse  map[string]decayingCount
}

// requester is somebody who wants a turn.
type requester struct {
	// names are what they are counted by, such as the account and the address that it is about: who shares one with many waits for them.
	names []string
	// isKnownClient says that they were right before. They go first.
	isKnownClient bool
}

// waiter is an asker who waits. served gets true when it is their turn, false when their place went to somebody else.
type waiter struct {
	requester
	granted chan bool
}

// decayingCount is how often a name was served, halved with every half-life since.
type decayingCount struct {
	value     float64
	updatedAt time.Time
}

const (
	useHalfLife = 10 * time.Second
	// maxTrackedNames is how many names are remembered. Beyond it those are forgotten that hardly count any more, or else all.
	maxTrackedNames = 10_000
)

func newFairSemaphore(concurrency, maxWaiters int, now func() time.Time) *fairSemaphore {
	return &fairSemaphore{now: now, capacity: concurrency, freeSlots: concurrency, maxWaiters: maxWaiters, recentUse: make(map[string]decayingCount)}
}

// usage returns how many are served or wait, and how many are served at once at most.
func (f *fairSemaphore) usage() (used, limit int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.capacity - f.freeSlots + len(f.waiters), f.capacity
}

// acquire returns when it is the caller's turn, which ends with done.
func (f *fairSemaphore) acquire(ctx context.Context, requester requester) error {
	f.mu.Lock()
	if f.freeSlots > 0 {
		f.freeSlots--
		f.recordUse(requester.names)
		f.mu.Unlock()
		return nil
	}
	if len(f.waiters) >= f.maxWaiters && !f.evictWaiter(requester) {
		f.mu.Unlock()
		return errTooManySignIns
	}
	self := &waiter{requester: requester, granted: make(chan bool, 1)}
	f.waiters = append(f.waiters, self)
	f.mu.Unlock()
	select {
	case granted := <-self.granted:
		if !granted {
			return errTooManySignIns
		}
		return nil
	case <-ctx.Done():
	}
	f.mu.Lock()
	index := slices.Index(f.waiters, self)
	if index >= 0 {
		f.waiters = slices.Delete(f.waiters, index, index+1)
	}
	f.mu.Unlock()
	if index < 0 && <-self.granted { // it came at the same moment
		f.release()
	}
	return ctx.Err()
}

// release ends a turn and begins that of whoever has had least, the first of them to come.
func (f *fairSemaphore) release() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.waiters) == 0 {
		f.freeSlots++
		return
	}
	next, lowest := 0, math.Inf(1)
	for i, w := range f.waiters {
		if score := f.score(w.requester); score < lowest {
			next, lowest = i, score
		}
	}
	w := f.waiters[next]
	f.waiters = slices.Delete(f.waiters, next, next+1)
	f.recordUse(w.names)
	w.granted <- true
}

// evictWaiter makes room for somebody who has had less than another one who waits: the last of those who have had most. The caller holds mu.
func (f *fairSemaphore) evictWaiter(requester requester) bool {
	ownScore := f.score(requester)
	last, highest := -1, ownScore
	for i, w := range f.waiters {
		if score := f.score(w.requester); score > ownScore && score >= highest {
			last, highest = i, score
		}
	}
	if last < 0 {
		return false
	}
	f.waiters[last].granted <- false
	f.waiters = slices.Delete(f.waiters, last, last+1)
	return true
}

// score is how much somebody has had, less than anybody else for those who are known. The caller holds mu.
func (f *fairSemaphore) score(requester requester) (sum float64) {
	now := f.now()
	for _, name := range requester.names {
		sum += f.recentUse[name].valueAt(now)
	}
	if requester.isKnownClient {
		sum -= math.MaxInt32
	}
	return sum
}

// recordUse notes that names are served. The caller holds mu.
func (f *fairSemaphore) recordUse(names []string) {
	now := f.now()
	if len(f.recentUse) > maxTrackedNames {
		maps.DeleteFunc(f.recentUse, func(_ string, s decayingCount) bool { return s.valueAt(now) < 1 })
		if len(f.recentUse) > maxTrackedNames {
			clear(f.recentUse)
		}
	}
	for _, name := range names {
		f.recentUse[name] = decayingCount{f.recentUse[name].valueAt(now) + 1, now}
	}
}

func (s decayingCount) valueAt(now time.Time) float64 {
	if s.value == 0 {
		return 0
	}
	return s.value * math.Exp2(-float64(now.Sub(s.updatedAt))/float64(useHalfLife))
}

var errTooManySignIns = status.New(status.Unavailable, "too_many_sign_ins", "too many passwords are being checked right now").
	With(status.DetailRetryAfter, "2")
