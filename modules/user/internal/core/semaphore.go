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

// fairSemaphore limits how many requests run at once. It gives a free slot to known clients first, and then to the waiter that has
// used the fewest slots recently. A client that sends requests all the time therefore delays only itself.
type fairSemaphore struct {
	now func() time.Time

	mu         sync.Mutex
	capacity   int
	freeSlots  int
	maxWaiters int
	waiters    []*waiter
	recentUse  map[string]decayingCount
}

// requester identifies the sender of a request for a slot.
type requester struct {
	// names are the keys under which use is counted, such as the account and the client's address. A requester that shares a name with
	// a busy one has the same low priority.
	names []string
	// isKnownClient is true if the client has signed in to the account before. Known clients are served first.
	isKnownClient bool
}

// waiter is a request in the queue. granted receives true when the request gets a slot, and false when it is evicted from the queue.
type waiter struct {
	requester
	granted chan bool
}

// decayingCount counts the slots that a name has used. The count halves with every useHalfLife.
type decayingCount struct {
	value     float64
	updatedAt time.Time
}

const (
	useHalfLife = 10 * time.Second
	// maxTrackedNames limits the size of recentUse. Above it, the names with a count below 1 are dropped, or all names if that is not
	// enough.
	maxTrackedNames = 10_000
)

func newFairSemaphore(concurrency, maxWaiters int, now func() time.Time) *fairSemaphore {
	return &fairSemaphore{now: now, capacity: concurrency, freeSlots: concurrency, maxWaiters: maxWaiters, recentUse: make(map[string]decayingCount)}
}

// usage returns the number of running and waiting requests, and the number of slots.
func (f *fairSemaphore) usage() (used, limit int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.capacity - f.freeSlots + len(f.waiters), f.capacity
}

// acquire waits for a slot, which the caller must release. It fails if the queue is full or ctx ends.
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
	if index < 0 && <-self.granted { // the slot was granted just as ctx ended
		f.release()
	}
	return ctx.Err()
}

// release frees a slot, or passes it to the waiter with the lowest score. Among equal scores, the earliest waiter gets it.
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

// evictWaiter frees a place in the queue by rejecting the latest waiter with the highest score. It returns false if no waiter has a
// higher score than requester. The caller holds mu.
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

// score returns the recent use of a requester: the lower, the sooner it is served. A known client scores below all others. The caller
// holds mu.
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

// recordUse counts one use of a slot for each name. The caller holds mu.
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
