package flow

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"reflect"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"holon/modules/runtime/db/panics"
	"holon/modules/runtime/db/unfit"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/keyscope"
	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy/closedtenants"
	"holon/transport/status"
)

// Action is the function of an undo, or of a step without a result.
type Action = func(context.Context, contract.Once) error

// task is a step or an undo, with the rules for its attempts.
type task struct {
	run func(context.Context, contract.Once) (result json.RawMessage, err error)
	// source is the author's function behind run.
	source  any
	retry   []time.Duration
	timeout time.Duration
	// returnsError is true if the function gets the error of the last attempt.
	returnsError bool
}

// service names what a task waits for in an outage. Each function may have a provider of its own, as each job may.
func (t task) service(outage *status.Error) string {
	function := runtime.FuncForPC(reflect.ValueOf(t.source).Pointer()).Name()
	function = strings.TrimSuffix(path.Base(function), "-fm") // the suffix of a method value
	return fmt.Sprintf("the service of %s (%s)", function, outage.Name())
}

// bugError is a fault of a step's code that no retry can mend.
type bugError struct{ error }

// outcome is what one attempt has returned.
type outcome struct {
	result json.RawMessage
	err    error
}

// attempt is one call of a task. It has a copy of the step, because it may outlive its job.
type attempt struct {
	task
	step stepRecord
	once contract.Once
}

// callOrGiveUp calls the task, and waits for at most limit. If the task returns after that, its goroutine calls finishLate. work ends
// with that goroutine.
func (a attempt) callOrGiveUp(ctx context.Context, limit time.Duration, work *closedtenants.Work, finishLate func(outcome)) outcome {
	finished := make(chan outcome)
	givenUp := make(chan struct{})
	go func() {
		defer work.End()
		o := outcome{err: bugError{errors.New("the step has called runtime.Goexit")}}
		defer func() {
			if value := recover(); value != nil {
				o.err = fmt.Errorf("%w: %v\n%s", panics.Err, value, debug.Stack())
			}
			select {
			case finished <- o:
			case <-givenUp:
				finishLate(o)
			}
		}()
		o = a.call(ctx)
		scope := keyscope.Of(ctx)
		if o.err == nil && scope != nil && scope.IsRepeated {
			o = a.call(ctx)
		}
	}()
	select {
	case o := <-finished:
		return o
	case <-time.After(limit):
		close(givenUp)
		return outcome{err: bugError{fmt.Errorf("the step ignores its context, and still runs after its time limit of %s: "+
			"the run goes on if the step returns", a.timeout)}}
	}
}

func (a attempt) call(ctx context.Context) outcome {
	// A stored reply expires by the age of the step's first attempt, and not by that of the event that has woken the run.
	ctx = callctx.WithKeyScope(ctx, &keyscope.Scope{Facts: keyscope.Facts{EventTime: a.step.Began.Unix()}, Origin: keyscope.Hash(a.once.Key)})
	ctx = jobs.WithAttempt(ctx, jobs.Attempt{Number: a.step.Failures + 1, Last: a.step.Failures >= len(a.retry)})
	result, err := a.run(ctx, a.once)
	return outcome{result, err}
}

var (
	// refusalCodes say that a request was understood and has had no effect.
	refusalCodes = []status.Code{status.Malformed, status.Invalid, status.NotFound, status.Conflict, status.PreconditionFailed, status.TooLarge}
	// doubtfulReasons come with those codes too, but the work may have been done.
	doubtfulReasons = append([]string{"idempotency_key_expired", "reply_erased"}, mismatchReasons...)
	// mismatchReasons say that the key has a stored reply, which does not fit this attempt.
	mismatchReasons = []string{"idempotency_key_reused", "reply_incompatible"}
)

// judge returns the step after an outcome: it is done, has failed, or waits.
func (a attempt) judge(o outcome, now time.Time) stepRecord {
	s := a.step
	s.IsPaused = false
	if o.err == nil {
		s.Status = Done
		s.Result = o.result
		return s
	}
	_, isHopeless := errors.AsType[bugError](o.err)
	s.Status = Waiting
	s.Error = oneLine(o.err.Error())
	s.HasBug = isHopeless || errors.Is(o.err, panics.Err)
	e := status.From(o.err).WithoutCause()
	// A value that does not fit a database has passed the checks of the request that began the run. So it needs a fix and a retry.
	isRefusal := slices.Contains(refusalCodes, e.Code) && e.Reason != unfit.Reason
	// As in a job, an undeliverable mail is for an operator to see. A function that only returns the error would end the run unnoticed.
	needsOperator := s.IsFinal && !a.returnsError && errors.Is(o.err, events.ErrPermanent)
	pause, isPermanent := model.RetryOf(o.err)
	switch {
	case slices.Contains(mismatchReasons, e.Reason) && s.Attempts > 1: // as after a deploy that changes a price
		s.Error = "its call differs from that of an earlier attempt, which may have had its effect: " + s.Error
		s.HasBug = true
		s.Failures = len(a.retry) + 1
	case isHopeless, isPermanent, needsOperator, slices.Contains(doubtfulReasons, e.Reason):
		s.Failures = len(a.retry) + 1
	case pause > 0:
		s.Due = now.Add(pause)
		s.IsPaused = true
	case isRefusal && s.Kind == kindDo:
		s.Status = Failed
		s.Refusal = e
		s.Failure = newFailure(o.err, false)
	case errors.Is(o.err, events.ErrPermanent):
		s.Failures = len(a.retry) + 1
	case model.IsUnavailable(o.err):
		s.awaitedService = a.service(e)
	case s.Failures < len(a.retry):
		s.Due = now.Add(model.RetryDelaysAfter(model.ReasonFor(o.err), a.retry)[s.Failures])
		s.Failures++
	default:
		s.Failures++
	}
	hasUsedLastAttempt := s.Failures > len(a.retry)
	if hasUsedLastAttempt && a.returnsError && !s.HasBug {
		s.Status = Failed
		s.Refusal = e
		s.Failure = newFailure(o.err, true)
	}
	return s
}
