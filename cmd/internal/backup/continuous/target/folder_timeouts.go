package target

import (
	"context"
	"fmt"
	"time"

	"holon/transport/wake"
)

// A system call on a network share that hangs cannot be interrupted. So each runs on a goroutine of its own, which the caller can leave behind.

const (
	// maxAbandonedOperations bounds the goroutines, and so the threads, that a hanging share holds.
	maxAbandonedOperations = 32
	// cleanupTimeout is how long a caller waits for files to be closed and removed.
	cleanupTimeout = time.Second
)

var errStalled = fmt.Errorf("the folder has not responded for %s: check its disk or its network share", stallTimeout)

// operation is the system calls of one operation, one after the other. It must be ended.
type operation struct {
	abandoned *wake.InFlight
	ctx       context.Context
	// abandonedResult gets the result of the step that was given up, and err is why. No step runs after it.
	abandonedResult chan error
	err             error
}

func (f *folder) beginOperation(ctx context.Context) *operation {
	return &operation{abandoned: &f.abandoned, ctx: ctx}
}

// runStep runs fn. After an error, fn may still run, and the caller must not touch what fn uses, except in the function given to end.
func (op *operation) runStep(fn func() error) error {
	switch {
	case op.err != nil:
		return op.err
	case op.ctx.Err() != nil:
		return op.ctx.Err()
	case op.abandoned.Count() >= maxAbandonedOperations:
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

// end runs cleanup after the last step has returned. It waits for that only while the folder responds and the context lasts.
func (op *operation) end(cleanup func()) {
	ended := make(chan struct{})
	go func() {
		if op.abandonedResult != nil {
			<-op.abandonedResult //nolint:errcheck // the job has failed already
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

// close waits for the abandoned jobs, unless the folder hangs.
func (f *folder) close() {
	select {
	case <-f.abandoned.Idle():
	case <-time.After(cleanupTimeout):
	}
}

// runOperation runs a job of one step.
func (f *folder) runOperation(ctx context.Context, fn func() error) error {
	j := f.beginOperation(ctx)
	defer j.end(func() {})
	return j.runStep(fn)
}
