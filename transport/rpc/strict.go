package rpc

import (
	"bytes"
	"context"
	"fmt"

	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
)

// withCopies calls the handler as if it were on another node: it sees a copy of the request, and the caller sees a copy of the
// reply. A strict dispatcher does so for every call, with a context from isolate. Any other does so for methods with
// text marshalers, which may share memory, lose something or fail. Errors need no copy: finish makes one in every mode.
func (c *call[Req, Resp]) withCopies(ctx context.Context, req Req, handler handlerFunc[Req, Resp]) (resp Resp, err error) {
	body := buffers.Get().(*bytes.Buffer)
	defer release(body)
	if err := c.d.codec.encode(c.slot.reqForm, &req, body); err != nil {
		return resp, fmt.Errorf("encode the request: %w", err)
	}
	theirs, err := c.slot.request(c.d, body.Bytes())
	if err != nil {
		return resp, err
	}
	reply, err := handler(c.slot.withCall(ctx, c.caller), theirs)
	if err != nil {
		return resp, err
	}
	body.Reset()
	if err := c.d.codec.encode(c.slot.respForm, &reply, body); err != nil {
		return resp, fmt.Errorf("encode the reply: %w", err)
	}
	if err := c.d.codec.decode(c.slot.respForm, body.Bytes(), &resp); err != nil {
		return resp, fmt.Errorf("decode the reply: %w", err)
	}
	return resp, nil
}

// isolated keeps the caller's deadline and cancellation and hides its values.
type isolated struct{ context.Context }

func (isolated) Value(any) any { return nil }

// isolate returns a context with only what crosses: deadline, cancellation, principal, trace.
func isolate(ctx context.Context) context.Context {
	out := contract.WithPrincipal(isolated{ctx}, contract.PrincipalOf(ctx))
	if span := trace.SpanFromContext(ctx); span.SpanContext().IsValid() {
		out = trace.ContextWithSpan(out, span)
	}
	return out
}
