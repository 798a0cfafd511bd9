package web

import (
	"context"
	"sync"
	"time"

	"holon/transport/status"
)

// confirmEvery is the time between two checks. A gateway learns of a revoked token within a second, so a stream ends within five.
const confirmEvery = 3 * time.Second

// Confirm asks now and then, while a request goes on, whether its caller still may. It calls no with the error, once, when that is
// Unauthenticated or PermissionDenied; while nobody can tell, the request goes on. Stop ends it and returns when nobody asks.
func Confirm(ctx context.Context, may func(context.Context) error, no func(error)) (stop func()) {
	c := &confirming{ctx: ctx, may: may, no: no}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.asking.Add(1)
	c.timer = time.AfterFunc(confirmEvery, c.ask)
	return c.stop
}

// confirming has no goroutine while it waits: most requests end before it asks at all.
type confirming struct {
	ctx context.Context
	may func(context.Context) error
	no  func(error)
	// asking counts a question from when its timer is set.
	asking sync.WaitGroup

	mu    sync.Mutex
	timer *time.Timer
	// cancel ends the question that is being asked.
	cancel context.CancelFunc
	over   bool
}

func (c *confirming) ask() {
	defer c.asking.Done()
	ctx, cancel := context.WithTimeout(c.ctx, confirmEvery)
	defer cancel()
	if !c.begin(cancel) {
		return
	}
	err := c.may(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch code := status.CodeOf(err); {
	case c.over:
	case err != nil && (code == status.Unauthenticated || code == status.PermissionDenied):
		c.no(err)
	default:
		c.asking.Add(1)
		c.timer.Reset(confirmEvery)
	}
}

func (c *confirming) begin(cancel context.CancelFunc) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cancel = cancel
	return !c.over
}

func (c *confirming) stop() {
	c.mu.Lock()
	c.over = true
	if c.cancel != nil {
		c.cancel()
	}
	if c.timer.Stop() {
		c.asking.Done()
	}
	c.mu.Unlock()
	c.asking.Wait()
}
