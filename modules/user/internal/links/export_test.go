package links

import (
	"context"
	"time"
)

// Step lets a test drive a courier that was not started.
func (c *Courier) Step(ctx context.Context) (time.Duration, error) {
	c.queue.served.Store(true)
	return c.step(ctx)
}
