package rpc

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
	"holon/transport/internal/calltree"
	"holon/transport/status"
)

// Bind returns the caller's side of a method. Every call passes the same guards wherever the owner runs: consent of
// the owner, deadline, no open transaction, panic guard, metrics, a span where the caller has one, and the reduction
// of errors to what may cross. A refusal by a guard has not begun the work.
func Bind[Req, Resp any](l Link, m contract.Method[Req, Resp]) func(context.Context, Req) (Resp, error) {
	c, err := newBoundCall(l, m)
	switch {
	case err != nil:
		return func(ctx context.Context, _ Req) (resp Resp, _ error) { return resp, c.refuse(ctx, status.Wrap(err)) }
	case c.permission == denied:
		return c.deny
	default:
		return c.invoke
	}
}

// BindBackground is Bind for a method that the caller polls whether anybody uses the program or not. Its calls are in the metrics,
// but not in Traffic, so an idle program looks idle in the console.
func BindBackground[Req, Resp any](l Link, m contract.Method[Req, Resp]) func(context.Context, Req) (Resp, error) {
	for _, place := range []string{placeLocal, placeRemote} {
		l.d.metrics.stats.bind(l.caller, m.Name, place).background.Store(true)
	}
	return Bind(l, m)
}

// BindAt is Bind for calls to a node that is named: in this process when it is this one, else to the instance there, and to
// no other. It fails with NotFound "no_such_node" when no node of that name is known, and with Unavailable
// "node_unreachable" when it does not answer. Nobody waits for it: who names a node wants to know how it is now. A dispatcher
// that knows no other nodes takes every name for its own.
func BindAt[Req, Resp any](l Link, m contract.Method[Req, Resp]) func(ctx context.Context, node string, req Req) (Resp, error) {
	remote, err := newBoundCall(l, m)
	remote.onceField = nil // the call is never repeated, so its idempotency key does not matter
	local := *remote
	local.remoteModule = nil // a call for this node never goes to another one, even while the module does not run here
	self := ""
	if l.d.remote != nil {
		self, _, _ = strings.Cut(l.d.remote.params.Self, "~")
	}
	return func(ctx context.Context, node string, req Req) (resp Resp, _ error) {
		switch {
		case err != nil:
			return resp, local.refuse(ctx, status.Wrap(err))
		case local.permission == denied:
			return local.deny(ctx, req)
		case remote.remoteModule == nil || node == self:
			return local.invoke(ctx, req)
		default:
			return remote.invokeAt(ctx, node, req)
		}
	}
}

// boundCall is one method as one caller makes it.
type boundCall[Req, Resp any] struct {
	d            *Dispatcher
	caller       contract.Caller
	method       string
	slot         *slot[Req, Resp]
	localMetrics callMetrics
	permission   permission

	// remoteModule is the module on other nodes, nil where this node knows none; far is what is counted of calls there, and
	// once where a request says that it may be made again.
	remoteModule  *remoteModule
	remoteMetrics callMetrics
	onceField     []int
}

// newBoundCall connects a caller to the slot of a method, and to the module's instances on other nodes. If m contradicts another
// description of the method, newBoundCall returns an error, and a call that can only refuse.
func newBoundCall[Req, Resp any](l Link, m contract.Method[Req, Resp]) (*boundCall[Req, Resp], error) {
	c := &boundCall[Req, Resp]{d: l.d, caller: l.caller, method: m.Name, localMetrics: l.d.metrics.bind(l.caller, m.Name, placeLocal)}
	l.d.mu.Lock()
	defer l.d.mu.Unlock()
	s, err := findOrAddSlot(l.d, m)
	if err != nil {
		l.d.bindErrors[m.Name] = err
		return c, err
	}
	c.slot, c.permission = s, l.d.permissionFor(l.caller, s.info)
	if c.remoteModule = l.d.remoteModule(m.Name); c.remoteModule != nil {
		c.remoteMetrics, c.onceField = l.d.metrics.bind(l.caller, m.Name, placeRemote), findOnceField(s.info.Req)
	}
	return c, nil
}

