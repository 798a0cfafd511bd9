package target

import (
	"context"
	"fmt"
	"time"

	"holon/transport/wake"
)

// A system call on a network share that hangs cannot be interrupted. So each runs on a goroutine of its own, which the caller can leave behind.

const (
	// maxAbandoned bounds the goroutines, and so the threads, that a hanging share holds.
	maxAbandoned = 32
	// cleanupLimit is how long a caller waits for files to be closed and removed.
	cleanupLimit = time.Second
)

var errStalled = fmt.Errorf("the folder has not responded for %s: check its disk or its network share", stallLimit)

// job is the system calls of one operation, one after the other. It must be ended.
type job struct {
	abandoned *wake.InFlight
	ctx       context.Context
	// hanging gets the result of the step that was given up, and err is why. No step runs after it.
	hanging chan error
	err     error
}

func (f *folder) begin(ctx context.Context) *job { return &job{abandoned: &f.abandoned, ctx: ctx} }

// step runs fn. After an error, fn may still run, and the caller must not touch what fn uses, except in the function given to end.
func (j *job) step(fn func() error) error {
	switch {
	case j.err != nil:
		return j.err
	case j.ctx.Err() != nil:
		return j.ctx.Err()
	case j.abandoned.Count() >= maxAbandoned:
		return errStalled
	}
	done := make(chan error, 1)
	go func() { done <- fn() }()
	select {
	case err := <-done:
		return err
	case <-j.ctx.Done():
		j.err = fmt.Errorf("the folder has not responded in time: %w", j.ctx.Err())
	case <-time.After(stallLimit):
		j.err = errStalled
	}
	j.hanging = done
	return j.err
}

// end runs cleanup after the last step has returned. It waits for that only while the folder responds and the context lasts.
func (j *job) end(cleanup func()) {
	ended := make(chan struct{})
	go func() {
		if j.hanging != nil {
			<-j.hanging //nolint:errcheck // the job has failed already
		}
		cleanup()
		close(ended)
	}()
	if j.hanging == nil {
		select {
		case <-ended:
			return
		case <-j.ctx.Done():
		case <-time.After(cleanupLimit):
		}
	}
	j.abandoned.Begin()
	go func() {
		<-ended
		j.abandoned.End()
	}()
}

// close waits for the abandoned jobs, unless the folder hangs.
func (f *folder) close() {
	select {
	case <-f.abandoned.Idle():
	case <-time.After(cleanupLimit):
	}
}

// do runs a job of one step.
func (f *folder) do(ctx context.Context, fn func() error) error {
	j := f.begin(ctx)
	defer j.end(func() {})
	return j.step(fn)
}
