package kernel

import (
	"sync/atomic"
	"time"

	"holon/transport/events"
)

// ScheduleClock is the clock of a node's schedules.
type ScheduleClock struct {
	clock *events.Clock
	// ahead is the time.Duration by which a test has moved the clock.
	ahead atomic.Int64
}

func newScheduleClock(c *events.Clock) *ScheduleClock { return &ScheduleClock{clock: c} }

// Now ignores a sudden forward jump of the system clock until the new time is trusted. Otherwise a scheduled job could run early.
func (c *ScheduleClock) Now() time.Time {
	return time.Now().Add(time.Duration(c.ahead.Load()) - max(c.clock.Jump().By, 0))
}

// Advance moves the clock, and tells the schedulers of the host. It is for tests.
func (c *ScheduleClock) Advance(h *Host, by time.Duration) {
	c.ahead.Add(int64(by))
	for _, s := range h.runs.schedulers() {
		s.ClockChanged()
	}
}
