package kernel

import (
	"context"
	"sync/atomic"
	"time"

	"holon/modules/runtime/work/scheduler"
	"holon/transport/runtime/delivery"
)

// ScheduleClock is the clock of a node's schedules and flows.
type ScheduleClock struct {
	clock *delivery.Clock
	// ahead is the time.Duration by which a test has moved the clock.
	ahead atomic.Int64
}

func newScheduleClock(c *delivery.Clock) *ScheduleClock { return &ScheduleClock{clock: c} }

// Now ignores a sudden forward jump of the system clock until the new time is trusted. Otherwise a scheduled job could run early.
func (c *ScheduleClock) Now() time.Time {
	return time.Now().Add(time.Duration(c.ahead.Load()) - max(c.clock.Jump().By, 0))
}

// Advance moves the clock. It is for tests, which then call Announce.
func (c *ScheduleClock) Advance(by time.Duration) { c.ahead.Add(int64(by)) }

// Announce tells the schedulers and the flows of the host that the clock has moved.
func (c *ScheduleClock) Announce(ctx context.Context, h *Host) {
	for _, u := range h.Flows() {
		u.RunOnce(ctx)
	}
	for _, s := range activeRunners[*scheduler.Scheduler](h.runs) {
		s.ClockChanged()
	}
}
