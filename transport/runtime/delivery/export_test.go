package delivery

import (
	"context"
	"log/slog"
	"time"

	"holon/transport/runtime/delivery/model"
)

// SetQueueLimit sets how many deliveries of each subscriber o keeps in memory. Call it before Start.
func SetQueueLimit(o *Outbox, n int) { o.relay.SetQueueLimit(n) }

// ExplainWaits returns the entries with the reasons that an operator sees.
func ExplainWaits(ctx context.Context, o *Outbox, entries []model.Entry) []model.Entry {
	o.relay.ExplainWaits(ctx, entries)
	return entries
}

// NewClockOn returns a Clock that reads a fake wall clock and uptime.
func NewClockOn(log *slog.Logger, wall func() time.Time, uptime func() time.Duration) *Clock {
	c := NewClock(log)
	c.wall, c.trustedWall, c.uptime, c.trustedUptime = wall, wall(), uptime, uptime()
	return c
}

// Uptime returns the machine's uptime.
func Uptime() time.Duration { return uptime() }

// ExpiryTime returns the time by which events and receipts expire.
func ExpiryTime(c *Clock) time.Time { return c.now() }

// The limits of the disk monitor.
const (
	IdleDiskCheckInterval = idleDiskCheckInterval
	DiskTimeout           = diskTimeout
)
