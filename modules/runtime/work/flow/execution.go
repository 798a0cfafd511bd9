package flow

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"time"

	"holon/transport/contract"
)

// Execution is one call of a flow's function, followed by the undos if the run has failed.
//
// A method that cannot go on ends the goroutine with runtime.Goexit. So the function sees only recorded results. It could mistake an error
// that means "later" for a failure, and recover from a panic.
type Execution struct {
	cursor
	undos     []undo
	undoNames map[string]bool
	// displaced has the spare steps that have stood for a step with other arguments.
	displaced []displacedStep
}

// undo has no action if its step has nothing to undo.
type undo struct {
	name    string
	action  Action
	source  any
	timeout time.Duration
	// position is how many steps the function had reached when it added the undo.
	position int
}

// StepOptions describe a step.
type StepOptions struct {
	// Source and UndoSource are the functions as the author has passed them.
	Source, UndoSource any
	// Args points to the step's arguments.
	Args any
	// Undo may be nil. IsFinal is true if the step cannot be undone.
	Undo                  Action
	IsFinal, ReturnsError bool
	// Retry and Timeout replace those of the flow, unless they are zero.
	Retry   []time.Duration
	Timeout time.Duration
	// Mistake says what is wrong with the options.
	Mistake string
}

// task returns the rules for the step's attempts.
func (o StepOptions) task(f *Definition) task {
	hasNothingToUndo := o.Undo == nil && !o.IsFinal
	t := task{source: o.Source, retry: o.Retry, timeout: cmp.Or(o.Timeout, f.Timeout), returnsError: o.ReturnsError || hasNothingToUndo}
	if t.retry == nil {
		t.retry = f.Retry
	}
	return t
}

// toEnd continues the run until it waits, is parked or has ended.
func (e *Execution) toEnd() {
	e.setStatus(e.run.activeStatus(Running))
	end := e.function.call(func() (any, error) { return e.job.flow.Body(e) }, e.idleLimit())
	e.isFunctionOver = true
	runUntilExit(func() {
		defer func() {
			if value := recover(); value != nil { // in a method of a result or of an error
				e.park("panic: %v", value)
			}
		}()
		switch {
		case end.problem != "" && !e.run.MaySkipUndos:
			e.park("%s", end.problem)
		case e.halted == nil:
			e.finish(end)
		}
	})
}

// idleLimit is how long the author's code may block outside a step.
func (e *Execution) idleLimit() time.Duration { return 2 * e.job.store.gracePeriod() }

// finish ends a run whose function has ended, and runs the undos if it has failed.
func (e *Execution) finish(end ending) {
	r := e.run
	if s := e.peek(); s != nil && s.Kind != kindUndo {
		e.haltAsChanged("ends", otherStepsRemedy)
	}
	if r.Reason != "" {
		e.undoAll()
	}
	result := e.confirmEnd(end)
	if end.err == nil {
		r.Result = result
		e.halt(Done, halt{})
	}
	if final := e.finalName(); final != "" {
		if last := r.lastStep(); last != nil && last.Status == Failed { // so that a resume tries it again
			last.Status = Waiting
			last.Refusal = nil
			last.Failure = nil
			last.beginAgain(e.now())
		}
		e.park("it has failed after the step %q, which cannot be undone: %v", final, end.err)
	}
	refusal, reason := reasonToUndo(end.err)
	r.Refusal = refusal
	r.fail(reason)
	e.undoAll()
}

// confirmEnd returns the function's encoded result, once the replays of a test have returned the same.
func (e *Execution) confirmEnd(end ending) (result json.RawMessage) {
	if end.err == nil && end.result != nil {
		result = e.encode("its result", end.result)
	}
	if !e.job.replays.noteEnd(returned{end.err != nil, result}) {
		e.park("its function returns something else when it is called again: %s", determinismHint)
	}
	e.replayIfDue()
	return result
}

// undoAll runs the undos of a failed run, last first. It does not return.
func (e *Execution) undoAll() {
	r := e.run
	e.isUndoing = true
	e.setStatus(Undoing)
	if r.IsRestored {
		r.IsRestored = false
		e.park("%s, and it has failed since: resume it to run its undos, or drop it if its work was finished", restoredPrefix)
	}
	if skipped := r.Spare.firstToUndo(); skipped != nil && !r.AreSkippedSettled {
		e.park("%s %q: undo the skipped steps by hand, and cancel the run with --force", skippedPrefix, skipped.Name)
	}
	for _, s := range r.Steps[:e.reached] {
		if s.Status.isOpen() {
			s.Status = Abandoned
			s.Due = time.Time{}
		}
	}
	for _, u := range slices.Backward(e.undos) {
		e.runUndo(u)
	}
	if e.peek() != nil {
		e.haltAsChanged("ends", otherStepsRemedy)
	}
	e.halt(Undone, halt{})
}

