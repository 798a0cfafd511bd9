package write

import (
	"context"
	"sync/atomic"
	"time"

	"holon/modules/runtime/db/writeflag"
	"holon/transport/runtime/wake"
)

// minThrottledWrites is how many writes of a module must be in progress before new ones are delayed. With fewer, the node has capacity
// to spare, and delaying them would not make a slow subscriber faster.
const minThrottledWrites = 8

// Throttle delays new writes under heavy load, so that event handlers get the CPU and the connections that they need.
type Throttle struct {
	// delay is a time.Duration, which moduledb.DB.SlowWrites sets.
	delay atomic.Int64
	// writes counts the writes in progress, including those that are being delayed.
	writes atomic.Int32
}

// SetDelay sets how long each new write waits under heavy load.
func (t *Throttle) SetDelay(delay time.Duration) { t.delay.Store(int64(delay)) }

// HasOtherWrites reports whether more than the caller's own write is in progress.
func (t *Throttle) HasOtherWrites() bool { return t.writes.Load() > 1 }

// enter counts a write, and delays it if necessary. It fails if ctx has ended. The caller must call leave in any case.
func (t *Throttle) enter(ctx context.Context) error {
	busy, delay := t.writes.Add(1) > minThrottledWrites, time.Duration(t.delay.Load())
	if !busy || delay == 0 || runsEventHandlers(ctx) || isHousekeeping(ctx) {
		return ctx.Err()
	}
	return wake.Sleep(ctx, delay)
}

func (t *Throttle) leave() { t.writes.Add(-1) }

// runsEventHandlers reports whether a write runs event handlers. No other write has this flag.
func runsEventHandlers(ctx context.Context) bool { return writeflag.Interruptible.IsSet(ctx) }

// isHousekeeping reports whether a write is holon's own, or only cleans up.
func isHousekeeping(ctx context.Context) bool {
	return writeflag.Upkeep.IsSet(ctx) || IsFreeing(ctx)
}
