package flow

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"holon/transport/runtime/delivery/jobs"
	"holon/transport/status"
)

const (
	determinismHint = "outside its steps, it must not use a map's order, a random value, time.Now, a database, or a variable that a step has set"
	forceHint       = "or resume or cancel the run with --force"
	holdHint        = "finish the deploy, " + forceHint

	otherStepsRemedy = "deploy code with the recorded steps, in a fixed order, " + forceHint
	// A forced resume matches steps by name. In a loop that names them by position, it would repeat some items and leave others out.
	otherArgumentsRemedy = "deploy code that passes the recorded arguments, or cancel the run with --force"
)

// cursor is the position of an [Execution] in its run. It compares each step with the record, and has the ways in which an execution stops.
type cursor struct {
	job *job
	ctx context.Context
	run *record

	function       supervisor
	isFunctionOver bool
	isUndoing      bool
	// reached counts the recorded steps that the execution has passed. final names the first of them that is irreversible.
	reached int
	final   string
	// halted is nil while the execution goes on, if only with undos.
	halted *halt
}

// halt says what follows an execution.
type halt struct {
	// The run is woken at wakeAt, or at once if isYielding is true. If isReplaying is true, this job executes it again.
	wakeAt                  time.Time
	isYielding, isReplaying bool
	// isHeld is true if the run waits for another release. mismatch says, without advice, why the code does not fit the run.
	isHeld   bool
	mismatch string
	// err is the error of a write.
	err error
}

// peek returns the next recorded step, or nil.
func (c *cursor) peek() *stepRecord {
	if c.reached == len(c.run.Steps) {
		return nil
	}
	return c.run.Steps[c.reached]
}

// point returns what the function sees here. Its clock begins at the run's start, so that no later event counts as an old one.
func (c *cursor) point() point {
	present := point{c.now(), c.job.code.Version}
	if c.reached == 0 {
		present.time = c.run.Started
	}
	return c.run.pointBefore(c.reached, present)
}

// next passes the next recorded step, which must be the wanted one, and returns it. If there is none, it adds one.
func (c *cursor) next(want wantedStep) *stepRecord {
	s := c.peek()
	if s == nil {
		s = c.add(want)
	}
	if !want.matches(s) {
		c.haltAsChanged(fmt.Sprintf("has %q", want.Step), otherStepsRemedy)
	}
	if path := s.Args.difference(want.args); path != "" && !s.WasSpare {
		c.haltAsChanged("passes another value for "+path, otherArgumentsRemedy)
	}
	if s.Args.Value == nil && !s.hasOutcome() { // an earlier release of holon has had steps without arguments
		s.Args = want.args
	}
	if s.IsTentative {
		c.replayIfDue()
		if want.isAction() {
			c.yieldIfDue()
		}
		s.IsTentative = false
	}
	c.reached++
	return s
}

func (c *cursor) add(want wantedStep) *stepRecord {
	switch {
	case want.Kind == kindUndo:
		c.yieldIfDue()
	case c.job.replays.end != nil:
		c.park("its function has returned, but goes on to %q when it is called again: %s", want.Step, determinismHint)
	case c.reached == maxSteps:
		c.park("it has more than %d steps: let a step start a new run for the rest, and read the time with Run.Now", maxSteps)
	case want.Kind == kindDo && slices.ContainsFunc(c.run.Steps, want.matches):
		c.parkAsDuplicate(want.Name)
	}
	s := c.run.addStep(want, c.job.code, c.now())
	if s.IsTentative {
		c.job.replays.planForStep(c.reached + 1)
	}
	return s
}

func (c *cursor) now() time.Time { return c.job.store.p.Now() }

func (c *cursor) setStatus(s Status) { c.run.setStatus(s, c.now(), c.job.flow.Keep) }

// finalName names a step for which the run can no longer be undone, or is empty.
func (c *cursor) finalName() string {
	if skipped := finalStepOf(nil, c.run.Spare.Steps); skipped != nil {
		return skipped.Name
	}
	return c.final
}

func (c *cursor) hasDeadline() bool { return !c.run.Deadline.IsZero() && c.finalName() == "" }

func (c *cursor) isPastDeadline() bool { return c.hasDeadline() && !c.now().Before(c.run.Deadline) }

// exitBeforeNewStep is exitIfFailed, once the function has passed all its recorded steps and so has added their undos.
func (c *cursor) exitBeforeNewStep(want wantedStep) {
	s := c.peek()
	if s == nil && c.run.Spare.indexOf(want) >= 0 {
		return
	}
	if s == nil || s.IsTentative || s.Kind == kindUndo {
		c.exitIfFailed(true)
	}
}