func (e *Execution) runUndo(u undo) {
	want := wantedStep{Step: Step{Kind: kindUndo, Name: oneLine(u.name)}}
	if u.action == nil {
		if s := e.peek(); s != nil && want.matches(s) { // an earlier release of holon has recorded undos that did nothing
			e.next(want).Status = Done
		}
		return
	}
	run := func(ctx context.Context, once contract.Once) (json.RawMessage, error) {
		return nil, u.action(ctx, once)
	}
	e.complete(e.next(want), task{run: run, source: u.source, retry: e.job.flow.Retry, timeout: cmp.Or(u.timeout, e.job.flow.Timeout)})
}

// Input decodes the run's input into the value that to points to. The function calls it first.
func (e *Execution) Input(to any) {
	e.function.enter()
	defer e.function.leave()
	r := e.run
	if mismatch := versionMismatch(r, e.job.flow); mismatch != "" {
		e.hold(mismatch)
	}
	// The order of releases does not count here: a build that takes a change back is a later release, and would misread the run too.
	hasRaisedVersion := r.StartedBy.Version < e.job.flow.Version
	mayIgnoreFields := hasRaisedVersion || r.StartedBy.Release == 0 || r.WasTakenOver
	e.decode(r.Input, to, mayIgnoreFields, func() string { return "its input" })
}

// versionMismatch says why the version of a flow must leave a run alone, or is empty.
func versionMismatch(r *record, f *Definition) string {
	if r.NeedsVersion <= f.Version {
		return ""
	}
	return fmt.Sprintf("it needs version %d of its flow, and this release has version %d", r.NeedsVersion, f.Version)
}

func (e *Execution) decode(data []byte, to any, mayIgnoreFields bool, subject func() string) {
	ignored, err := decode(data, to)
	if err != nil {
		e.haltAsUnfit(fmt.Sprintf("%s no longer fits (%v)", subject(), err), "give its type a ConvertFrom method")
	}
	if ignored != nil && !mayIgnoreFields {
		e.hold(fmt.Sprintf("%s has values that this code lacks (%v), which only a higher Version of the flow may ignore", subject(), ignored))
	}
}

func (e *Execution) encode(subject string, value any) json.RawMessage {
	data, err := encode(value)
	if err != nil {
		e.park("%s cannot be recorded: %v", subject, err)
	}
	return data
}

// Now returns the time at which the run first came to this point. Inside a step, it returns the node's clock.
func (e *Execution) Now() time.Time {
	if !e.function.tryEnter() {
		return e.now()
	}
	defer e.function.leave()
	return e.point().time
}

// Version returns the version of the flow that first came to this point. From then on, an earlier version leaves the run alone.
func (e *Execution) Version() int {
	if e.function.isInStep() {
		e.function.report("a step calls Version: call it before the step, and pass the result in")
	}
	e.function.enter()
	defer e.function.leave()
	version := e.point().version
	e.run.NeedsVersion = max(e.run.NeedsVersion, version)
	return version
}

// Undo adds an undo that belongs to no step.
func (e *Execution) Undo(name string, action Action) {
	e.function.enter()
	defer e.function.leave()
	if action == nil {
		e.park("Undo needs a function for %q", name)
	}
	e.checkUndo(name, true)
	e.undos = append(e.undos, undo{name: name, action: action, source: action, position: e.reached})
}

func (e *Execution) checkUndo(name string, hasEffect bool) {
	switch {
	case e.final != "" && hasEffect:
		e.park("%q has an undo, which could never run, because the earlier step %q cannot be undone: remove the undo", name, e.final)
	case e.undoNames[name]:
		e.parkAsDuplicate(name)
	}
	e.undoNames[name] = true
}

// Call returns the recorded outcome of a step, and first runs the step if it has none.
func Call[T any](e *Execution, name string, step func(context.Context, contract.Once) (T, error), o StepOptions) (result T, err error) {
	e.function.enter()
	defer e.function.leave()
	_, hasNoResult := any(result).(struct{})
	run := func(ctx context.Context, once contract.Once) (json.RawMessage, error) {
		value, err := step(ctx, once)
		if err != nil || hasNoResult {
			return nil, err
		}
		data, err := encode(value)
		if err != nil {
			return nil, bugError{err}
		}
		return data, nil
	}
	s := e.reachStep(name, reflect.TypeFor[T](), o)
	if !s.hasOutcome() {
		t := o.task(e.job.flow)
		t.run = run
		e.complete(s, t)
	}
	if s.isIrreversible() {
		e.final = cmp.Or(e.final, name)
	}
	if s.Status == Failed {
		return result, errorOf(s, e.reportMistake)
	}
	if !hasNoResult {
		e.decodeResult(s, &result)
	}
	return result, nil
}

