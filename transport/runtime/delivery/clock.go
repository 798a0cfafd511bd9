package delivery

import (
	"log/slog"
	"sync"
	"time"
)

// These constants decide how Clock treats a change of the wall clock:
//   - A change of at least minClockJump is a jump. A smaller change is an ordinary adjustment.
//   - A jump is accepted, and can make data expire, after it has lasted for jumpTrustDelay.
//   - The machine is assumed to have slept if its uptime is at least minSleep ahead of the monotonic clock. A smaller difference may
//     be rounding, because the uptime has a precision of one second.
const (
	minClockJump   = time.Minute
	jumpTrustDelay = time.Hour
	minSleep       = 5 * time.Second
)

// Clock is a wall clock that is protected against sudden jumps. It decides when timers are due, and when old events and receipts (the
// records of handled events) are deleted.
//
// If the wall clock were set ahead by a week, everything would expire at once, and an event that has lost its receipt could be handled
// twice. So Clock compares the wall clock with the monotonic clock, and ignores a forward jump for an hour. In that hour an operator
// can set the clock back. Clock detects jumps only while the process runs.
//
// A machine's sleep is not a jump. Clock recognizes it because the uptime keeps running while the monotonic clock stops. The uptime of
// a virtual machine does not show a pause by its host, so the clock change after such a pause does count as a jump.
type Clock struct {
	log *slog.Logger
	// wall reads the wall clock, and uptime the machine's uptime. Tests replace them.
	wall   func() time.Time
	uptime func() time.Duration

	mu sync.Mutex
	// trustedWall is the last trusted reading of the wall clock. trustedAt and trustedUptime are the monotonic clock and the uptime at
	// the same moment.
	trustedWall, trustedAt time.Time
	trustedUptime          time.Duration
	jump                   ClockJump
}

// ClockJump describes a sudden change of the wall clock. [Clock] accepts such a change only after it has lasted for an hour.
type ClockJump struct {
	// By is how far the clock is ahead of the expected time. It is negative if the clock is behind, and zero if it has not jumped.
	By time.Duration `json:"by"`
	// Since is when the jump was noticed. It is the time that the wall clock would have shown without the jump.
	Since time.Time `json:"since,omitzero"`
}

// NewClock returns a Clock that assumes that the wall clock is correct now. All outboxes and consumers of a node share one Clock.
func NewClock(log *slog.Logger) *Clock {
	now := time.Now()
	return &Clock{log: log, wall: time.Now, uptime: uptime, trustedWall: now.Round(0), trustedAt: now, trustedUptime: uptime()}
}

// Jump returns the current sudden change of the wall clock, or the zero value if there is none. A change is reported for an hour,
// after which the Clock accepts the new time as correct.
func (c *Clock) Jump() ClockJump {
	c.now()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.jump
}

// now returns the wall clock's time, but ignores a forward jump until the jump has lasted for jumpTrustDelay. A backward jump applies
// at once.
func (c *Clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, wall, up := time.Now(), c.wall().Round(0), c.uptime() // Round(0) strips the monotonic reading
	passed := now.Sub(c.trustedAt)
	if slept := up - c.trustedUptime - passed; slept >= minSleep {
		passed += slept
	}
	expected := c.trustedWall.Add(passed)
	offset := wall.Sub(expected)
	switch {
	case offset.Abs() < minClockJump:
		if c.jump.By != 0 {
			c.log.Info("the clock is back at the right time", "after", expected.Sub(c.jump.Since))
		}
		c.acceptWallClock(wall, now, up)
	case (offset - c.jump.By).Abs() >= minClockJump:
		c.jump = ClockJump{By: offset, Since: expected}
		c.log.Warn("the clock jumped: nothing expires until it has stayed there for a while", "by", offset.Round(time.Second),
			"while", jumpTrustDelay)
	case expected.Sub(c.jump.Since) >= jumpTrustDelay:
		c.log.Info("the clock has stayed there since its jump, and is trusted again", "by", offset.Round(time.Second))
		c.acceptWallClock(wall, now, up)
		return wall
	}
	if wall.Before(expected) {
		return wall
	}
	return expected
}

// dueTime returns the due time to store for a new timer. Normally that is the requested time, at. The exception is a time that has
// passed only because the wall clock has just jumped ahead. The caller expects such a timer to fire at once, so dueTime returns
// c.now(), which ignores the jump.
func (c *Clock) dueTime(at time.Time) time.Time {
	if now := c.now(); at.After(now) && !at.After(c.wall()) {
		return now
	}
	return at
}

// acceptWallClock accepts the wall clock's current reading as correct, and measures later jumps against it. The caller holds mu.
func (c *Clock) acceptWallClock(wall, now time.Time, uptime time.Duration) {
	c.trustedWall, c.trustedAt, c.trustedUptime, c.jump = wall, now, uptime, ClockJump{}
}
