package flow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	"holon/modules/internal/unfit"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/keyscope"
	"holon/transport/status"
)

// Action is the function of a step or of an undo.
type Action = func(context.Context, contract.Once) error

// maxOutage is how long a step waits for an unavailable service before it uses its retries. Its timer is in no backlog, so without this
// limit no alert would show a refund that never succeeds.
const maxOutage = 24 * time.Hour

// errDry ends an execution of [Store.Check] at its first write.
var errDry = errors.New("a check changes nothing")

// job has the effects of one event's executions: it attempts steps, and saves the run.
type job struct {
	store *Store
	flow  *Definition
	isDry bool
	// began is when the job has started. hasAttempted is true once it has called an Action.
	began        time.Time
	hasAttempted bool
	// unsaved is the step of the last attempt, until its result is saved.
	unsaved *stepRecord
}

// execute continues a run, and saves it. It fails with errChanged if r is outdated.
func (j *job) execute(ctx context.Context, r *record) error {
	j.restoreUnsaved(r)
	e := j.executeUntilHalt(ctx, r)
	if e.err != nil {
		return e.err
	}
	interruption := context.Cause(ctx) // the event is then delivered again, or parked
	err := j.save(ctx, r, e.needsWake(interruption != nil), e.wakeAt)
	if err == nil && r.status == Parked {
		j.store.p.Log.ErrorContext(ctx, "a run of a flow is parked", "flow", j.flow.Name, "key", r.key, "err", r.problem)
	}
	return cmp.Or(err, interruption)
}

// restoreUnsaved puts the result of the last attempt into a row that was read again, if that row still has the attempt as running.
func (j *job) restoreUnsaved(r *record) {
	if j.unsaved == nil || len(r.Steps) == 0 {
		return
	}
	last := len(r.Steps) - 1
	isSameStep := r.Steps[last].String() == j.unsaved.String()
	if isSameStep && r.Steps[last].Status == Running {
		r.Steps[last] = new(*j.unsaved)
	}
}

// executeUntilHalt executes a run again after each step that it completes, and returns the last execution.
func (j *job) executeUntilHalt(ctx context.Context, r *record) *Execution {
	for {
		e := &Execution{job: j, ctx: ctx, run: r}
		e.toEnd()
		if !e.isRestarting || r.status == Parked {
			return e
		}
	}
}

// hasUsedItsTime reports whether the job has run an Action, and has too little time left to give another its whole limit.
func (j *job) hasUsedItsTime() bool { return j.hasAttempted && time.Since(j.began) > j.flow.Timeout/10 }

// save writes a run, and calls Store.wake in that transaction if wakes is true. It does so even if ctx has ended, so that a finished step
// does not run again.
func (j *job) save(ctx context.Context, r *record, wakes bool, wakeAt time.Time) error {
	if j.isDry {
		return errDry
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), j.store.p.Delivery.Timeout)
	defer cancel()
	err := j.store.table.transact(ctx, func(ctx context.Context) error {
		if wakes {
			if err := j.store.wake(ctx, j.flow.Name, r, wakeAt); err != nil {
				return err
			}
		}
		return j.store.table.update(ctx, r)
	})
	if err == nil {
		r.version++
		j.unsaved = nil
	}
	return err
}

// attempt records that a step begins, calls its action for at most timeout, and notes the outcome in s.
func (j *job) attempt(ctx context.Context, r *record, s *stepRecord, timeout time.Duration, action Action) error {
	if s.Status == Running { // after a crash, the next step gets a new job, so that crashes in different steps do not add up and park the run
		j.began = time.Time{}
	}
	s.Status = Running
	s.Attempts++
	s.Due = time.Time{}
	if err := j.save(ctx, r, false, time.Time{}); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := callAction(limited, r, s, action)
	scope := keyscope.Of(ctx)
	runsTwice := scope != nil && scope.IsRepeated
	if err == nil && runsTwice {
		err = callAction(limited, r, s, action)
	}
	j.hasAttempted = true
	if crash := j.store.p.Crash; crash != nil && crash(j.flow.Name, r.key, len(r.Steps), s.Step) {
		return errChanged
	}
	if err == nil {
		s.Status = Done
	} else if ctx.Err() == nil {
		j.store.p.Log.WarnContext(ctx, "a step of a flow has failed", "flow", j.flow.Name, "key", r.key, "step", s.String(), "attempt", s.Attempts, "err", err)
		j.noteFailure(s, err)
	}
	j.unsaved = new(*s)
	return nil
}

func callAction(ctx context.Context, r *record, s *stepRecord, action Action) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("panic: %v\n%s", value, debug.Stack())
		}
	}()
	// A stored reply expires by the age of the step's first attempt, and not by that of the event that has woken the run.
	scope := &keyscope.Scope{Facts: keyscope.Facts{EventTime: s.Began.Unix()}}
	return action(contract.WithKeyScope(ctx, scope), contract.Once{Key: r.Seed}.For(r.key+"\n"+s.String()))
}

var (
	// refusalCodes say that a request was understood and has had no effect.
	refusalCodes = []status.Code{status.Malformed, status.Invalid, status.NotFound, status.Conflict, status.PreconditionFailed, status.TooLarge}
	// doubtfulReasons come with those codes too, but the work may have been done.
	doubtfulReasons = []string{"idempotency_key_reused", "idempotency_key_expired", "reply_incompatible"}
)

// noteFailure decides from an attempt's error whether the step has failed, or when it is tried again.
func (j *job) noteFailure(s *stepRecord, err error) {
	s.Status = Waiting
	s.Error = oneLine(err.Error())
	e := status.WithoutCause(err)
	// A value that does not fit a database has passed the checks of the request that began the run. So it needs a fix and a retry.
	isRefusal := slices.Contains(refusalCodes, e.Code) && e.Reason != unfit.Reason
	isOutage := e.Code == status.Unavailable || e.Code == status.StorageFull
	pause, isPermanent := events.RetryOf(err)
	switch {
	case isPermanent, slices.Contains(doubtfulReasons, e.Reason):
		s.Failures = len(j.flow.Retry) + 1
	case pause > 0:
	case isRefusal && s.Kind == kindDo:
		s.Status = Failed
		s.Refusal = e
	case isOutage && j.store.p.Now().Sub(s.Began) < maxOutage:
		pause = time.Second << min(s.Attempts-1, 4)
	default:
		s.Failures++
		if s.Failures <= len(j.flow.Retry) {
			pause = j.flow.Retry[s.Failures-1]
		}
	}
	if pause > 0 {
		s.Due = j.store.p.Now().Add(pause)
	}
}