// exitIfFailed ends the function of a run that is to be undone.
func (c *cursor) exitIfFailed(obeysDeadline bool) {
	if obeysDeadline && c.isPastDeadline() {
		c.run.fail(status.New(status.DeadlineExceeded, "", "the run has passed its deadline"))
	}
	if c.run.Reason != "" {
		c.function.exit()
	}
}

// waitUntil halts the run until the given time, or until an event if that is zero.
func (c *cursor) waitUntil(at time.Time, obeysDeadline bool) {
	isDeadlineFirst := at.IsZero() || c.run.Deadline.Before(at)
	if obeysDeadline && c.hasDeadline() && isDeadlineFirst {
		at = c.run.Deadline
	}
	c.halt(c.run.activeStatus(Waiting), halt{wakeAt: at})
}

// waitForService halts a run in an outage. The relay tries only a few such runs at a time, so a timer gives a run further attempts as its
// deadline comes closer.
func (c *cursor) waitForService(obeysDeadline bool) {
	var at time.Time
	if obeysDeadline && c.hasDeadline() {
		at = c.now().Add(max(c.run.Deadline.Sub(c.now())/2, time.Second))
	}
	c.waitUntil(at, obeysDeadline)
}

// reportMistake has the run parked. Any goroutine may call it. A running step or undo loses its context, and does not count as done.
func (c *cursor) reportMistake(problem string) {
	if abort := c.job.abort.Load(); abort != nil {
		(*abort)(bugError{errors.New(problem)})
		return
	}
	c.function.report(problem)
}

// yieldIfDue leaves the next attempt to a new job, if the module stops or this job has repeated a step. So a stop interrupts no short
// step, crashes in different steps do not add up and park the run, and the relay learns that an outage is over.
func (c *cursor) yieldIfDue() {
	if c.ctx.Err() != nil || jobs.HasStopBegun(c.ctx) || c.job.hasRepeatedStep {
		c.halt(c.run.status, halt{isYielding: true})
	}
}

func (c *cursor) replayIfDue() {
	if c.job.replays.takeReplay() {
		c.halt(c.run.status, halt{isReplaying: true})
	}
}

// haltAsChanged halts a run whose function does not take the next recorded step.
func (c *cursor) haltAsChanged(instead, remedy string) {
	problem := fmt.Sprintf("it has recorded %q where the code now %s", c.peek(), instead)
	if c.job.isReplaying {
		c.park("%s, although the function is the same: %s", problem, determinismHint)
	}
	c.holdOrPark(problem, remedy+"; if the function is the same, then "+determinismHint)
}

// haltAsUnfit halts a run that an operator may force through the code.
func (c *cursor) haltAsUnfit(mismatch, remedy string) { c.holdOrPark(mismatch, remedy+", "+forceHint) }

// holdOrPark leaves a run to the later release that has worked on it. If there is none, it parks the run.
func (c *cursor) holdOrPark(mismatch, remedy string) {
	if c.job.code.isBefore(c.run.Latest) {
		c.hold("a later release has worked on it, and " + mismatch)
	}
	c.parkWith(mismatch+": "+remedy, halt{mismatch: mismatch})
}

// hold halts the run until a job of another release gets it.
func (c *cursor) hold(mismatch string) {
	c.setStatus(c.run.activeStatus(Waiting))
	c.run.problem = oneLine(mismatch + ": " + holdHint)
	c.halt(c.run.status, halt{isHeld: true, mismatch: mismatch})
}

func (c *cursor) parkAsDuplicate(name string) {
	c.park("two steps have the name %q: in a loop, add the item or its number to the name", name)
}

func (c *cursor) park(format string, args ...any) {
	problem := fmt.Sprintf(format, args...)
	if c.run.Reason != "" && !c.isUndoing {
		problem = "its undos cannot begin until you mend the code, or cancel the run with --force: " + problem
	}
	c.parkWith(problem, halt{})
}

// parkWith halts the run for an operator. If an operator has forced its undoing, a function that cannot go on only ends.
func (c *cursor) parkWith(problem string, next halt) {
	if c.run.MaySkipUndos && !c.isFunctionOver {
		c.function.exit()
	}
	c.run.park(c.now(), problem)
	c.halt(Parked, next)
}

// halt ends the execution, and leaves the run with the given status.
func (c *cursor) halt(s Status, next halt) {
	if c.halted == nil || c.halted.err == nil { // after a failed write, the record must not be saved
		c.halted = &next
	}
	c.setStatus(s)
	c.function.exit()
}
