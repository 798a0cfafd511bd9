package wake

import (
	"context"
	"time"
)

// Sleep waits for the duration and returns nil. If ctx ends first, it returns ctx.Err().
func Sleep(ctx context.Context, duration time.Duration) error {
	select {
	case <-time.After(duration):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Every calls do once per interval until ctx ends. The first call comes after one interval. If a call takes longer than the
// interval, the next one follows at once.
func Every(ctx context.Context, interval time.Duration, do func(context.Context)) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			do(ctx)
		}
	}
}
