package model

import (
	"context"

	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/delivery/codec"
	"holon/transport/runtime/tenancy"
)

// Envelope says where an event comes from: its trace, cause, attributes, context values, actor and source. The released types Event and
// Timer hold it in an encoded form. The conversions are functions, because methods of these types would become public API.
type Envelope = codec.Envelope

// EnvelopeOf returns the envelope of an event.
func EnvelopeOf(e *Event) Envelope {
	return codec.DecodeEvent(codec.EventFields{Trace: e.Trace, Cause: e.Cause, Timer: e.Timer})
}

// SetEnvelope replaces the envelope of an event.
func SetEnvelope(e *Event, envelope Envelope) {
	f := codec.EncodeEvent(envelope)
	e.Trace = f.Trace
	e.Cause = f.Cause
	e.Timer = f.Timer
}

// EnvelopeOfTimer returns the envelope for the event that a timer publishes.
func EnvelopeOfTimer(t *Timer) Envelope { return codec.DecodeTimer(t.ID, t.Trace) }

// SetTimerEnvelope stores the trace, the context values and the actor of an envelope in a timer.
func SetTimerEnvelope(t *Timer, envelope Envelope) { t.Trace = codec.EncodeTimer(envelope) }

// FailureOfTimer returns why a timer could not fire at its last attempt, or "".
func FailureOfTimer(t *Timer) string { return codec.DecodeTimerFailure(t.Trace) }

// SetTimerFailure stores in a timer why it could not fire.
func SetTimerFailure(t *Timer, err error) {
	t.Trace = codec.EncodeTimerFailure(t.Trace, FirstLine(err.Error(), MaxReasonLength))
}

// EncodeAttributes returns the value for Envelope.Attributes. It leaves out empty attributes, and the longest if there are too many.
func EncodeAttributes(attributes map[string]string) codec.Attributes {
	return codec.EncodeAttributes(attributes)
}

// EnvelopeOfContext returns the envelope for an event that is published with ctx.
func EnvelopeOfContext(ctx context.Context) Envelope {
	return Envelope{
		Trace:  Traceparent(trace.SpanContextFromContext(ctx)),
		Cause:  callctx.CauseOf(ctx),
		Values: tenancy.ToStore(callctx.EncodedValuesOf(ctx)),
		Actor:  callctx.Actor(contract.ActorOf(ctx)),
	}
}

// ContextOf returns a context with the trace, the context values and the actor of the event's publisher.
func ContextOf(ctx context.Context, e *Event) context.Context {
	envelope := EnvelopeOf(e)
	return callctx.WithValuesAndActor(WithTrace(ctx, envelope.Trace), tenancy.FromStore(envelope.Values), envelope.Actor)
}

// SetEncodedValuesOfEvent replaces the context values of an event.
func SetEncodedValuesOfEvent(e *Event, values string) {
	envelope := EnvelopeOf(e)
	envelope.Values = values
	SetEnvelope(e, envelope)
}

// SetEncodedValuesOfTimer is like [SetEncodedValuesOfEvent], for a timer.
func SetEncodedValuesOfTimer(t *Timer, values string) {
	envelope := EnvelopeOfTimer(t)
	envelope.Values = values
	SetTimerEnvelope(t, envelope)
}
