package events

import (
	"log/slog"
	"time"
)

// SetQueueLimit sets how many deliveries of each subscriber o keeps in memory. Call it before Start.
func SetQueueLimit(o *Outbox, n int) { o.relay.SetQueueLimit(n) }

// NewClockOn returns a clock that reads its wall time and its uptime elsewhere.
func NewClockOn(log *slog.Logger, wall func() time.Time, uptime func() time.Duration) *Clock {
	c := NewClock(log)
	c.wall, c.trustedWall, c.uptime, c.trustedUptime = wall, wall(), uptime, uptime()
	return c
}

// Uptime is how long this machine has been up.
func Uptime() time.Duration { return uptime() }

// OldBy returns the time by which things are old.
func OldBy(c *Clock) time.Time { return c.now() }

// The limits of the disk monitor.
const (
	IdleDiskCheckInterval = idleDiskCheckInterval
	DiskTimeout           = diskTimeout
)
