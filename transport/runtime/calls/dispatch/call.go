package dispatch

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
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/callsize"
	"holon/transport/runtime/calls/calltree"
	"holon/transport/runtime/calls/failedcall"
	"holon/transport/runtime/calls/requestkey"
	"holon/transport/status"
)

// Bind returns a function that calls the method m on behalf of the caller that l names.
//
// The function behaves the same wherever the module runs. It refuses the call if the caller is not allowed, if ctx has ended, or if a
// transaction is open; the handler has then not run. Otherwise it records metrics, and a span if the caller's span is recorded. It
// converts a panic to an Internal error, and removes the cause from every error.
func Bind[Req, Resp any](l Link, m contract.Method[Req, Resp]) func(context.Context, Req) (Resp, error) {
	c, err := newBoundCall(l, m)
	switch {
	case err != nil:
		return func(ctx context.Context, _ Req) (resp Resp, _ error) {
			return resp, c.recordRefusal(ctx, status.Wrap(err))
		}
	case c.permission == denied:
		return c.denyCaller
	default:
		return c.invoke
	}
}

// BindBackground is like Bind, for a method that the caller polls even while the program has no users. The calls appear in the
// metrics, but Dispatcher.Traffic leaves them out, so that holon's web console shows an idle program as idle.
func BindBackground[Req, Resp any](l Link, m contract.Method[Req, Resp]) func(context.Context, Req) (Resp, error) {
	for _, place := range []string{placeLocal, placeRemote} {
		l.d.metrics.stats.statsFor(l.caller, m.Name, place).background.Store(true)
	}
	return Bind(l, m)
}

// BindAt is like Bind, but each call names the node that must serve it. A call that names this node runs in this process. If the
// dispatcher has no Remote, every name counts as this node.
//
// The call never goes to another instance and does not wait for the node, because the caller wants that node's current state. It fails
// with NotFound "no_such_node" if the node is unknown, and with Unavailable "node_unreachable" if the node cannot be reached.
func BindAt[Req, Resp any](l Link, m contract.Method[Req, Resp]) func(ctx context.Context, node string, req Req) (Resp, error) {
	remote, err := newBoundCall(l, m)
	remote.repeatsWithKey = false // the call is never repeated, so its idempotency key does not matter
	local := *remote
	local.remoteModule = nil // a call for this node never goes to another one, even while the module does not run here
	self := ""
	if l.d.remote != nil {
		self, _, _ = strings.Cut(l.d.remote.params.Self, "~")
	}
	return func(ctx context.Context, node string, req Req) (resp Resp, _ error) {
		switch {
		case err != nil:
			return resp, local.recordRefusal(ctx, status.Wrap(err))
		case local.permission == denied:
			return local.denyCaller(ctx, req)
		case remote.remoteModule == nil || node == self:
			return local.invoke(ctx, req)
		default:
			return remote.invokeOnNode(ctx, node, req)
		}
	}
}

// boundCall is a method bound to one caller. It holds everything that can be looked up before the first call.
//
// [Bind] returns its method invoke. A call must pass these checks, in this order:
//
//  1. The method's contract or the program allows the caller. Bind decides this once.
//  2. The context has not ended.
//  3. The caller has no open transaction.
//  4. The module runs on this node or on another.
//
// invoke then runs the handler on the caller's goroutine, without encoding anything, and recovers a panic. Afterwards it records the
// duration. It hides undeclared context values, and reduces an error to its code, reason, message and details, because nothing else would
// be sent to another node either.
//
// The checks allocate nothing, and cost less than the call's two clock reads. To keep it so, Bind looks up the metrics in advance, and
// a call starts a span only if its parent span is recorded. A series of the metrics is exported only after its first call. The cost is
// that rate() misses the calls before the series' first scrape, and that a query which needs a zero must add "or vector(0)".
//
// With [Params.Strict] (the flag --strict), a local call behaves like a remote call: the request and the reply are encoded and limited in
// size, and strict.go has the rules for waiting and for principals. A developer thus finds in one process what would break between two
// nodes.
type boundCall[Req, Resp any] struct {
	Link

	method       string
	slot         *methodSlot[Req, Resp]
	localMetrics callMetrics
	permission   permission
	// keyed is nil if the type of the request has no idempotency key.
	keyed *requestkey.Location

	// These fields are for calls to other nodes, and are unset if this node cannot call the module there. remoteModule holds the
	// module's instances. repeatsWithKey is true if an idempotency key in the request makes a call safe to repeat.
	remoteModule   *remoteModule
	remoteMetrics  callMetrics
	repeatsWithKey bool
}

