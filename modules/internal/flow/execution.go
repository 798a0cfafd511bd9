package flow

import (
	"context"
	"fmt"
	"reflect"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/payload"
	"holon/transport/shape"
	"holon/transport/status"
)

// ErrTimeout is steps.ErrTimeout.
var ErrTimeout = status.New(status.DeadlineExceeded, "await_timeout", "the event has not arrived in time")

// catchUpTime is how long after the module's start an earlier await cannot time out. Its event may have been published in time, while the
// module was down. A relay tries again within 12 s.
const catchUpTime = 15 * time.Second

// Execution is one call of a flow's function, followed by the undos if the run has failed.
//
// A method that cannot go on ends the goroutine with runtime.Goexit. So the function sees only recorded results. It could mistake an error
// that means "later" for a failure, and recover from a panic.
type Execution struct {
	job *job
	ctx context.Context
	run *record

	// mu is held during a step, and for good once the function has ended. overlaps is set if lock has refused a step.
	mu       sync.Mutex
	overlaps atomic.Bool
	// reached counts the recorded steps that this execution has passed. final names the first that is done and has no undo.
	reached int
	final   string
	undos   []undo
	// hasExited is true once the function may take no further step. isHalted is true if no undos follow either.
	hasExited, isHalted bool
	// A halted run is woken at wakeAt, or at once if isYielding is true. If isRestarting is true, this job executes it again. err is the
	// error of a write.
	wakeAt                   time.Time
	isYielding, isRestarting bool
	err                      error
}

type undo struct {
	name   string
	action Action
}

// toEnd continues the run until it waits, is parked or has ended.
func (e *Execution) toEnd() {
	e.setStatus(e.run.activeStatus(Running))
	problem, result := e.callBody()
	e.mu.Lock()
	runUntilExit(func() {
		switch {
		case e.overlaps.Load():
			e.park("a step begins during another, or is deferred: call the steps one after another, from the flow's own goroutine")
		case problem != "" && !e.hasExited:
			e.park("%s", problem)
		case !e.isHalted:
			e.finish(result)
		}
	})
}

// callBody calls the flow's function. problem is empty if the function has returned.
func (e *Execution) callBody() (problem string, result error) {
	runUntilExit(func() {
		defer func() {
			if value := recover(); value != nil {
				problem = fmt.Sprintf("panic: %v\n%s", value, debug.Stack())
			}
		}()
		problem = "its function has called runtime.Goexit"
		result = e.job.flow.Body(e)
		problem = ""
	})
	return problem, result
}

// runUntilExit runs fn on a goroutine of its own, which fn may end with runtime.Goexit, and waits for it.
func runUntilExit(fn func()) {
	var running sync.WaitGroup
	running.Go(fn)
	running.Wait()
}

// finish ends a run whose function has ended with result, and runs the undos if it has failed.
func (e *Execution) finish(result error) {
	r := e.run
	switch {
	case e.reached < len(r.Steps) && r.Steps[e.reached].Kind != kindUndo:
		e.parkAsChanged("ends")
	case result == nil && r.Reason == "":
		e.halt(Done)
	case e.final != "":
		if last := r.Steps[e.reached-1]; last.Status == Failed { // so that a resume tries it again
			last.Status = Waiting
			last.Refusal = nil
			last.Began = e.now()
			last.Due = time.Time{}
		}
		e.park("it has failed after the step %q, which cannot be undone: %v", e.final, result)
	case result != nil:
		r.fail(result)
	}
	e.undoAll()
}

// undoAll runs the undos of a failed run, last first.
func (e *Execution) undoAll() {
	r := e.run
	e.setStatus(Undoing)
	if r.IsRestored {
		r.IsRestored = false
		e.park("%s, and it has failed since: resume it to run its undos, or drop it if its work was finished", restoredPrefix)
	}
	for _, s := range r.Steps[:e.reached] {
		if s.Status.isOpen() {
			s.Status = Abandoned
			s.Due = time.Time{}
		}
	}
	for _, u := range slices.Backward(e.undos) {
		e.complete(e.next(kindUndo, u.name), u.action)
	}
	if e.reached < len(r.Steps) {
		e.parkAsChanged("ends")
	}
	e.halt(Undone)
}

// Input decodes the run's input into the value that to points to.
func (e *Execution) Input(to any) { e.decode("its input", e.run.Input, to) }

// decode reads a value that another release may have recorded. No release declares these types, so each optional field counts as one that
// may have been renamed.
func (e *Execution) decode(subject string, data []byte, to any) {
	fields := shape.JSON.FieldsOf(reflect.TypeOf(to).Elem())
	if err := payload.Read(data, to, shape.Origin{Removed: fields.Optional()}); err != nil {
		e.park("%s no longer fits, so its type needs a ConvertFrom method: %v", subject, err)
	}
}

// Undo adds an undo that belongs to no step.
func (e *Execution) Undo(name string, action Action) {
	defer e.lock()()
	e.checkUndo(name)
	if action == nil {
		e.park("Undo needs a function for %q", name)
	}
	e.undos = append(e.undos, undo{name, action})
}

