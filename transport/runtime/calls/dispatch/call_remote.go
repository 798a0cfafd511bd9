package dispatch

import (
	"bytes"
	"context"
	"errors"
	"sync"

	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/keyscope"
	"holon/transport/runtime/peers/wire"
	"holon/transport/status"
)

// invokeOnNode calls the method on the named other node. Like every call, it is refused if ctx has ended or a transaction is open.
func (c *boundCall[Req, Resp]) invokeOnNode(ctx context.Context, node string, req Req) (resp Resp, err error) {
	inTx, caused, journal := callctx.CallState(ctx)
	if err := ctx.Err(); err != nil {
		return resp, c.recordRefusal(ctx, status.From(err))
	}
	if inTx {
		return resp, c.recordRefusal(ctx, inTransactionError(c.method, caused))
	}
	return c.invokeRemote(c.withPrincipal(ctx), req, journal, node)
}

// bufferPool holds buffers for encoding. A buffer larger than maxPooledBuffer is not returned to it.
var bufferPool = sync.Pool{New: func() any { return new(bytes.Buffer) }}

const maxPooledBuffer = 64 << 10

func releaseBuffer(b *bytes.Buffer) {
	if b.Cap() <= maxPooledBuffer {
		b.Reset()
		bufferPool.Put(b)
	}
}

// invokeRemote encodes the request and sends it to the named node, or to any instance if node is empty. Like a local call, it is
// recorded in the metrics, the trace and the request's list of calls, and its error loses its cause.
//
// If the module starts on this node while the call waits for an instance, the call starts over as a local call.
//
// If the slot has no active handler, the call takes these steps:
//
//  1. boundCall.invokeRemote (call_remote.go) encodes the request as CBOR (package wiretype).
//  2. Remote.call (route.go) picks an instance of the module with package balance. It waits if there is none, and retries when that
//     is safe.
//  3. peer.send (peer.go) gets the connection to that node, dialing if necessary. outgoingCall.sendOn (route.go) checks the node's
//     certificate, attaches the signature of the principal, and calls [wire.Conn.Call].
//  4. On the other node, the wire server calls [Dispatcher.HandleRequest] (inbound.go). It verifies the caller and the principal,
//     decodes the request, runs the handler and encodes the reply.
//  5. invokeRemote decodes the reply, and records the call as invoke does.
//
// untyped.go has the calls whose bodies are already encoded: raw messages such as batches of events, and calls that a command
// forwards. They use the same connections: one for each pair of nodes and direction, which all modules share.
func (c *boundCall[Req, Resp]) invokeRemote(ctx context.Context, req Req, journal *callctx.Journal, node string) (resp Resp, err error) {
	var span trace.Span
	if parent := trace.SpanFromContext(ctx); parent.IsRecording() {
		ctx, span = startSpan(ctx, parent, c.method, placeRemote)
	}
	rec := newCallRecord(ctx, journal)
	started := c.d.elapsed()
	defer func() {
		if errors.Is(err, errServedLocally) {
			if span != nil {
				span.End()
			}
			resp, err = c.invoke(ctx, req)
			return
		}
		took := c.d.elapsed() - started
		c.remoteMetrics.observe(took)
		if err != nil || span != nil {
			resp, err = c.finishCall(ctx, &c.remoteMetrics, span, resp, err)
		}
		c.recordFinishedCall(&rec, placeRemote, started, took, err)
	}()
	principal := contract.PrincipalOf(ctx)
	if principal.Module() {
		principal = contract.Principal{} // not sent: the other node derives it from the caller's name
	}
	body := bufferPool.Get().(*bytes.Buffer)
	defer releaseBuffer(body)
	if err := c.slot.reqCodec().Marshal(&req, body); err != nil {
		return resp, status.Wrap(err)
	}
	encodedBaggage, err := encodeBaggage(ctx)
	if err != nil {
		return resp, err
	}
	c.d.remote.retryBudget.Earn()
	out := outgoingCall{
		module: c.remoteModule, repeatable: c.caller == contract.Gateway && (c.slot.info.Idempotent || c.hasIdempotencyKey(&req)),
		local: c, fields: c.slot.describeFields, waiting: &c.remoteMetrics.waiting, background: c.remoteMetrics.background.Load(),
		decodeReply: func(reply []byte) error {
			var zero Resp // discard anything that an earlier attempt has decoded
			resp = zero
			return decodeBody(c.slot.respCodec(), reply, &resp)
		},
		request: wire.Request{
			Method: c.method, Caller: string(c.caller), Principal: principal,
			Trace: trace.SpanContextFromContext(ctx), Idempotent: c.slot.info.Idempotent, Body: body.Bytes(),
			Measured: rec.measured, Brief: rec.origin.Brief,
			Values: callctx.AppendActor(callctx.EncodedValuesOf(ctx), callctx.InheritedActorOf(ctx)), Baggage: encodedBaggage,
		},
	}
	sendScope(&out.request, c.calleeScope(keyscope.Of(ctx), req))
	if node != "" {
		err = c.d.remote.callOnNode(ctx, &out, node)
	} else {
		err = c.d.remote.call(ctx, &out)
	}
	rec.report = out.request.Report
	return resp, err
}

// isServing reports whether the method has an active handler on this node.
func (c *boundCall[Req, Resp]) isServing() bool { return c.slot.isServing() }

func (c *boundCall[Req, Resp]) servingChanged() <-chan struct{} { return c.d.servingChanged.Next() }

// isRemoteError reports whether err was received from another node. It recognizes such an error by the absence of a wrapped cause,
// which errors from this node have.
func isRemoteError(err error) bool {
	e, ok := errors.AsType[*status.Error](err)
	return ok && e.Unwrap() == nil
}