// invoke makes a call. A handler's panic is its caller's Internal error and nobody else's business.
func (c *boundCall[Req, Resp]) invoke(ctx context.Context, req Req) (resp Resp, err error) {
	inTx, caused, journal := contract.Standing(ctx)
	if err := ctx.Err(); err != nil {
		return resp, c.refuse(ctx, status.From(err))
	}
	if inTx {
		return resp, c.refuse(ctx, inTransactionError(c.method))
	}
	if caused {
		ctx = contract.WithCause(ctx, "") // it does not cross to another node either
	}
	ctx = c.withPrincipal(ctx)
	handler := c.slot.active.Load()
	if handler != nil {
		c.localMetrics.begun.Add(1)
		if handler = c.slot.active.Load(); handler == nil { // withdrawn in between: see holder
			c.localMetrics.begun.Add(-1)
			c.d.callReturned.Send()
		}
	}
	if handler == nil {
		if c.remoteModule != nil {
			return c.invokeRemote(ctx, req, journal, "")
		}
		return resp, c.refuse(ctx, moduleUnavailableError(c.slot.module()))
	}
	var span trace.Span
	if parent := trace.SpanFromContext(ctx); parent.IsRecording() {
		ctx, span = startSpan(ctx, parent, c.method, placeLocal)
	}
	rec := newCallRecord(ctx, journal)
	started := c.d.clock()
	// All that follows the handler is in one deferred function of this very frame: another frame between caller and
	// handler would copy request and reply once more.
	defer func() {
		if r := recover(); r != nil {
			err = c.d.panicError(c.method, r)
		}
		took := c.d.clock() - started
		c.localMetrics.observe(took)
		if c.slot.active.Load() == nil {
			c.d.callReturned.Send()
		}
		if err != nil || span != nil {
			resp, err = c.finish(ctx, &c.localMetrics, span, resp, err)
		}
		c.addToJournal(&rec, placeLocal, started, took, err)
	}()
	inner := ctx
	if c.d.strict {
		inner = isolate(ctx)
	}
	if rec.measured {
		inner, rec.recorder = calltree.Begin(inner, c.d.epoch.Add(started), rec.origin.Brief)
	}
	if c.d.strict || c.slot.reqForm != nil || c.slot.respForm != nil {
		return c.invokeWithCopies(inner, req, *handler)
	}
	return (*handler)(c.slot.withCallInfo(inner, c.caller), req)
}

// withPrincipal gives a handler in this process the principal that it would get on another node. The rights of a grant hold for
// one call: the calls that its handler makes are for nobody.
func (c *boundCall[Req, Resp]) withPrincipal(ctx context.Context) context.Context {
	switch {
	case c.permission == allowedForModule:
		return contract.WithPrincipal(ctx, contract.ModuleItself(c.caller))
	case contract.PrincipalOf(ctx).Module():
		return contract.WithPrincipal(ctx, contract.Principal{})
	default:
		return ctx
	}
}