func (e *Execution) checkUndo(name string) {
	if e.final != "" {
		e.park("%q has an undo, but the earlier step %q cannot be undone: give that step an undo, such as steps.NothingToUndo", name, e.final)
	} else if slices.ContainsFunc(e.undos, func(u undo) bool { return u.name == name }) {
		e.parkAsDuplicate(name)
	}
}

// Do returns the recorded outcome of a step. undoAction may be nil.
//
// If Do has to run the step, it ends the execution afterwards, and the next one finds the record. So a function that depends on anything but
// its records, such as a variable that a step has set, fails in its first test and not only after a crash.
func Do[T any](e *Execution, name string, step func(context.Context, contract.Once) (T, error), undoAction Action) (result T, err error) {
	defer e.lock()()
	e.exitBeforeNewStep()
	if err := CheckType[T]("the result of " + name); err != nil {
		e.park("%v", err)
	}
	if undoAction != nil {
		e.checkUndo(name)
	}
	s := e.next(kindDo, name)
	if undoAction != nil {
		e.undos = append(e.undos, undo{name, undoAction})
	} else if s.Attempts > 0 && !s.IsFinal {
		e.park("%q began with an undo, which the code no longer has: deploy code with that undo", s)
	}
	_, hasNoResult := any(result).(struct{})
	wasOpen := s.Status.isOpen()
	s.IsFinal = undoAction == nil
	e.complete(s, func(ctx context.Context, once contract.Once) error {
		value, err := step(ctx, once)
		if err != nil || hasNoResult {
			return err
		}
		s.Result, err = encode(value)
		if err != nil {
			return events.Permanent(err)
		}
		return nil
	})
	if wasOpen {
		e.isRestarting = true
		e.halt(e.run.status)
	}
	isBeyondUndo := s.IsFinal && s.Status == Done
	if isBeyondUndo && e.final == "" {
		e.final = name
	}
	if !hasNoResult || s.Refusal != nil {
		err = e.result(s, &result)
	}
	return result, err
}

// complete attempts a step or an undo, and returns if that is done or has failed.
func (e *Execution) complete(s *stepRecord, action Action) {
	mayAbandon := s.Kind == kindDo && !s.IsFinal
	for s.Status != Done && s.Status != Failed {
		hasRetries := s.Failures <= len(e.job.flow.Retry)
		if mayAbandon && !hasRetries {
			e.run.fail(status.New(status.Internal, "step_failed", "the step %q has failed for the last time: %s", s.Name, s.Error))
		}
		if s.Kind == kindDo {
			e.exitIfFailed(mayAbandon)
		}
		switch {
		case !hasRetries:
			e.park("%q has failed for the last time: %s", s, s.Error)
		case e.now().Before(s.Due):
			e.waitUntil(s.Due, mayAbandon)
		case s.Attempts > 0:
			e.yieldIfDue()
		}
		timeout := e.job.flow.Timeout
		if mayAbandon && e.hasDeadline() {
			timeout = min(timeout, e.run.Deadline.Sub(e.now()))
		}
		e.err = e.job.attempt(e.ctx, e.run, s, timeout, action)
		if e.err != nil {
			e.halt(e.run.status)
		}
	}
}

// Sleep returns once d has passed since the run first reached it.
func (e *Execution) Sleep(d time.Duration) {
	defer e.lock()()
	e.exitBeforeNewStep()
	if s := e.next(kindSleep, ""); s.Status != Done {
		e.waitFor(s, max(d, 1))
		s.Status = Done
	}
}

// Await decodes the run's next event of a topic into the value that to points to. A timeout of 0 means none.
func (e *Execution) Await(topic string, timeout time.Duration, to any) error {
	defer e.lock()()
	e.exitBeforeNewStep()
	e.requireSignal(topic)
	s := e.next(kindAwait, topic)
	queue := e.run.Events[topic]
	switch {
	case s.Status == Done, s.Status == Failed:
	case len(queue) > 0:
		e.exitIfFailed(false)
		s.Status = Done
		s.Result = queue[0]
		e.run.Events[topic] = queue[1:]
	default:
		for other := range e.run.Events { // the event may have come under the topic's former name
			e.requireSignal(other)
		}
		e.waitFor(s, timeout)
		e.waitForCatchUp(s)
		s.Status = Failed
		s.Refusal = ErrTimeout
		s.Error = ErrTimeout.Error()
	}
	return e.result(s, to)
}

// waitForCatchUp keeps an await that began before the module's start from timing out within catchUpTime.
func (e *Execution) waitForCatchUp(s *stepRecord) {
	started := e.job.store.started
	caughtUp := started.Add(catchUpTime)
	if s.Began.Before(started) && e.now().Before(caughtUp) {
		e.waitUntil(caughtUp, true)
	}
}

func (e *Execution) requireSignal(topic string) {
	if !slices.Contains(e.job.flow.Signals, topic) {
		e.park("it needs the events of %s: pass a modules.Signal for that topic to modules.Flow", topic)
	}
}

