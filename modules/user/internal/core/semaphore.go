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

// fairSemaphore limits how many requests run at once, and chooses which waiting request runs next. Clients that have signed in to the
// account before come first. Next comes the client that has run the fewest requests recently. A client that sends requests all the
// time therefore delays only itself.
type fairSemaphore struct {
	now func() time.Time

	mu         sync.Mutex
	capacity   int
	freeSlots  int
	maxWaiters int
	waiters    []*semaphoreWaiter
	recentUse  map[string]decayingCount
}

// semaphoreRequester identifies who is waiting for the semaphore, so that the semaphore can serve clients fairly.
type semaphoreRequester struct {
	// names identify the requester, for example by its account and by its IP address. The semaphore counts the recent requests under
	// each name. The higher the sum of these counts, the lower the requester's priority.
	names []string
	// familiarity outweighs the counts: the most familiar clients are served first.
	familiarity familiarity
}

// semaphoreWaiter is a request in the queue. granted receives true when the request gets a slot, and false when it is evicted from the
// queue.
type semaphoreWaiter struct {
	semaphoreRequester
	granted chan bool
}

// decayingCount counts the recent requests of one account or IP address. The count halves with every useHalfLife.
type decayingCount struct {
	value     float64
	updatedAt time.Time
}

const (
	useHalfLife = 10 * time.Second
	// maxTrackedNames limits the number of accounts and IP addresses whose recent requests are counted. The counts decay over time. At
	// the limit, the counts that have decayed below 1 are dropped. If that frees too little, all counts are dropped.
	maxTrackedNames = 10_000
)

func newFairSemaphore(concurrency, maxWaiters int, now func() time.Time) *fairSemaphore {
	return &fairSemaphore{now: now, capacity: concurrency, freeSlots: concurrency, maxWaiters: maxWaiters, recentUse: make(map[string]decayingCount)}
}

// usage returns how many requests are running or waiting, and how many may run at once.
func (f *fairSemaphore) usage() (used, limit int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.capacity - f.freeSlots + len(f.waiters), f.capacity
}

// acquire waits for a slot, which the caller must release. It fails if the queue is full or ctx ends.
func (f *fairSemaphore) acquire(ctx context.Context, requester semaphoreRequester) error {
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
	self := &semaphoreWaiter{semaphoreRequester: requester, granted: make(chan bool, 1)}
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

// release frees the caller's place in the semaphore. The waiting request with the highest priority, which is the lowest
// recentUseScore, runs next. Among equals, the earliest request wins.
func (f *fairSemaphore) release() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.waiters) == 0 {
		f.freeSlots++
		return
	}
	next, lowest := 0, math.Inf(1)
	for i, w := range f.waiters {
		if score := f.recentUseScore(w.semaphoreRequester); score < lowest {
			next, lowest = i, score
		}
	}
	w := f.waiters[next]
	f.waiters = slices.Delete(f.waiters, next, next+1)
	f.recordUse(w.names)
	w.granted <- true
}

// evictWaiter makes space in the full queue for requester, by rejecting the waiting request with the lowest priority. Among equals, it
// rejects the latest. It returns false if no waiting request has a lower priority than requester. The caller holds mu.
func (f *fairSemaphore) evictWaiter(requester semaphoreRequester) bool {
	ownScore := f.recentUseScore(requester)
	last, highest := -1, ownScore
	for i, w := range f.waiters {
		if score := f.recentUseScore(w.semaphoreRequester); score > ownScore && score >= highest {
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

// recentUseScore ranks a requester by the number of its recent requests: the lower the score, the sooner it is served. A client that
// is more familiar scores below all others. The caller holds mu.
func (f *fairSemaphore) recentUseScore(requester semaphoreRequester) (sum float64) {
	now := f.now()
	for _, name := range requester.names {
		sum += f.recentUse[name].valueAt(now)
	}
	return sum - float64(requester.familiarity)*math.MaxInt32
}

// recordUse adds one request to the recent use of each name, such as an account or an IP address. The caller holds mu.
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
