package limit_test

import (
	"sync"
	"time"
)

// upstream simulates a server with a number of slots and an unbounded queue. A request stays in the queue when its caller gives up.
type upstream struct {
	// service returns the service time of a request that starts at the given time of the simulation.
	service func(after time.Duration) time.Duration
	// failsFast makes the target drop requests instead of queueing them.
	failsFast bool

	mu    sync.Mutex
	start time.Time
	free  []time.Time // when each slot is free
}

func newUpstream(slots int) *upstream {
	return &upstream{start: time.Now(), free: make([]time.Time, slots)}
}

// responseTime returns when a request that arrives now is completed, or false if it is dropped.
func (u *upstream) responseTime() (at time.Time, ok bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	at = time.Now()
	slot := 0
	for i, free := range u.free {
		if free.Before(u.free[slot]) {
			slot = i
		}
	}
	if u.free[slot].After(at) {
		if u.failsFast {
			return at, false
		}
		at = u.free[slot]
	}
	at = at.Add(u.service(at.Sub(u.start)))
	u.free[slot] = at
	return at, true
}
