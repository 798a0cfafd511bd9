package dispatch

import (
	"context"
	"slices"

	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/status"
)

// isolatedContext is the context of a local handler. It has only what a call takes to another node: the deadline, cancellation, principal,
// declared values, baggage, trace and the scope of idempotency keys.
type isolatedContext struct{ context.Context }

func (c isolatedContext) Value(key any) any {
	if slices.Contains(passingKeys, key) {
		return c.Context.Value(key)
	}
	return nil
}

// passingKeys are the keys of the values that a handler sees. Package context finds the parent's cancellation by a key too, and would
// otherwise need a goroutine for each derived context.
var passingKeys = []any{
	keyOf(callctx.JournalOf), keyOf(trace.SpanFromContext), keyOf(context.Cause), keyOf(baggage.FromContext),
}

// keyOf returns the unexported key for which read searches a context.
func keyOf[T any](read func(context.Context) T) any {
	recorder := &keyRecorder{Context: context.Background()}
	read(recorder)
	return recorder.key
}

// keyRecorder is an ended context without values, which notes the key that it was searched for.
type keyRecorder struct {
	context.Context
	key any
}

func (*keyRecorder) Err() error { return context.Canceled }

func (r *keyRecorder) Value(key any) any {
	r.key = key
	return nil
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
