package cluster

import (
	"context"
	"sync"
	"time"
)

// lifecycle records whether the cluster runs, tracks its background goroutines, and collects the faults that must end the node.
type lifecycle struct {
	group  sync.WaitGroup
	cancel context.CancelFunc
	done   chan struct{} // closed when the goroutines are to end
	ended  chan struct{} // closed when all is over
	faults chan error

	mu    sync.Mutex
	stage stage
}

type stage int

const (
	fresh stage = iota
	running
	stopping
)

func newLifecycle() *lifecycle {
	return &lifecycle{cancel: func() {}, done: make(chan struct{}), ended: make(chan struct{}), faults: make(chan error, 8)}
}

// startOnce reports whether the caller is the one to start the cluster. A cluster that runs or has stopped keeps its stage.
func (c *lifecycle) startOnce() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stage != fresh {
		return false
	}
	c.stage = running
	return true
}

func (c *lifecycle) setStage(next stage) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stage = next
}

// stopOnce reports whether the caller is the one to stop a running cluster.
func (c *lifecycle) stopOnce(closeFeed func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch c.stage {
	case fresh:
		close(c.ended)
		close(c.done)
		closeFeed()
		c.stage = stopping
		return false
	case running:
		c.stage = stopping
		return true
	default:
		return false
	}
}

func (c *lifecycle) isRunning() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stage == running
}

// beginTasks adds n tasks to group, each of which must call group.Done. It adds none and returns false unless the cluster is running,
// because the shutdown would not wait for them.
func (c *lifecycle) beginTasks(n int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stage == running {
		c.group.Add(n)
	}
	return c.stage == running
}

// pause waits for a change, at most d.
func (c *lifecycle) pause(ctx context.Context, changed <-chan struct{}, d time.Duration) error {
	select {
	case <-changed:
	case <-time.After(d):
	case <-c.done:
		return ErrStopped
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

func (c *lifecycle) fail(err error) {
	select {
	case c.faults <- err:
	default: // eight faults nobody looked at say enough
	}
}

// never is long enough for a timer that nobody waits for.
const never = 24 * time.Hour
