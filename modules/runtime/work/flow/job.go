package flow

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

// errDry ends an execution of a [Check] at its first write.
var errDry = errors.New("a check changes nothing")

// job has the effects of one event's executions: it attempts steps, and saves the run.
type job struct {
	store *Store
	flow  *Definition
	// code is the stamp of the running code.
	code  stamp
	isDry bool
	// renamedModules is described at Store.SetRenamedModules.
	renamedModules map[string]string
	// ended is closed when the job has returned.
	ended chan struct{}

	// hasRepeatedStep is true once the job has made another attempt of a step than its first.
	hasRepeatedStep bool
	// unsaved is the step of the last attempt, until its result is saved. unsavedSeed identifies its run.
	unsaved     *stepRecord
	unsavedSeed string
	// attempting is the execution that has made the last attempt.
	attempting *Execution
	// abort ends the context of the running attempt. It is nil between attempts.
	abort atomic.Pointer[context.CancelCauseFunc]

	// isReplaying is true if an earlier execution has agreed with the same record.
	replays     testReplays
	isReplaying bool
}

// Execute is the job of a flow. It continues a run until that waits or ends.
func Execute(ctx context.Context, s *Store, flow, key string) error {
	ctx = jobs.LiftTimeLimit(ctx) // each step has its own
	traceJob(ctx, flow)
	f := s.flows[flow]
	j := &job{store: s, flow: f, code: s.stampOf(f), ended: make(chan struct{})}
	j.renamedModules = s.renamedModules
	defer close(j.ended)
	key = s.keyOfWake(ctx, key)
	for {
		err := j.readAndExecute(ctx, key)
		if errors.Is(err, errChanged) {
			continue
		}
		mayLoseResult := j.unsaved != nil && status.CodeOf(err) == status.Unavailable // so a brief outage of the database repeats no step
		if !mayLoseResult || wake.Sleep(ctx, time.Second) != nil {
			return err
		}
	}
}

// readAndExecute reads a run, and continues it if it is active. After errChanged, the caller must try again.
func (j *job) readAndExecute(ctx context.Context, key string) error {
	s := j.store
	reading, cancel := context.WithTimeout(ctx, s.p.Delivery.Timeout)
	defer cancel()
	r, restoredAt, err := s.table.get(reading, s.storedName(j.flow.Name), key)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return nil
	case err != nil:
		return err
	case !r.status.isActive():
		return nil
	case restoredAt < 0:
		return cmp.Or(parkIfRestored(reading, s), errChanged)
	case r.CausedAt != 0 && r.CausedAt < restoredAt: // the lost data may have had a run for the same event
		return j.park(ctx, r, restoredProblem)
	}
	err = s.table.pages.load(reading, r)
	if errors.Is(err, errPagesDiffer) {
		return j.park(ctx, r, err.Error())
	}
	if err != nil {
		return err
	}
	return j.execute(r.withValues(ctx), r)
}

func (j *job) park(ctx context.Context, r *record, problem string) error {
	r.park(j.store.p.Now(), problem)
	return j.saveHalted(ctx, r, halt{})
}

// execute continues a run, and saves it. It fails with errChanged if r is outdated.
func (j *job) execute(ctx context.Context, r *record) error {
	savedProblem := r.problem
	j.prepare(r)
	h := j.executeUntilHalt(ctx, r)
	if h.err != nil {
		return h.err
	}
	isStillHeld := h.isHeld && r.problem == savedProblem && j.unsaved == nil
	if !isStillHeld {
		if err := j.saveDespiteSignals(ctx, r, func() error { return j.saveHalted(ctx, r, h) }); err != nil {
			return err
		}
	}
	last := r.lastStep()
	isInOutage := last != nil && last.Status == Waiting && last.awaitedService != ""
	switch {
	case h.isHeld:
		return model.WaitForUpgrade(r.problem)
	case isInOutage && r.status.isActive():
		return model.WaitForService(last.awaitedService, last.Error)
	default:
		return nil
	}
}

// prepare adapts a record that was just read to this job and its code.
func (j *job) prepare(r *record) {
	j.replays = testReplays{isStrict: j.store.p.Test.IsStrict}
	j.isReplaying = false
	r.problem = ""
	j.renameTopics(r)
	if j.unsaved != nil && isAtAttempt(r, j.unsavedSeed, j.unsaved) && r.lastStep().Status == Running {
		*r.lastStep() = *j.unsaved
	}
	if r.IsForced || r.MaySkipUndos { // a function that differs from call to call must get through its undos too
		r.takeOver(j.code)
	}
	mayBeMended := r.hasTentativeStep() && r.lastStep().By.isBefore(j.code)
	if mayBeMended || r.Reason != "" {
		r.dropTentativeStep()
	}
}

func (j *job) renameTopics(r *record) { topicRenamer{j.renamedModules, j.flow.Signals}.rename(r) }

// isAtAttempt reports whether a run's last attempt is still the one that has left s, in the run with the given seed.
func isAtAttempt(r *record, seed string, s *stepRecord) bool {
	last := r.lastStep()
	if last == nil || r.Seed != seed {
		return false
	}
	return last.String() == s.String() && last.Attempts == s.Attempts
}

// executeUntilHalt executes a run, in a test as often as its replays need, and returns what follows.
func (j *job) executeUntilHalt(ctx context.Context, r *record) halt {
	if j.wasCanceledDuringStep(r) {
		return j.undoWithoutReplay(ctx, r)
	}
	for {
		e := j.newExecution(ctx, r)
		e.toEnd()
		if !e.halted.isReplaying {
			return *e.halted
		}
		j.isReplaying = true
	}
}

