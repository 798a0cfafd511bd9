package target

import (
	"context"
	"fmt"
	"time"

	"holon/transport/runtime/wake"
)

// A system call on a hanging network share cannot be interrupted. So each call runs in its own goroutine, which the caller abandons
// after a timeout.

const (
	// maxAbandonedOperations limits how many threads a hanging network share can block. Further operations fail after cleanupTimeout.
	maxAbandonedOperations = 32
	// cleanupTimeout limits how long a caller waits for files to be closed and removed.
	cleanupTimeout = time.Second
)

var errStalled = fmt.Errorf("the folder has not responded for %s: check its disk or its network share", stallTimeout)

// diskOperation runs a sequence of file system calls, called steps, each with a timeout. The caller must call end.
type diskOperation struct {
	abandoned *wake.InFlight
	ctx       context.Context
	// abandonedResult receives the late result of a file system call that timed out or was canceled. It is nil until a call is
	// abandoned in this way, and err then holds the reason. After that, the operation makes no further calls.
	abandonedResult chan error
	err             error
}

func (f *folderBackend) beginOperation(ctx context.Context) *diskOperation {
	return &diskOperation{abandoned: &f.abandoned, ctx: ctx}
}

// runStep runs fn, and waits until fn returns, the context ends or stallTimeout passes.
//
// After an error, fn may still be running. The variables that fn uses are then safe to access only in the cleanup function passed to
// [diskOperation.end].
func (op *diskOperation) runStep(fn func() error) error {
	switch {
	case op.err != nil:
		return op.err
	case op.ctx.Err() != nil:
		return op.ctx.Err()
	case op.abandoned.Count() >= maxAbandonedOperations && op.waitForAbandoned() >= maxAbandonedOperations:
		return errStalled
	}
	done := make(chan error, 1)
	go func() { done <- fn() }()
	select {
	case err := <-done:
		return err
	case <-op.ctx.Done():
		op.err = fmt.Errorf("the folder has not responded in time: %w", op.ctx.Err())
	case <-time.After(stallTimeout):
		op.err = errStalled
	}
	op.abandonedResult = done
	return op.err
}

// waitForAbandoned waits up to cleanupTimeout for the abandoned calls, and returns how many still run. A cancellation abandons calls on
// a healthy disk too: Litestream cancels the read of each file that it has restored. Those calls return in a moment.
func (op *diskOperation) waitForAbandoned() int {
	select {
	case <-op.abandoned.Idle():
	case <-op.ctx.Done():
	case <-time.After(cleanupTimeout):
	}
	return op.abandoned.Count()
}

// end finishes the operation, and runs cleanup once no file system call is in progress. If the folder hangs or the context ends, end
// returns early and cleanup runs in the background.
func (op *diskOperation) end(cleanup func()) {
	ended := make(chan struct{})
	go func() {
		if op.abandonedResult != nil {
			<-op.abandonedResult //nolint:errcheck // the operation has already failed
		}
		cleanup()
		close(ended)
	}()
	if op.abandonedResult == nil {
		select {
		case <-ended:
			return
		case <-op.ctx.Done():
		case <-time.After(cleanupTimeout):
		}
	}
	op.abandoned.Begin()
	go func() {
		<-ended
		op.abandoned.End()
	}()
}

// close waits up to cleanupTimeout for file system calls that have timed out but are still running.
func (f *folderBackend) close() { f.beginOperation(context.Background()).waitForAbandoned() }

// runOperation runs fn, which makes file system calls, with a timeout.
func (f *folderBackend) runOperation(ctx context.Context, fn func() error) error {
	j := f.beginOperation(ctx)
	defer j.end(func() {})
	return j.runStep(fn)
}