// waitFor returns once the time of a sleep or an await is over. A d of 0 is never over.
func (e *Execution) waitFor(s *stepRecord, d time.Duration) {
	e.exitIfFailed(true)
	if s.Due.IsZero() && d != 0 {
		s.Due = s.Began.Add(d)
	}
	if s.Due.IsZero() || e.now().Before(s.Due) {
		e.waitUntil(s.Due, true)
	}
}

// next returns the next recorded step, which must have this kind and name. If there is none, it adds one.
func (e *Execution) next(kind, name string) *stepRecord {
	r := e.run
	step := Step{Kind: kind, Name: oneLine(name), Status: Waiting, Began: e.now()}
	isSame := func(s *stepRecord) bool { return s.Kind == kind && s.Name == step.Name }
	isRecorded := e.reached < len(r.Steps)
	switch {
	case isRecorded && !isSame(r.Steps[e.reached]):
		e.parkAsChanged(fmt.Sprintf("has %q", step))
	case isRecorded:
	case kind != kindUndo && e.reached == maxSteps:
		e.park("it has more than %d steps: let a step start a new run for the rest", maxSteps)
	case kind == kindDo && slices.ContainsFunc(r.Steps, isSame):
		e.parkAsDuplicate(name)
	default:
		e.yieldIfDue()
		r.Steps = append(r.Steps, &stepRecord{Step: step})
	}
	e.reached++
	return r.Steps[e.reached-1]
}

func (e *Execution) result(s *stepRecord, to any) error {
	if s.Refusal != nil {
		return status.WithoutCause(s.Refusal) // a copy
	}
	if s.Result == nil {
		e.park("%q has recorded no result, but the code now needs one: add a step for that", s)
	}
	e.decode(`the result of "`+s.String()+`"`, s.Result, to)
	return nil
}

// lock begins a step. It has the run parked if another step is under way, or if the function is exiting: a deferred step could not run
// after a cancellation or the deadline.
func (e *Execution) lock() (unlock func()) {
	if !e.mu.TryLock() {
		e.overlaps.Store(true)
		runtime.Goexit()
	}
	if e.hasExited || e.overlaps.Load() {
		e.overlaps.Store(true)
		e.mu.Unlock()
		runtime.Goexit()
	}
	return e.mu.Unlock
}

func (e *Execution) now() time.Time { return e.job.store.p.Now() }

func (e *Execution) setStatus(s Status) { e.run.setStatus(s, e.now(), e.job.flow.Keep) }

func (e *Execution) hasDeadline() bool { return !e.run.Deadline.IsZero() && e.final == "" }

func (e *Execution) isPastDeadline() bool { return e.hasDeadline() && !e.now().Before(e.run.Deadline) }

// exitBeforeNewStep is exitIfFailed, once the function has passed all its recorded steps and so has added their undos.
func (e *Execution) exitBeforeNewStep() {
	if e.reached == len(e.run.Steps) || e.run.Steps[e.reached].Kind == kindUndo {
		e.exitIfFailed(true)
	}
}

// exitIfFailed ends the function of a run that is to be undone.
func (e *Execution) exitIfFailed(obeysDeadline bool) {
	if obeysDeadline && e.isPastDeadline() {
		e.run.fail(status.New(status.DeadlineExceeded, "", "the run has passed its deadline"))
	}
	e.hasExited = e.run.Reason != ""
	if e.hasExited {
		runtime.Goexit()
	}
}

// waitUntil halts the run until the given time, or until an event if that is zero.
func (e *Execution) waitUntil(at time.Time, obeysDeadline bool) {
	e.wakeAt = at
	isDeadlineFirst := at.IsZero() || e.run.Deadline.Before(at)
	if obeysDeadline && e.hasDeadline() && isDeadlineFirst {
		e.wakeAt = e.run.Deadline
	}
	e.halt(e.run.activeStatus(Waiting))
}

// yieldIfDue leaves the next attempt to a new job, if this one could not give it the whole time limit.
func (e *Execution) yieldIfDue() {
	e.isYielding = e.ctx.Err() != nil || e.job.hasUsedItsTime()
	if e.isYielding {
		e.halt(e.run.status)
	}
}

// needsWake reports whether saving the halted run must also publish its next event, or set or remove its timer. The event of an interrupted
// job is delivered again, so that job needs no new one.
func (e *Execution) needsWake(isInterrupted bool) bool {
	if !e.wakeAt.IsZero() || !e.run.status.isActive() {
		return true
	}
	return e.isYielding && !isInterrupted
}

func (e *Execution) parkAsChanged(instead string) {
	e.park("it has recorded %q where the code now %s: deploy code with the recorded steps, in a fixed order", e.run.Steps[e.reached], instead)
}

func (e *Execution) parkAsDuplicate(name string) {
	e.park("two steps have the name %q: in a loop, add the item or its number to the name", name)
}

func (e *Execution) park(format string, args ...any) {
	e.run.park(e.now(), fmt.Sprintf(format, args...))
	e.halt(Parked)
}

// halt ends the execution, and leaves the run with the given status.
func (e *Execution) halt(s Status) {
	e.setStatus(s)
	e.hasExited = true
	e.isHalted = true
	runtime.Goexit()
}
