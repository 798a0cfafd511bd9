package wire

import (
	"context"
	"sync"
	"time"
)

// callContext is the context of a handler. It has the caller's deadline and cancellation, and no values.
//
// Most handlers never call Done, so the channel and the timer are created only on the first call of Done. From then on callContext
// delegates to a standard context, from which other contexts can be derived without a goroutine.
type callContext struct {
	deadline time.Time // zero if the call has no deadline

	mu     sync.Mutex
	inner  context.Context
	cancel context.CancelFunc
	err    error
}

func (c *callContext) Deadline() (time.Time, bool) { return c.deadline, !c.deadline.IsZero() }

func (c *callContext) Done() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.inner == nil {
		// The caller's context is on another node, so there is no parent to derive from.
		if c.deadline.IsZero() {
			c.inner, c.cancel = context.WithCancel(context.Background())
		} else {
			c.inner, c.cancel = context.WithDeadline(context.Background(), c.deadline)
		}
		if c.err != nil {
			c.cancel()
		}
	}
	return c.inner.Done()
}

func (c *callContext) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.err != nil:
	case c.inner != nil:
		c.err = c.inner.Err()
	case !c.deadline.IsZero() && !time.Now().Before(c.deadline):
		c.err = context.DeadlineExceeded
	}
	return c.err
}

// Value delegates to the standard context. Package context uses Value to find a parent at which it can register a derived context.
func (c *callContext) Value(key any) any {
	c.mu.Lock()
	inner := c.inner
	c.mu.Unlock()
	if inner == nil {
		return nil
	}
	return inner.Value(key)
}

// cancelContext cancels the context.
func (c *callContext) cancelContext() {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.inner != nil:
		c.cancel()
	case c.err == nil:
		c.err = context.Canceled
	}
}
