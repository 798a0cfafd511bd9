package jobs

import (
	"context"
	"sync/atomic"
)

type stopKey struct{}

// HasStopBegun reports whether the module of the job that ctx belongs to is stopping. The context ends a few seconds later, so a job that
// works in parts should begin no further one.
func HasStopBegun(ctx context.Context) bool {
	hasBegun, _ := ctx.Value(stopKey{}).(*atomic.Bool)
	return hasBegun != nil && hasBegun.Load()
}
