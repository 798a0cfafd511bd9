package events

import (
	"log/slog"
	"sync"
	"time"
)

// A change of the wall clock counts as a jump from minClockJump on; smaller ones are ordinary corrections. After a jump, the clock
// must stay put for jumpTrustDelay before anything expires by it. A difference to the uptime counts as a sleep of the machine from
// minSleep on, because the uptime has a precision of one second.
const (
	minClockJump   = time.Minute
	jumpTrustDelay = time.Hour
	minSleep       = 5 * time.Second
)

// Clock provides the time by which events and receipts expire and timers are due, and protects it against jumps of the wall clock.
//
// A wall clock that is set ahead by a week would expire everything at once, and an event whose receipt is removed too early can have
// its effect again. So Clock compares the wall clock with the monotonic clock, and ignores a forward jump for an hour, in which an
// operator can set it back. It detects only jumps while the process runs, not those between two processes.
//
// The monotonic clock stops while the machine sleeps, but the uptime does not, so their difference counts as time that has passed. A
// virtual machine that its host has paused cannot see that in its uptime, so the correction of its clock counts as a jump.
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

// ClockJump is a jump of the wall clock that is not trusted yet.
type ClockJump struct {
	// By is how far the clock is ahead of the expected time. It is negative if the clock is behind, and zero if it has not jumped.
	By time.Duration `json:"by"`
	// Since is when the jump was noticed, in the time before the jump.
	Since time.Time `json:"since,omitzero"`
}

// NewClock returns a clock that trusts the current time. All outboxes and consumers of a node share one.
func NewClock(log *slog.Logger) *Clock {
	now := time.Now()
	return &Clock{log: log, wall: time.Now, uptime: uptime, trustedWall: now.Round(0), trustedAt: now, trustedUptime: uptime()}
}

// Jump returns a jump that is not trusted yet, or the zero value.
func (c *Clock) Jump() ClockJump {
	c.now()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.jump
}

// now returns the wall clock's time, or the time that it would show without an untrusted jump, whichever is earlier.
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
		c.trust(wall, now, up)
	case (offset - c.jump.By).Abs() >= minClockJump:
		c.jump = ClockJump{By: offset, Since: expected}
		c.log.Warn("the clock jumped: nothing expires until it has stayed there for a while", "by", offset.Round(time.Second),
			"while", jumpTrustDelay)
	case expected.Sub(c.jump.Since) >= jumpTrustDelay:
		c.log.Info("the clock has stayed there since its jump, and is trusted again", "by", offset.Round(time.Second))
		c.trust(wall, now, up)
		return wall
	}
	if wall.Before(expected) {
		return wall
	}
	return expected
}

// dueTime returns the time to store for a timer. A time that has passed on the wall clock is due at once, even while that clock is not
// trusted.
func (c *Clock) dueTime(at time.Time) time.Time {
	if now := c.now(); at.After(now) && !at.After(c.wall()) {
		return now
	}
	return at
}

// trust accepts the wall clock's current reading. The caller holds mu.
func (c *Clock) trust(wall, now time.Time, up time.Duration) {
	c.trustedWall, c.trustedAt, c.trustedUptime, c.jump = wall, now, up, ClockJump{}
}
