package limit

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// The CPU limiter admits requests in batches, called rounds. A batch has as many requests as the cores can start within
	// roundDuration. minRoundPerCore and maxRoundPerCore bound the batch size per core.
	minRoundPerCore = 4
	maxRoundPerCore = 64
	roundDuration   = 8 * time.Millisecond
	// maxRequestCost caps the estimated CPU time of one request. The estimate is the gap between the starts of two requests, and
	// password hashing or another program can inflate it. Without the cap, the limiter would admit fewer requests, and leave even more
	// of the CPU to that other work.
	maxRequestCost = time.Millisecond
	// oldestTurnInterval keeps old and low-priority requests from starving. Once in this many admissions from the queue, the limiter
	// picks the request that has waited longest, whatever its priority.
	oldestTurnInterval = 8
	// maxNodeWait is how long a request may wait for CPU capacity before it is rejected.
	maxNodeWait = 2 * time.Second
)

// CPULimiter protects this process from CPU overload by admitting requests in batches, called rounds. The next batch starts when the
// process has run all its ready goroutines. While a core is free, that takes microseconds, so requests wait only while the CPU is busy. A
// request that waits for I/O does not hold up other requests. The limiter is safe for concurrent use.
type CPULimiter struct {
	requestNextBatch func()
	cores            int
	// freeSlots is how many more requests the current batch (round) admits. It may be negative, and is never positive while requests
	// wait.
	freeSlots atomic.Int64

	mu sync.Mutex
	// roundSize is the total number of requests that the current batch (round) admits.
	roundSize int
	// These fields estimate the CPU time of a request, which determines how many requests the limiter admits in the next batch.
	// started counts the queued requests that have begun to run in the current batch. startCost sums the gaps between their starts.
	// lastStartAt is the time of the latest start.
	started     int
	startCost   time.Duration
	lastStartAt time.Time
	// queues holds the requests that wait for CPU capacity, with one queue per priority, oldest first. waiting is the total number of
	// these requests.
	queues  [Classes][]requestWaitingForCPU
	waiting int
	turns   int
	shed    uint64
}

// requestWaitingForCPU is a request that waits because the CPU is busy. Its channel receives true if the request is admitted, and
// false if it is rejected.
type requestWaitingForCPU struct {
	admitted  chan bool
	arrivedAt time.Time
}

// NewCPULimiter returns the CPU overload limiter for a process with the given number of cores. The limiter admits requests in batches,
// called rounds, and calls requestNextBatch when it needs a new batch. That function must not block. It must arrange for
// AdmitNextBatch to be called once the process has run its ready goroutines.
func NewCPULimiter(cores int, requestNextBatch func()) *CPULimiter {
	n := &CPULimiter{requestNextBatch: requestNextBatch, cores: max(cores, 1)}
	n.AdmitNextBatch(0, time.Time{})
	return n
}

// TryAdmit admits a request without waiting. It returns false if the current batch of admitted requests is full.
func (n *CPULimiter) TryAdmit() bool {
	left := n.freeSlots.Add(-1)
	if left < int64(maxRoundPerCore*n.cores/2) {
		n.requestNextBatch() // early, so that under normal load the next round begins before this one is full
	}
	return left >= 0
}

// WaitForAdmission waits until a request is admitted or rejected, and reports whether it was admitted. Closing shutdown admits all
// waiting requests.
func (n *CPULimiter) WaitForAdmission(class PriorityClass, now time.Time, shutdown <-chan struct{}) bool {
	turn := n.enqueue(class.validOrLowest(), now)
	if turn == nil {
		return true
	}
	n.requestNextBatch()
	select {
	case admitted := <-turn:
		if admitted {
			n.recordRequestStart(time.Now())
		}
		n.requestNextBatch() // the next round begins after the requests of this round have run
		return admitted
	case <-shutdown:
		return true // the queue entry stays, and its turn goes unused
	}
}

// enqueue adds a request to its queue and returns the channel for the decision. It returns nil if the request was admitted at once.
func (n *CPULimiter) enqueue(class PriorityClass, now time.Time) <-chan bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.TryAdmit() {
		return nil
	}
	w := requestWaitingForCPU{make(chan bool, 1), now}
	n.queues[class] = append(n.queues[class], w)
	n.waiting++
	return w.admitted
}

// recordRequestStart records that an admitted request has begun to run. The gap between two starts estimates the CPU time that a
// request uses before it first blocks.
func (n *CPULimiter) recordRequestStart(now time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.started++
	n.startCost += min(max(now.Sub(n.lastStartAt), 0), maxRequestCost/time.Duration(n.cores))
	n.lastStartAt = now
}

// AdmitNextBatch admits the next batch of requests, starting with those in the queue. The batch is reduced by runnable, the number of
// goroutines that still wait for a core.
func (n *CPULimiter) AdmitNextBatch(runnable int, now time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	size := maxRoundPerCore * n.cores
	if n.started > 0 {
		size = min(size, int(roundDuration*time.Duration(n.started)/max(n.startCost, 1)))
	}
	n.roundSize, n.started, n.startCost, n.lastStartAt = max(size-runnable, minRoundPerCore*n.cores), 0, 0, now
	n.rejectExpired(now)
	free := n.roundSize
	for ; free > 0 && n.waiting > 0; free-- {
		n.admitNext()
	}
	n.freeSlots.Store(int64(free))
}

// State returns the limiter's current state. Its Limit is how many requests are admitted per batch, or 0 while no request waits.
func (n *CPULimiter) State() LimiterState {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := LimiterState{Queued: n.waiting, Shed: n.shed}
	if n.waiting > 0 {
		s.Limit, s.InFlight = n.roundSize, n.started
	}
	return s
}

// QueueLengthAndBatchSize returns how many requests are waiting, and how many are admitted per batch.
func (n *CPULimiter) QueueLengthAndBatchSize() (waiting, batchSize int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.waiting, n.roundSize
}

// rejectExpired rejects the requests that have waited longer than maxNodeWait. The caller holds mu.
func (n *CPULimiter) rejectExpired(now time.Time) {
	for class := range n.queues {
		for q := &n.queues[class]; len(*q) > 0 && now.Sub((*q)[0].arrivedAt) > maxNodeWait; *q = (*q)[1:] {
			(*q)[0].admitted <- false
			n.waiting--
			n.shed++
		}
	}
}

// admitNext admits one waiting request, normally the oldest request of the highest priority. The caller holds mu.
//
// There are two exceptions. If more than twice roundSize requests wait, the newest goes first, so that the served requests stay fast.
// And to keep rejections rare, admitNext sometimes takes the oldest request of any priority.
func (n *CPULimiter) admitNext() {
	n.turns++
	mostImportant := slices.IndexFunc(n.queues[:], func(q []requestWaitingForCPU) bool { return len(q) > 0 })
	q, overloaded := &n.queues[mostImportant], n.waiting > 2*n.roundSize
	if n.turns%oldestTurnInterval == 0 {
		q, overloaded = &n.queues[n.classWithLongestWait()], false
	}
	n.waiting--
	if last := len(*q) - 1; overloaded {
		(*q)[last].admitted <- true
		*q = (*q)[:last]
		return
	}
	(*q)[0].admitted <- true
	*q = (*q)[1:]
}

// classWithLongestWait returns the priority class of the request that has waited longest. At least one request must be waiting.
func (n *CPULimiter) classWithLongestWait() (class int) {
	class = -1
	for c, q := range n.queues {
		if len(q) > 0 && (class < 0 || q[0].arrivedAt.Before(n.queues[class][0].arrivedAt)) {
			class = c
		}
	}
	return class
}