func (j *job) newExecution(ctx context.Context, r *record) *Execution {
	return &Execution{cursor: cursor{job: j, ctx: ctx, run: r}, undoNames: make(map[string]bool)}
}

// saveHalted saves a run with its next event or its timer. The event of an interrupted job is delivered again, or parked, so that job needs
// no new one, and fails.
func (j *job) saveHalted(ctx context.Context, r *record, h halt) error {
	interruption := context.Cause(ctx)
	needsEvent := h.isYielding && interruption == nil
	changesTimer := !h.wakeAt.IsZero() || !r.status.isActive()
	if err := j.save(ctx, r, needsEvent || changesTimer, h.wakeAt); err != nil {
		return err
	}
	j.traceHalt(ctx, r, h)
	j.store.reporter.report(ctx, j.flow.Name, r)
	return interruption
}

// save writes a run, and calls Store.wake in that transaction if wakes is true. It does so even if ctx has ended, so that a finished step
// does not run again. After an error, r must be read again.
func (j *job) save(ctx context.Context, r *record, wakes bool, wakeAt time.Time) error {
	if j.isDry {
		return errDry
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), j.store.p.Delivery.Timeout)
	defer cancel()
	if j.unsaved != nil && j.unsaved.Failure != nil {
		j.unsaved.Failure.seal()
	}
	page, err := nextPage(r) // outside the transaction, whose function may run twice
	if err != nil {
		return err
	}
	err = j.store.table.transact(ctx, func(ctx context.Context) error {
		if wakes {
			if err := j.store.wake(ctx, j.flow.Name, r, wakeAt); err != nil {
				return err
			}
		}
		return j.store.table.update(ctx, r, page)
	})
	if err == nil {
		r.version++
		j.store.table.origin.recovery.noteSave(r, j.store.p.Now(), j.flow.Keep)
		r.events.removed = nil
		j.unsaved = nil
	}
	return err
}

// attempt records that a step begins, calls its task with a context that ends after timeout, and notes the outcome in s.
func (j *job) attempt(ctx context.Context, r *record, s *stepRecord, t task, timeout time.Duration) error {
	s.Status = Running
	s.Attempts++
	s.Due = time.Time{}
	s.HasBug = false
	s.By.Release = j.code.Release
	r.noteWriter(j.code)
	if err := j.saveDespiteSignals(ctx, r, func() error { return j.save(ctx, r, false, time.Time{}) }); err != nil {
		return err
	}
	a := attempt{task: t, step: *s, once: contract.Once{Key: r.Seed}.For(r.plainKey() + "\n" + s.String())}
	endTrace := traceAttempt(ctx, s)
	o := j.call(ctx, r, a, timeout)
	endTrace(o.err)
	j.hasRepeatedStep = j.hasRepeatedStep || s.Attempts > 1
	if crash := j.store.p.Test.Crash; crash != nil && crash(j.flow.Name, r.plainKey(), len(r.Steps), s.Step) {
		return errChanged
	}
	if o.err == nil || ctx.Err() == nil {
		*s = a.judge(o, j.store.p.Now())
		j.logFailure(ctx, r, s, o.err)
	}
	j.unsaved = new(*s)
	j.unsavedSeed = r.Seed
	return nil
}

// call makes an attempt. If that is aborted for a bug, the bug is its outcome.
func (j *job) call(ctx context.Context, r *record, a attempt, timeout time.Duration) outcome {
	abortable, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	j.abort.Store(&abort)
	defer j.abort.Store(nil)
	limited, cancel := context.WithTimeout(abortable, timeout)
	defer cancel()
	limit := a.timeout + max(a.timeout/2, j.store.gracePeriod())
	o := a.callOrGiveUp(limited, limit, j.store.p.DB.ClosedTenants().Track(ctx, r.key), func(late outcome) { j.finishLate(ctx, r, a, late) })
	if bug, ok := errors.AsType[bugError](context.Cause(abortable)); ok {
		return outcome{err: bug}
	}
	return o
}

func (j *job) logFailure(ctx context.Context, r *record, s *stepRecord, err error) {
	if err == nil || j.store.isClosed(r) {
		return
	}
	level := slog.LevelWarn
	if s.awaitedService != "" { // the relay warns once for all runs
		level = slog.LevelDebug
	}
	j.store.p.Log.Log(ctx, level, "a step of a flow has failed", r.logAttrs(j.flow.Name, "step", s.String(), "attempt", s.Attempts, "err", err)...)
}

// finishLate records the outcome of an attempt that the job has given up, if the run is still parked for that.
func (j *job) finishLate(ctx context.Context, earlier *record, a attempt, o outcome) {
	<-j.ended
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), j.store.p.Delivery.Timeout)
	defer cancel()
	now := j.store.p.Now()
	err := j.store.change(ctx, j.flow.Name, earlier.key, func(_ context.Context, r *record) (bool, error) {
		isParkedByJob := r.status == Parked && !r.isParkedByRestore()
		if !isParkedByJob || !isAtAttempt(r, earlier.Seed, &a.step) || !r.lastStep().HasBug {
			return false, nil
		}
		*r.lastStep() = a.judge(o, now)
		r.unpark(now)
		return true, nil
	})
	if err != nil && !j.store.isClosed(earlier) {
		j.store.p.Log.WarnContext(ctx, "cannot record a step that has returned late, so its run stays parked", earlier.logAttrs(j.flow.Name, "err", err)...)
	}
}