// invokeWithCopies calls the handler as if it were on another node: it sees a copy of the request, and the caller sees a copy of the
// reply. A strict dispatcher does so for every call, with a context from isolate. Any other does so for methods with
// text marshalers, which may share memory, lose something or fail. Errors need no copy: finish makes one in every mode.
func (c *boundCall[Req, Resp]) invokeWithCopies(ctx context.Context, req Req, handler handlerFunc[Req, Resp]) (resp Resp, err error) {
	body := bufferPool.Get().(*bytes.Buffer)
	defer releaseBuffer(body)
	if err := c.d.codec.encode(c.slot.reqForm, &req, body); err != nil {
		return resp, fmt.Errorf("encode the request: %w", err)
	}
	reqCopy, err := c.slot.decodeRequest(c.d, body.Bytes())
	if err != nil {
		return resp, err
	}
	reply, err := handler(c.slot.withCallInfo(ctx, c.caller), reqCopy)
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

// isolatedContext keeps the caller's deadline and cancellation and hides its values.
type isolatedContext struct{ context.Context }

func (isolatedContext) Value(any) any { return nil }

// isolate returns a context with only what crosses: deadline, cancellation, principal, trace.
func isolate(ctx context.Context) context.Context {
	out := contract.WithPrincipal(isolatedContext{ctx}, contract.PrincipalOf(ctx))
	if span := trace.SpanFromContext(ctx); span.SpanContext().IsValid() {
		out = trace.ContextWithSpan(out, span)
	}
	return out
}

// finish ends the span and reduces an error to what crosses. A failed call has no reply, so that a handler cannot
// hand out half of one where the wire would not carry it.
func (c *boundCall[Req, Resp]) finish(ctx context.Context, m *callMetrics, span trace.Span, resp Resp, err error) (Resp, error) {
	var failure *status.Error
	if err != nil {
		if m == &c.remoteMetrics && isRemoteError(err) {
			failure = status.Reduce(err) // the node where it happened has logged it
		} else {
			failure = c.d.reduceError(ctx, c.caller, c.method, err)
		}
	}
	if span != nil {
		endSpan(span, failure)
	}
	if failure == nil {
		return resp, nil
	}
	m.countFailure(failure.Code)
	var none Resp
	return none, failure
}

// refuse counts and notes a failure of which the handler learns nothing.
func (c *boundCall[Req, Resp]) refuse(ctx context.Context, e *status.Error) error {
	c.localMetrics.countFailure(e.Code)
	rec := newCallRecord(ctx, contract.JournalOf(ctx))
	c.addToJournal(&rec, placeLocal, c.d.clock(), 0, e)
	return e
}

// deny answers every call of a caller the owner has not named.
func (c *boundCall[Req, Resp]) deny(ctx context.Context, _ Req) (resp Resp, err error) {
	c.d.log.WarnContext(ctx, "call refused: the method's Callers do not name the caller", "method", c.method, "caller", string(c.caller))
	return resp, c.refuse(ctx, callerNotAllowedError(c.caller, c.method))
}

// callRecord is a call on its way into the journal of its request. Without a journal it does nothing.
type callRecord struct {
	journal  *contract.Journal
	measured bool
	// The other fields are set only if the call is measured. A local call has a handler, and a remote one may get a report.
	origin   calltree.Origin
	recorder calltree.Recorder
	report   []byte
}

// newCallRecord is called on the caller's goroutine, before the call begins.
func newCallRecord(ctx context.Context, journal *contract.Journal) callRecord {
	r := callRecord{journal: journal, measured: journal.Measured()}
	if r.measured {
		r.origin = calltree.OriginOf(ctx)
	}
	return r
}

// addToJournal adds a call that has ended to its journal.
func (c *boundCall[Req, Resp]) addToJournal(r *callRecord, place string, started, took time.Duration, err error) {
	if r.journal == nil {
		return
	}
	b := contract.Branch{
		Call: contract.Call{Method: c.method, Place: place, Took: took, Code: "ok", Caller: c.caller},
		Site: r.origin.Site, Goroutine: r.origin.Goroutine, Served: took,
	}
	if err != nil {
		e := status.From(err)
		b.Code, b.Unavailable = e.Name(), e.Code == status.Unavailable || e.Code == status.DeadlineExceeded
	}
	if place == placeRemote {
		calltree.ApplyReport(&b, r.report)
	} else if r.measured {
		b.Inside = r.recorder.End()
	}
	r.journal.Add(c.d.epoch.Add(started), b)
}

const tracerName = "holon/transport/rpc"

// startSpan opens a span below its parent with the parent's own provider: without a recording parent nobody pays.
func startSpan(ctx context.Context, parent trace.Span, method, place string) (context.Context, trace.Span) {
	kind := trace.SpanKindInternal
	if place == placeRemote {
		kind = trace.SpanKindClient
	}
	return parent.TracerProvider().Tracer(tracerName).Start(ctx, method,
		trace.WithSpanKind(kind),
		trace.WithAttributes(attribute.String("holon.place", place)))
}

func endSpan(span trace.Span, failure *status.Error) {
	if failure != nil {
		span.SetStatus(codes.Error, failure.Name())
	}
	span.End()
}
