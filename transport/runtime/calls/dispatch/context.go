package dispatch

import (
	"context"

	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/keyscope"
	"holon/transport/status"
)

// isolatedContext keeps the deadline and cancellation of its parent, and hides its values.
type isolatedContext struct{ context.Context }

func (isolatedContext) Value(any) any { return nil }

// isolateContext returns a context that has only what a call takes to another node: the deadline, cancellation, principal, declared
// values, baggage, trace and the scope of idempotency keys.
func isolateContext(ctx context.Context) (context.Context, error) {
	encodedBaggage, err := encodeBaggage(ctx)
	out := contract.WithPrincipal(withBaggage(isolatedContext{ctx}, encodedBaggage), contract.PrincipalOf(ctx))
	if scope := keyscope.Of(ctx); scope != nil {
		out = callctx.WithKeyScope(out, scope)
	}
	if span := trace.SpanFromContext(ctx); span.SpanContext().HasTraceID() {
		out = trace.ContextWithSpan(out, span)
	}
	return callctx.WithEncodedValues(out, callctx.EncodedValuesOf(ctx)), err
}

// encodeBaggage returns the OpenTelemetry baggage of ctx in the W3C format. It fails if that format would lose a member.
func encodeBaggage(ctx context.Context) (string, error) {
	members := baggage.FromContext(ctx)
	if members.Len() == 0 {
		return "", nil
	}
	encoded := members.String()
	if arrived, err := baggage.Parse(encoded); err != nil || arrived.Len() != members.Len() {
		return "", status.New(status.TooLarge, "baggage_too_large", "the context's baggage has %d members in %d bytes: "+
			"keep it within 64 members and 8,192 bytes, with keys that are HTTP tokens", members.Len(), len(encoded))
	}
	return encoded, nil
}

// withBaggage returns a context with the baggage that encodeBaggage has returned.
func withBaggage(ctx context.Context, encoded string) context.Context {
	if members, _ := baggage.Parse(encoded); members.Len() > 0 { // the sender has checked it
		return baggage.ContextWithBaggage(ctx, members)
	}
	return ctx
}
