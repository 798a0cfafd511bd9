package limit

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// A round admits between fewest and most requests for each core: as many as the cores begin within work.
	minRoundPerCore = 4
	maxRoundPerCore = 64
	roundDuration   = 8 * time.Millisecond
	// maxRequestCost is the most that one request counts for. A longer time until the next one begins may have gone to a password hash
	// or to another program, and smaller rounds would only give requests less of the CPU.
	maxRequestCost = time.Millisecond
	// One turn of every is for who has waited longest, the others are for the newest.
	oldestTurnInterval = 8
	// maxNodeWait is how long a request has waited when it is refused.
	maxNodeWait = 2 * time.Second
)

// Node admits requests in rounds. A round ends when the process has run what was ready to run, which takes microseconds while a core
// is free. So a request waits only while the CPU has other work, and one that waits for anything else takes no room. It is safe for
// concurrent use.
type Node struct {
	requestNextRound func()
	cores            int
	// freeSlots is how many more requests the present round admits; below zero it means none. It is none while anybody waits.
	freeSlots atomic.Int64

	mu sync.Mutex
	// roundSize is how many requests the present round admits.
	roundSize int
	// started is how many requests have begun in it after waiting, took how long that took, last when the last one did.
	started     int
	startCost   time.Duration
	lastStartAt time.Time
	// queues are those who wait, by class, the newest last; waiting is how many they are.
	queues  [Classes][]nodeWaiter
	waiting int
	turns   int
	shed    uint64
}

// nodeWaiter is a request that waits to be told whether it is admitted.
type nodeWaiter struct {
	admitted  chan bool
	arrivedAt time.Time
}

// NewNode returns the limit of a process with so many cores. It calls measure, which returns at once, when a round should end;
// the answer goes to NextRound.
func NewNode(cores int, requestNextRound func()) *Node {
	n := &Node{requestNextRound: requestNextRound, cores: max(cores, 1)}
	n.NextRound(0, time.Time{})
	return n
}

// TryEnter admits a request if the present round has room for it.
func (n *Node) TryEnter() bool {
	left := n.freeSlots.Add(-1)
	if left < int64(maxRoundPerCore*n.cores/2) {
		n.requestNextRound() // early, so that below capacity the next round begins before this one is full
	}
	return left >= 0
}

// Enter waits for a request's turn, and reports whether there is one; if not, the client had better ask again. When leaving is
// closed, all go in.
func (n *Node) Enter(class Class, now time.Time, shutdown <-chan struct{}) bool {
	turn := n.enqueue(class.clamped(), now)
	if turn == nil {
		return true
	}
	n.requestNextRound()
	select {
	case admitted := <-turn:
		if admitted {
			n.recordStart(time.Now())
		}
		n.requestNextRound() // behind this one and those who came in with it
		return admitted
	case <-shutdown:
		return true // whatever turn it gets is forgotten
	}
}

// enqueue returns nil for a request that need not wait.
func (n *Node) enqueue(class Class, now time.Time) <-chan bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.TryEnter() {
		return nil
	}
	w := nodeWaiter{make(chan bool, 1), now}
	n.queues[class] = append(n.queues[class], w)
	n.waiting++
	return w.admitted
}

// recordStart notes that a request has got a core. The time between two of them is what a request costs until it waits for something.
func (n *Node) recordStart(now time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.started++
	n.startCost += min(max(now.Sub(n.lastStartAt), 0), maxRequestCost/time.Duration(n.cores))
	n.lastStartAt = now
}

// NextRound begins a round. Goroutines that still wait for a core take the places of requests.
func (n *Node) NextRound(runnable int, now time.Time) {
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

// Snapshot returns what is known at this moment. The limit is the size of the round, and 0 while no request waits.
func (n *Node) Snapshot() Snapshot {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := Snapshot{Queued: n.waiting, Shed: n.shed}
	if n.waiting > 0 {
		s.Limit, s.InFlight = n.roundSize, n.started
	}
	return s
}

// Usage returns how many requests wait, and how many a round admits.
func (n *Node) Usage() (waiting, round int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.waiting, n.roundSize
}

// rejectExpired refuses those who have waited for too long.
func (n *Node) rejectExpired(now time.Time) {
	for class := range n.queues {
		for q := &n.queues[class]; len(*q) > 0 && now.Sub((*q)[0].arrivedAt) > maxNodeWait; *q = (*q)[1:] {
			(*q)[0].admitted <- false
			n.waiting--
			n.shed++
		}
	}
}

// admitNext gives one turn. As long as no more wait than two rounds admit, they take turns. In a crowd the newest request of the most
// important class is first: it has waited least, and so those who are answered are answered soon. So that few are refused, some
// turns are for who has waited longest.
func (n *Node) admitNext() {
	n.turns++
	q, overloaded := n.highestPriorityQueue(), n.waiting > 2*n.roundSize
	if n.turns%oldestTurnInterval == 0 {
		q, overloaded = &n.queues[n.oldestClass()], false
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

// highestPriorityQueue returns the queue of the most important who wait; there are some.
func (n *Node) highestPriorityQueue() *[]nodeWaiter {
	class := 0
	for len(n.queues[class]) == 0 {
		class++
	}
	return &n.queues[class]
}

// oldestClass returns the class of who has waited longest; there is somebody.
func (n *Node) oldestClass() (class int) {
	class = -1
	for c, q := range n.queues {
		if len(q) > 0 && (class < 0 || q[0].arrivedAt.Before(n.queues[class][0].arrivedAt)) {
			class = c
		}
	}
	return class
}
