package target

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

// A system call on a network share that hangs cannot be interrupted. So each runs on a goroutine of its own, which the caller can leave behind.

const (
	// maxAbandoned bounds the goroutines, and so the threads, that a hanging share holds.
	maxAbandoned = 32
	// cleanupLimit is how long a caller waits for files to be closed and removed.
	cleanupLimit = time.Second
)

var errStalled = fmt.Errorf("the folder has not responded for %s: check its disk or its network share", stallLimit)

// jobs are the operations on one folder.
type jobs struct {
	mu   sync.Mutex
	left []chan struct{} // each is closed when its abandoned job has ended
}

// job is the system calls of one operation, one after the other. It must be ended.
type job struct {
	all *jobs
	ctx context.Context
	// hanging gets the result of the step that was given up, and err is why. No step runs after it.
	hanging chan error
	err     error
}

func (all *jobs) begin(ctx context.Context) *job { return &job{all: all, ctx: ctx} }

// step runs fn. After an error, fn may still run, and the caller must not touch what fn uses, except in the function given to end.
func (j *job) step(fn func() error) error {
	switch {
	case j.err != nil:
		return j.err
	case j.ctx.Err() != nil:
		return j.ctx.Err()
	case len(j.all.abandoned()) >= maxAbandoned:
		return errStalled
	}
	done := make(chan error, 1)
	go func() { done <- fn() }()
	stalled := time.NewTimer(stallLimit)
	defer stalled.Stop()
	select {
	case err := <-done:
		return err
	case <-j.ctx.Done():
		j.err = fmt.Errorf("the folder has not responded in time: %w", j.ctx.Err())
	case <-stalled.C:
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
	j.all.leave(ended)
}

func (all *jobs) leave(ended chan struct{}) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.left = append(all.left, ended)
}

// abandoned returns the jobs that were left behind and still run.
func (all *jobs) abandoned() []chan struct{} {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.left = slices.DeleteFunc(all.left, func(ended chan struct{}) bool {
		select {
		case <-ended:
			return true
		default:
			return false
		}
	})
	return slices.Clone(all.left)
}

// wait waits for the abandoned jobs, unless the folder hangs.
func (all *jobs) wait() {
	limit := time.After(cleanupLimit)
	for _, ended := range all.abandoned() {
		select {
		case <-ended:
		case <-limit:
			return
		}
	}
}

// do runs a job of one step.
func (all *jobs) do(ctx context.Context, fn func() error) error {
	j := all.begin(ctx)
	defer j.end(func() {})
	return j.step(fn)
}
