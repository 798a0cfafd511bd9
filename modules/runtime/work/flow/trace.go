package flow

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tracedetail"
)

// traceJob marks the span of an event's handling as the job of a flow.
func traceJob(ctx context.Context, flow string) {
	if tracedetail.Wanted(ctx) {
		trace.SpanFromContext(ctx).SetAttributes(tracedetail.FlowKey.String(flow))
	}
}

// traceAttempt adds an attempt of a step or an undo to the time line. The caller passes the attempt's error to end.
func traceAttempt(ctx context.Context, s *stepRecord) (end func(error)) {
	if !tracedetail.Wanted(ctx) {
		return func(error) {}
	}
	kind := tracedetail.Step
	if s.Kind == kindUndo {
		kind = tracedetail.Undo
	}
	span := tracedetail.Start(ctx, kind, s.Name)
	number := s.Attempts
	return func(err error) {
		if err != nil || number > 1 {
			span.SetAttributes(tracedetail.RemarkKey.String(fmt.Sprintf("attempt %d", number)))
		}
		if pause, _ := model.RetryOf(err); pause > 0 { // the step asks to be called again, which is no failure
			err = nil
		}
		if err != nil {
			firstLine, _, _ := strings.Cut(fmt.Sprint(err), "\n") // a panic has its stack in the log
			err = errors.New(firstLine)
		}
		tracedetail.End(span, err)
	}
}

// traceWaitEnd notes on the time line how a sleep or an await has ended.
func (c *cursor) traceWaitEnd(s *stepRecord, outcome string) {
	if !c.job.isDry && tracedetail.Wanted(c.ctx) {
		traceInstant(c.ctx, tracedetail.Wait, describeWait(s), outcome)
	}
}

// traceHalt notes on the time line what a saved run waits for, or how it has ended.
func (j *job) traceHalt(ctx context.Context, r *record, h halt) {
	if !tracedetail.Wanted(ctx) || h.isYielding {
		return
	}
	last := r.lastStep()
	switch {
	case !r.status.isActive():
		traceInstant(ctx, tracedetail.Run, j.flow.Name+" is "+string(r.status), "")
	case h.isHeld:
		traceInstant(ctx, tracedetail.Wait, "for another release", "begins")
	case last != nil:
		traceInstant(ctx, tracedetail.Wait, describeWait(last), describeWaitStart(last, j.store.p.Now()))
	}
}

func traceInstant(ctx context.Context, kind, name, remark string) {
	span := tracedetail.Start(ctx, kind, name)
	span.SetAttributes(tracedetail.RemarkKey.String(remark))
	span.End()
}

// describeWait returns the words that follow "wait" on the time line.
func describeWait(s *stepRecord) string {
	switch {
	case s.Kind == kindSleep:
		return "in a sleep"
	case s.Kind == kindAwait:
		return "for " + s.Name
	case s.awaitedService != "":
		return "for " + s.awaitedService
	default:
		return fmt.Sprintf("for attempt %d of %s", s.Attempts+1, s.Name)
	}
}

func describeWaitStart(s *stepRecord, now time.Time) string {
	left := max(s.Due.Sub(now), 0).Round(time.Second)
	switch {
	case s.Due.IsZero():
		return "begins"
	case s.Kind == kindAwait:
		return "times out in " + left.String()
	default:
		return "due in " + left.String()
	}
}
