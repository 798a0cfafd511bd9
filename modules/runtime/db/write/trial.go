package write

import (
	"context"

	"go.opentelemetry.io/otel/trace"

	"holon/transport/runtime/tracedetail"
)

// RunTrial calls run, which makes the first of a write function's two runs. If that succeeds, the engine rolls it back, and the time line of
// the request labels it as a trial. A run that fails is the only one, so it gets no label.
func (r *Request) RunTrial(run func() error) error {
	if !tracedetail.AnyEnabled() {
		return run()
	}
	r.trialSpans = make(map[trace.SpanID]trace.Span)
	defer func() { r.trialSpans = nil }()
	r.TraceTrial(r.Ctx)
	if err := run(); err != nil {
		return err
	}
	for _, span := range r.trialSpans {
		span.End()
	}
	return nil
}

// TraceTrial adds the rest of a running trial to the trace of ctx. Event handlers that share a transaction need it, because each has its
// own trace. It does nothing outside a trial.
func (r *Request) TraceTrial(ctx context.Context) {
	if r.trialSpans == nil || !tracedetail.Wanted(ctx) {
		return
	}
	parent := trace.SpanContextFromContext(ctx).SpanID()
	if r.trialSpans[parent] == nil {
		r.trialSpans[parent] = tracedetail.Start(ctx, tracedetail.Trial, "trial run")
	}
}