// newBoundCall prepares the calls of one caller to one method, both local and remote. If m contradicts an earlier description of the
// same method, it returns an error, together with a boundCall that can only refuse calls.
func newBoundCall[Req, Resp any](l Link, m contract.Method[Req, Resp]) (*boundCall[Req, Resp], error) {
	c := &boundCall[Req, Resp]{Link: l, method: m.Name, localMetrics: l.d.metrics.seriesFor(l.caller, m.Name, placeLocal)}
	l.d.mu.Lock()
	defer l.d.mu.Unlock()
	s, err := findOrAddSlot(l.d, m)
	if err != nil {
		l.d.bindErrors[m.Name] = err
		return c, err
	}
	c.slot = s
	c.permission = l.d.permissionFor(l.caller, s.info)
	c.keyed = requestkey.Find(s.info.Req)
	if c.remoteModule = l.d.remoteModule(m.Name); c.remoteModule != nil {
		c.remoteMetrics = l.d.metrics.seriesFor(l.caller, m.Name, placeRemote)
		c.repeatsWithKey = c.keyed != nil && c.keyed.IsOwn && c.keyed.IsSent
	}
	return c, nil
}

// invoke makes a call. It runs the handler on the caller's goroutine if the module serves on this node, and otherwise continues in
// invokeRemote. This is the hot path: an ordinary local call allocates only its handler's context.
func (c *boundCall[Req, Resp]) invoke(ctx context.Context, req Req) (resp Resp, err error) {
	inTx, caused, journal := callctx.CallState(ctx)
	if err := ctx.Err(); err != nil {
		return resp, c.recordRefusal(ctx, status.From(err))
	}
	if inTx {
		return resp, c.recordRefusal(ctx, inTransactionError(c.method, caused))
	}
	ctx = c.withPrincipal(ctx)
	if c.d.strict {
		var refusal *status.Error
		if ctx, refusal = checkPrincipalStrictly(ctx, c.Link, c.method); refusal != nil {
			c.slot.refusalLog.Do(func() {
				c.d.log.Warn("call refused under --strict, because its principal does not come from a gateway",
					"method", c.method, "caller", string(c.caller), "hint", unprovedPrincipalHint)
			})
			return resp, c.recordRefusal(ctx, refusal)
		}
	}
	handler := c.slot.active.Load()
	if handler != nil {
		c.localMetrics.begun.Add(1)
		if handler = c.slot.active.Load(); handler == nil { // withdrawn meanwhile; see handlerHolder
			c.localMetrics.begun.Add(-1)
			c.d.callReturned.Send()
		}
	}
	if handler == nil {
		if c.remoteModule != nil {
			return c.invokeRemote(ctx, req, journal, "")
		}
		return resp, c.recordRefusal(ctx, moduleUnavailableError(moduleOf(c.method)))
	}
	if caused || c.keyed != nil {
		ctx = c.calleeContext(ctx, req)
	}
	var span trace.Span
	if parent := trace.SpanFromContext(ctx); parent.IsRecording() {
		ctx, span = startSpan(ctx, parent, c.method, placeLocal)
	}
	rec := newCallRecord(ctx, journal)
	started := c.d.elapsed()
	// Everything after the handler happens in this one deferred function. A wrapper around the handler would copy the request and the
	// reply once more.
	defer func() {
		if r := recover(); r != nil {
			err = c.d.panicError(c.method, r)
		}
		took := c.d.elapsed() - started
		c.localMetrics.observe(took)
		if c.slot.active.Load() == nil {
			c.d.callReturned.Send()
		}
		if err != nil || span != nil {
			resp, err = c.finishCall(ctx, &c.localMetrics, span, resp, err)
		}
		c.recordFinishedCall(&rec, placeLocal, started, took, err)
	}()
	if c.d.strict {
		if _, err := encodeBaggage(ctx); err != nil {
			return resp, err
		}
	}
	var handlerCtx context.Context = isolatedContext{ctx}
	if rec.measured {
		handlerCtx, rec.recorder = calltree.StartRecording(handlerCtx, c.d.epoch.Add(started), rec.origin.Brief)
	}
	if c.d.strict || c.slot.reqCodec().HasMarshalers() || c.slot.respCodec().HasMarshalers() {
		return c.invokeWithCopies(handlerCtx, req, *handler)
	}
	return (*handler)(c.slot.withCallInfo(handlerCtx, c.caller), req)
}

// withPrincipal sets the identity under which a local handler runs, by the same rules as on another node. Usually the caller's
// principal is kept. If the permission comes from Params.Grants, the handler sees the identity of the calling module instead. A
// module's identity is not passed on, so further calls by the handler are anonymous.
func (c *boundCall[Req, Resp]) withPrincipal(ctx context.Context) context.Context {
	switch {
	case c.permission == allowedForModule:
		ctx = callctx.WithActor(ctx, callctx.Actor(contract.ActorOf(ctx))) // the user is about to leave the principal
		return contract.WithPrincipal(ctx, contract.ModulePrincipal(c.caller))
	case contract.PrincipalOf(ctx).Module():
		return contract.WithPrincipal(ctx, contract.Principal{})
	default:
		return ctx
	}
}