// reachStep checks a step, adds its undo, and returns its record.
func (e *Execution) reachStep(name string, resultType reflect.Type, o StepOptions) *stepRecord {
	want := wantedStep{Step: Step{Kind: kindDo, Name: oneLine(name)}, isFinal: o.IsFinal}
	e.exitBeforeNewStep(want)
	if o.Mistake != "" {
		e.park("the step %q %s", name, o.Mistake)
	}
	e.checkType(resultType, "result", name)
	argsType := reflect.TypeOf(o.Args).Elem()
	e.checkType(argsType, "arguments", name)
	want.args = arguments{Value: e.encode("an argument of "+name, o.Args), Fields: valueTypeOf(argsType).digest}
	if !o.IsFinal {
		e.checkUndo(name, o.Undo != nil)
	}
	s := e.next(want)
	e.refuseRepeatedItem(s, want, o.Source)
	if s.WasSpare {
		e.restoreArguments(s, o)
	}
	if !o.IsFinal {
		e.undos = append(e.undos, undo{name, o.Undo, o.UndoSource, o.Timeout, e.reached})
	} else if s.Attempts > 0 && !s.IsFinal {
		e.haltAsUnfit(fmt.Sprintf("%q began with an undo, which the code no longer has", s), "deploy code with that undo")
	}
	s.IsFinal = o.IsFinal
	return s
}

// restoreArguments gives a step's further attempts and its undo the arguments with which the step has begun.
func (e *Execution) restoreArguments(s *stepRecord, o StepOptions) {
	areNeeded := o.Undo != nil || !s.hasOutcome()
	if areNeeded && s.Args.Value != nil {
		reflect.ValueOf(o.Args).Elem().SetZero()
		e.decode(s.Args.Value, o.Args, true, func() string { return fmt.Sprintf("an argument of %q", s) })
	}
}

func (e *Execution) checkType(t reflect.Type, part, name string) {
	if err := CheckType(t, part, name); err != nil {
		e.park("%v", err)
	}
}

func (e *Execution) decodeResult(s *stepRecord, to any) {
	if s.Result == nil {
		e.haltAsUnfit(fmt.Sprintf("%q has recorded no result, but the code now needs one", s), "add a step for that")
	}
	isEvent := s.Kind == kindAwait // any subscriber may ignore the new fields of an event
	mayIgnoreFields := isEvent || s.WasSpare || s.By.isBefore(e.job.code)
	e.decode(s.Result, to, mayIgnoreFields, func() string { return fmt.Sprintf("the result of %q", s) })
}

// complete attempts a step or an undo, and returns if that is done or has failed.
func (e *Execution) complete(s *stepRecord, t task) {
	mayAbandon := s.Kind == kindDo && !s.IsFinal
	if t.returnsError && !s.HasBug { // if this release has fewer retries, the function still needs a last error
		s.Failures = min(s.Failures, len(t.retry))
	}
	for !s.hasOutcome() {
		e.haltUnlessDue(s, s.Failures <= len(t.retry), mayAbandon)
		timeout := t.timeout
		if mayAbandon && e.hasDeadline() {
			timeout = min(timeout, e.run.Deadline.Sub(e.now()))
		}
		if err := e.job.attempt(e.ctx, e.run, s, t, timeout); err != nil {
			e.halt(e.run.status, halt{err: err})
		}
		e.job.attempting = e
	}
}

// haltUnlessDue returns only if an open step is to be attempted now. mayAbandon is true if the run may be undone during the step.
func (e *Execution) haltUnlessDue(s *stepRecord, hasRetries, mayAbandon bool) {
	isOutOfTime := mayAbandon && e.isPastDeadline()
	isOver := !hasRetries || isOutOfTime
	if s.HasBug && isOver && e.run.Reason == "" {
		e.park("%q has a bug: %s", s, s.Error)
	}
	if mayAbandon && !hasRetries {
		e.run.fail(errStepFailed(s.Name, s.Error))
	}
	if s.Kind == kindDo {
		e.exitIfFailed(mayAbandon)
	}
	switch {
	case !hasRetries:
		e.park("%q has failed for the last time: %s", s, s.Error)
	case s.awaitedService != "":
		e.waitForService(mayAbandon)
	case e.now().Before(s.Due):
		e.waitUntil(s.Due, mayAbandon)
	case s.Attempts > 0:
		e.yieldIfDue()
	}
}

// Sleep returns once d has passed since the run first reached it.
func (e *Execution) Sleep(d time.Duration) {
	e.function.enter()
	defer e.function.leave()
	d = max(d, 1)
	hasSameDuration := func(s *stepRecord) bool { return s.Status == Abandoned || s.Due.Sub(s.Began) == d }
	want := wantedStep{Step: Step{Kind: kindSleep}, accepts: hasSameDuration}
	e.exitBeforeNewStep(want)
	if s := e.next(want); s.Status != Done {
		e.waitFor(s, d)
		s.Status = Done
		e.traceWaitEnd(s, "is over")
	}
}

// Await passes the run's first event that one of the choices wants to that choice, and returns its topic. A timeout of 0 means none.
func (e *Execution) Await(timeout time.Duration, choices ...Choice) (topic string, err error) {
	e.function.enter()
	defer e.function.leave()
	return await{e, choices, timeout}.take()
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
