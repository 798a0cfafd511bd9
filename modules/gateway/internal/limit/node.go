package limit

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// A round admits between fewest and most requests for each core: as many as the cores begin within work.
	fewest = 4
	most   = 64
	work   = 8 * time.Millisecond
	// longest is the most that one request counts for. A longer time until the next one begins may have gone to a password hash
	// or to another program, and smaller rounds would only give requests less of the CPU.
	longest = time.Millisecond
	// One turn of every is for who has waited longest, the others are for the newest.
	every = 8
	// bound is how long a request has waited when it is refused.
	bound = 2 * time.Second
)

// Node admits requests in rounds. A round ends when the process has run what was ready to run, which takes microseconds while a core
// is free. So a request waits only while the CPU has other work, and one that waits for anything else takes no room. It is safe for
// concurrent use.
type Node struct {
	measure func()
	cores   int
	// room is how many more requests the present round admits; below zero it means none. It is none while anybody waits.
	room atomic.Int64

	mu sync.Mutex
	// size is how many requests the present round admits.
	size int
	// begun is how many requests have begun in it after waiting, took how long that took, last when the last one did.
	begun int
	took  time.Duration
	last  time.Time
	// queues are those who wait, by class, the newest last; waiting is how many they are.
	queues  [Classes][]held
	waiting int
	turns   int
	shed    uint64
}

// held is a request that waits to be told whether it is admitted.
type held struct {
	turn chan bool
	came time.Time
}

// NewNode returns the limit of a process with so many cores. It calls measure, which returns at once, when a round should end;
// the answer goes to NextRound.
func NewNode(cores int, measure func()) *Node {
	n := &Node{measure: measure, cores: max(cores, 1)}
	n.NextRound(0, time.Time{})
	return n
}

// TryEnter admits a request if the present round has room for it.
func (n *Node) TryEnter() bool {
	left := n.room.Add(-1)
	if left < int64(most*n.cores/2) {
		n.measure() // early, so that below capacity the next round begins before this one is full
	}
	return left >= 0
}

// Enter waits for a request's turn, and reports whether there is one; if not, the client had better ask again. When leaving is
// closed, all go in.
func (n *Node) Enter(class Class, now time.Time, leaving <-chan struct{}) bool {
	turn := n.queue(class.known(), now)
	if turn == nil {
		return true
	}
	n.measure()
	select {
	case admitted := <-turn:
		if admitted {
			n.begins(time.Now())
		}
		n.measure() // behind this one and those who came in with it
		return admitted
	case <-leaving:
		return true // whatever turn it gets is forgotten
	}
}

// queue returns nil for a request that need not wait.
func (n *Node) queue(class Class, now time.Time) <-chan bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.TryEnter() {
		return nil
	}
	h := held{make(chan bool, 1), now}
	n.queues[class] = append(n.queues[class], h)
	n.waiting++
	return h.turn
}

// begins notes that a request has got a core. The time between two of them is what a request costs until it waits for something.
func (n *Node) begins(now time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.begun++
	n.took += min(max(now.Sub(n.last), 0), longest/time.Duration(n.cores))
	n.last = now
}

// NextRound begins a round. Goroutines that still wait for a core take the places of requests.
func (n *Node) NextRound(runnable int, now time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	size := most * n.cores
	if n.begun > 0 {
		size = min(size, int(work*time.Duration(n.begun)/max(n.took, 1)))
	}
	n.size, n.begun, n.took, n.last = max(size-runnable, fewest*n.cores), 0, 0, now
	n.refuseLate(now)
	room := n.size
	for ; room > 0 && n.waiting > 0; room-- {
		n.call()
	}
	n.room.Store(int64(room))
}

// Snapshot returns what is known at this moment. The limit is the size of the round, and 0 while no request waits.
func (n *Node) Snapshot() Snapshot {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := Snapshot{Queued: n.waiting, Shed: n.shed}
	if n.waiting > 0 {
		s.Limit, s.InFlight = n.size, n.begun
	}
	return s
}

// Use returns how many requests wait, and how many a round admits.
func (n *Node) Use() (waiting, round int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.waiting, n.size
}

// refuseLate refuses those who have waited for too long.
func (n *Node) refuseLate(now time.Time) {
	for class := range n.queues {
		for q := &n.queues[class]; len(*q) > 0 && now.Sub((*q)[0].came) > bound; *q = (*q)[1:] {
			(*q)[0].turn <- false
			n.waiting--
			n.shed++
		}
	}
}

// call gives one turn. As long as no more wait than two rounds admit, they take turns. In a crowd the newest request of the most
// important class is first: it has waited least, and so those who are answered are answered soon. So that few are refused, some
// turns are for who has waited longest.
func (n *Node) call() {
	n.turns++
	q, crowd := n.first(), n.waiting > 2*n.size
	if n.turns%every == 0 {
		q, crowd = &n.queues[n.oldest()], false
	}
	n.waiting--
	if last := len(*q) - 1; crowd {
		(*q)[last].turn <- true
		*q = (*q)[:last]
		return
	}
	(*q)[0].turn <- true
	*q = (*q)[1:]
}

// first returns the queue of the most important who wait; there are some.
func (n *Node) first() *[]held {
	class := 0
	for len(n.queues[class]) == 0 {
		class++
	}
	return &n.queues[class]
}

// oldest returns the class of who has waited longest; there is somebody.
func (n *Node) oldest() (class int) {
	class = -1
	for c, q := range n.queues {
		if len(q) > 0 && (class < 0 || q[0].came.Before(n.queues[class][0].came)) {
			class = c
		}
	}
	return class
}