// invokeWithCopies calls a local handler with an encoded and decoded copy of the request, and copies the reply likewise, as if the
// handler were on another node.
//
// With Params.Strict, every call does this. Otherwise only calls whose request or reply contains a text marshaler do, because a
// marshaler may lose data or fail, and such a value may share memory. Errors need no copy here, since finishCall always copies them.
func (c *boundCall[Req, Resp]) invokeWithCopies(ctx context.Context, req Req, handler handlerFunc[Req, Resp]) (resp Resp, err error) {
	body := bufferPool.Get().(*bytes.Buffer)
	defer releaseBuffer(body)
	if err := c.slot.reqCodec().Marshal(&req, body); err != nil {
		return resp, fmt.Errorf("encode the request: %w", err)
	}
	if err := callsize.CheckCall(0, callsize.MaxHeader+body.Len()); err != nil { // the real header depends on the cluster's certificates
		return resp, err
	}
	handler = strictHandler[Req, Resp]{c.d, c.caller, c.slot, handler}.run
	reqCopy, err := c.slot.decodeRequest(body.Bytes())
	if err != nil {
		return resp, err
	}
	reply, err := handler(c.slot.withCallInfo(ctx, c.caller), reqCopy)
	if err != nil {
		return resp, err
	}
	body.Reset()
	if err := c.slot.respCodec().Marshal(&reply, body); err != nil {
		return resp, fmt.Errorf("encode the reply: %w", err)
	}
	if err := callsize.CheckReply(c.method, body.Len()); err != nil {
		return resp, err
	}
	if err := decodeBody(c.slot.respCodec(), body.Bytes(), &resp); err != nil {
		return resp, fmt.Errorf("decode the reply: %w", err)
	}
	return resp, nil
}

// finishCall ends a call's span and counts its error. It returns the error without the wrapped cause, which the caller must not see. After
// an error the reply is zero, because a remote call would not return a partial reply either.
func (c *boundCall[Req, Resp]) finishCall(ctx context.Context, m *callMetrics, span trace.Span, resp Resp, err error) (Resp, error) {
	var failure *status.Error
	if err != nil {
		if m == &c.remoteMetrics && isRemoteError(err) {
			failure = status.From(err).WithoutCause() // the other node has already logged it
		} else {
			failure = c.d.errorForCaller(ctx, c.caller, c.method, err)
		}
	}
	if span != nil {
		endSpan(span, failure)
	}
	if failure == nil {
		return resp, nil
	}
	m.countFailure(failure.Code)
	failure = c.addGrantHint(ctx, c.slot.info, failure)
	failedcall.Record(ctx, c.method, failure)
	var none Resp
	return none, failure
}

// recordRefusal records a call that has failed before it reached a handler, in the metrics and in the request's list of calls. It
// returns e.
func (c *boundCall[Req, Resp]) recordRefusal(ctx context.Context, e *status.Error) error {
	c.localMetrics.countFailure(e.Code)
	rec := newCallRecord(ctx, callctx.JournalOf(ctx))
	c.recordFinishedCall(&rec, placeLocal, c.d.elapsed(), 0, e)
	failedcall.Record(ctx, c.method, e)
	return e
}

// denyCaller logs and refuses a call from a caller that has no permission for the method.
func (c *boundCall[Req, Resp]) denyCaller(ctx context.Context, _ Req) (resp Resp, err error) {
	c.d.log.WarnContext(ctx, "call refused: the method's Callers do not name the caller", "method", c.method, "caller", string(c.caller),
		"hint", callerNotAllowedHint)
	return resp, c.recordRefusal(ctx, c.addGrantHint(ctx, c.slot.info, callerNotAllowedError(c.caller, c.method)))
}

// callRecord collects the data of one call for the journal, the list of calls that a request has made. journal is nil if the context
// has none.
type callRecord struct {
	journal  *callctx.Journal
	measured bool
	// The fields below are set only for a sampled request, whose whole tree of calls is recorded. origin is where this call was made.
	// recorder collects the calls of a local handler, and report holds the encoded calls of a remote handler.
	origin   calltree.Origin
	recorder calltree.Recorder
	report   []byte
}

// newCallRecord starts recording one call for journal, the list of calls that a request has made. It must run on the caller's
// goroutine before the call begins, because it may walk the stack.
func newCallRecord(ctx context.Context, journal *callctx.Journal) callRecord {
	r := callRecord{journal: journal, measured: journal.Measured()}
	if r.measured {
		r.origin = calltree.OriginOf(ctx)
	}
	return r
}

// recordFinishedCall adds a finished call to the list of calls that its request has made, if the request keeps such a list.
func (c *boundCall[Req, Resp]) recordFinishedCall(r *callRecord, place string, started, took time.Duration, err error) {
	if r.journal == nil {
		return
	}
	b := callctx.Branch{
		Call: callctx.Call{Method: c.method, Place: place, Took: took, Code: "ok", Caller: string(c.caller)},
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

// startSpan starts a child of a recording span. It uses the parent's tracer provider, so calls that are not traced cost nothing.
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
