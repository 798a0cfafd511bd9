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
	stopping chan struct{} // closed to make the goroutines end
	stopped  chan struct{} // closed when the shutdown is complete
	faults   chan error

	mu    sync.Mutex
	stage lifecycleStage
}

// lifecycleStage is the phase of a Cluster's life.
type lifecycleStage int

const (
	stageNew lifecycleStage = iota
	stageRunning
	stageStopping
)

func newLifecycle() *lifecycle {
	return &lifecycle{cancel: func() {}, stopping: make(chan struct{}), stopped: make(chan struct{}), faults: make(chan error, 8)}
}

// tryBeginStart marks the cluster as started, and reports whether the caller should start it. It changes nothing and returns false if the
// cluster already runs or has stopped.
func (l *lifecycle) tryBeginStart() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stage != stageNew {
		return false
	}
	l.stage = stageRunning
	return true
}

// undoStart allows another start, unless the cluster was stopped in the meantime.
func (l *lifecycle) undoStart() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stage == stageRunning {
		l.stage = stageNew
	}
}

// tryBeginStop reports whether the caller should shut the cluster down, which is true for one caller only. If the cluster was never
// started, tryBeginStop marks it as stopped, calls closeFeed and returns false.
func (l *lifecycle) tryBeginStop(closeFeed func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	previous := l.stage
	l.stage = stageStopping
	if previous == stageNew {
		close(l.stopped)
		close(l.stopping)
		closeFeed()
	}
	return previous == stageRunning
}

func (l *lifecycle) isRunning() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stage == stageRunning
}

// tryRegisterTasks registers count background tasks for which the shutdown must wait. Each task must call group.Done. If the cluster is not
// running, tryRegisterTasks registers nothing and returns false.
func (l *lifecycle) tryRegisterTasks(count int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stage == stageRunning {
		l.group.Add(count)
	}
	return l.stage == stageRunning
}

// wait blocks until wakeup fires or the timeout passes, and then returns nil. wakeup may be nil. wait returns an error if ctx ends or
// the cluster stops first.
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

// reportFault sends err to the channel of Cluster.Fault, without blocking.
func (l *lifecycle) reportFault(err error) {
	select {
	case l.faults <- err:
	default: // the buffer is full of unread faults, and one suffices to end the node
	}
}

// noTimeout stands for an unlimited wait. Reaching it does no harm, because the callers wait in a loop.
const noTimeout = 24 * time.Hour
