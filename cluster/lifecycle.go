package cluster

import (
	"context"
	"sync"
	"time"
)

// lifecycle records whether the cluster runs, tracks its background goroutines, and collects the faults that must end the node.
type lifecycle struct {
	group    sync.WaitGroup
	cancel   context.CancelFunc
	stopping chan struct{} // closed when the goroutines are to end
	stopped  chan struct{} // closed when all is over
	faults   chan error

	mu    sync.Mutex
	stage stage
}

type stage int

const (
	stageNew stage = iota
	stageRunning
	stageStopping
)

func newLifecycle() *lifecycle {
	return &lifecycle{cancel: func() {}, stopping: make(chan struct{}), stopped: make(chan struct{}), faults: make(chan error, 8)}
}

// startOnce reports whether the caller is the one to start the cluster. A cluster that runs or has stopped keeps its stage.
func (l *lifecycle) startOnce() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stage != stageNew {
		return false
	}
	l.stage = stageRunning
	return true
}

func (l *lifecycle) setStage(next stage) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stage = next
}

// stopOnce reports whether the caller is the one to stop a running cluster.
func (l *lifecycle) stopOnce(closeFeed func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch l.stage {
	case stageNew:
		close(l.stopped)
		close(l.stopping)
		closeFeed()
		l.stage = stageStopping
		return false
	case stageRunning:
		l.stage = stageStopping
		return true
	default:
		return false
	}
}

func (l *lifecycle) isRunning() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stage == stageRunning
}

// beginTasks adds n tasks to group, each of which must call group.Done. It adds none and returns false unless the cluster is running,
// because the shutdown would not wait for them.
func (l *lifecycle) beginTasks(n int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stage == stageRunning {
		l.group.Add(n)
	}
	return l.stage == stageRunning
}

// wait waits for a change, at most d.
func (l *lifecycle) wait(ctx context.Context, wakeup <-chan struct{}, timeout time.Duration) error {
	select {
	case <-wakeup:
	case <-time.After(timeout):
	case <-l.stopping:
		return ErrStopped
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

func (l *lifecycle) reportFault(err error) {
	select {
	case l.faults <- err:
	default: // eight faults nobody looked at say enough
	}
}

// noTimeout is long enough for a timer that nobody waits for.
const noTimeout = 24 * time.Hour
