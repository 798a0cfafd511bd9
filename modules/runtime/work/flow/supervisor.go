package flow

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/runtime/wake"
)

// idleChecks is how often in a row a function must be seen outside its steps before it counts as hanging. A single timer would also end
// after the whole process was frozen.
const idleChecks = 10

const overlapProblem = "a step begins during another, or is deferred: call the steps one after another, from the flow's own goroutine, " +
	"and use steps.AwaitFirst to wait for several topics"

// supervisor runs one call of a flow's function, and lets it take one step at a time.
type supervisor struct {
	// mu is held during a step, and for good once call has returned. It guards hasExited and all state of the execution.
	mu        sync.Mutex
	hasExited bool
	// activity counts the beginnings and ends of steps, so it is odd during a step.
	activity atomic.Int64
	// problem is the first mistake for which the run must be parked. reported gets a value when it is set.
	problem  atomic.Pointer[string]
	reported chan struct{}
}

// ending says how a function has ended. problem is empty if it has returned.
type ending struct {
	result  any
	err     error
	problem string
}

// call runs fn, and waits until it has ended, has made a mistake, or has spent idleLimit outside its steps. In the last two cases its
// goroutine may never end, and cannot be stopped. It then can take no step.
func (s *supervisor) call(fn func() (any, error), idleLimit time.Duration) ending {
	s.reported = make(chan struct{}, 1)
	ended := make(chan ending, 1)
	go func() {
		end := ending{problem: "its function has called runtime.Goexit"}
		defer func() {
			if value := recover(); value != nil {
				end.problem = fmt.Sprintf("panic: %v\n%s", value, debug.Stack())
			}
			ended <- end
		}()
		end.result, end.err = fn()
		end.problem = ""
	}()
	end := s.wait(ended, idleLimit)
	s.mu.Lock()
	if s.hasExited {
		end = ending{}
	}
	if problem := s.problem.Load(); problem != nil {
		end.problem = *problem
	}
	return end
}

func (s *supervisor) wait(ended <-chan ending, idleLimit time.Duration) ending {
	ticker := time.NewTicker(idleLimit / idleChecks)
	defer ticker.Stop()
	var lastActivity int64
	for idle := 0; idle < idleChecks; idle++ {
		select {
		case end := <-ended:
			return end
		case <-s.reported:
			return ending{}
		case <-ticker.C:
		}
		activity := s.activity.Load()
		if activity != lastActivity || s.isInStep() {
			idle = 0
		}
		lastActivity = activity
	}
	s.report(fmt.Sprintf("its function has been blocked for %s outside its steps: wait only with Sleep and Await, "+
		"and call them from the flow's own goroutine", idleLimit))
	return ending{}
}

// report has the run parked before its next step. Any goroutine may call it.
func (s *supervisor) report(problem string) {
	s.problem.CompareAndSwap(nil, &problem)
	wake.Notify(s.reported)
}

func (s *supervisor) isInStep() bool { return s.activity.Load()%2 == 1 }

// enter begins a step. It ends the goroutine if another step is under way, or if the function is exiting: a deferred step could not run
// after a cancellation or the deadline.
func (s *supervisor) enter() {
	if !s.tryEnter() {
		s.report(overlapProblem)
		runtime.Goexit()
	}
}

func (s *supervisor) tryEnter() bool {
	if !s.mu.TryLock() {
		return false
	}
	if s.hasExited || s.problem.Load() != nil {
		s.mu.Unlock()
		return false
	}
	s.activity.Add(1)
	return true
}

// leave ends a step.
func (s *supervisor) leave() {
	s.activity.Add(1)
	s.mu.Unlock()
}

// exit ends the function from inside a step.
func (s *supervisor) exit() {
	s.hasExited = true
	runtime.Goexit()
}

// runUntilExit runs fn on a goroutine of its own, which fn may end with runtime.Goexit, and waits for it.
func runUntilExit(fn func()) {
	var running sync.WaitGroup
	running.Go(fn)
	running.Wait()
}
