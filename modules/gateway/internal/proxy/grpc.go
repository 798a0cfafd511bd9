package proxy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"

	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/http/grpcwire"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/peers/balance"
	"holon/transport/status"
	"holon/transport/web"
)

// grpcCall is one admitted call, to a service with grpc: true or to a module's handler. A module also takes calls by gRPC-Web and Connect.
type grpcCall struct {
	forwarder *forwarder
	method    callMethod
	state     requestState
	upstream  upstreamRequest
	watcher   grpcCallWatcher
	ctx       context.Context
	// deadline comes from the client's grpc-timeout. It is zero if the client set none.
	deadline time.Time
	// slack is a short margin before the gRPC call's deadline. If the client cancels within this margin, the gateway counts a timeout,
	// because the client's timer started earlier than the gateway's.
	slack    time.Duration
	body     *replayableBody
	response callWriter
	// headersSent is true once the headers of the current attempt have been written.
	headersSent atomic.Bool
	// attempt identifies the instance whose response goes to the client, so that the result can be reported to the load balancer.
	attempt balance.Attempt
}

// serve forwards a call that has passed authentication and the rate limits. It applies the client's deadline and the concurrency limit.
func (c *grpcCall) serve(w http.ResponseWriter, r *http.Request, admission Admission) {
	f := c.forwarder
	if err := c.parseDeadline(w, r); err != nil {
		web.WriteProblem(w, r, err)
		return
	}
	ctx, cancel := context.WithCancelCause(context.WithValue(r.Context(), requestStateKey{}, &c.state))
	defer cancel(nil)
	if !c.deadline.IsZero() && !f.route.ToHandler { // a module applies it itself, so that its method sees a deadline and no cancellation
		var stop context.CancelFunc
		ctx, stop = context.WithDeadline(ctx, c.deadline)
		defer stop()
	}
	done, err := admission.EnterProxied(ctx, r, f.route, c.state.principal)
	if err != nil {
		web.WriteProblem(w, r, err)
		return
	}
	c.ctx = ctx
	c.state.leaveLimiter = done
	defer c.state.releaseSlot(0)
	if !c.method.isUnary {
		c.state.releaseSlot(0) // a few idle streams would exhaust the limit
	}
	c.body = newReplayableBody(w, r, f.route, cancel)
	defer c.body.close(w)
	c.upstream = upstreamRequest{service: f.service, repeatable: isSafeToRetry(f.route, r), clientCtx: r.Context(), grpcCall: c,
		isStream: f.route.ToHandler && !c.method.isUnary}
	c.state.begin(w, r, f.route, &c.upstream)
	defer c.state.recordCallMetrics(0, nil)
	c.watcher = grpcCallWatcher{request: &c.state, body: c.body, timeout: f.route.Timeout, cancel: cancel}
	stop := cancel // a module's call can end at any time, because the client gets only whole messages
	switch {
	case !f.route.ToHandler:
		c.watcher.start()
		defer c.watcher.close()
		stop = c.watcher.cancelAtMessageBoundary
	case c.upstream.isStream:
		defer httpapi.OnDrain(r.Context(), func() { cancel(errGatewayStopping) })()
	}
	defer f.authorizer.reauthorize(r, &c.state, stop)()
	c.response = callWriter{ResponseWriter: w, call: c}
	c.forward(w, r.WithContext(ctx))
}

// parseDeadline reads the client's grpc-timeout, if it has sent one.
func (c *grpcCall) parseDeadline(w http.ResponseWriter, r *http.Request) error {
	given := r.Header[grpcwire.TimeoutHeader]
	if given == nil {
		return nil
	}
	timeout, ok := grpcwire.ParseTimeout(given[0])
	if !ok {
		return status.New(status.Malformed, "", "grpc-timeout must be up to 8 digits and one of the units H, M, S, m, u, n, not %.32q", given[0])
	}
	c.deadline = httpapi.ArrivalTime(w).Add(timeout)
	c.slack = min(timeout/10, maxDeadlineSlack)
	return nil
}

// forward passes the call on, ends it with a status, and reports the outcome to the balancer and the limiter.
func (c *grpcCall) forward(w http.ResponseWriter, r *http.Request) {
	route := c.forwarder.route
	outcome := balance.Unknown // reported if a middleware's writer panics
	defer func() {
		if c.attempt.Entry != nil {
			c.attempt.Done(outcome)
		}
	}()
	err := c.exchange(r)
	if err == nil {
		err = c.response.finish()
	}
	code := c.response.code
	outcome = c.classifyResult(code, err)
	if route.ToHandler && err == nil && c.response.blamesServer() && c.attempt.Entry != nil {
		c.attempt.MarkErrorResponse()
	}
	if err != nil && !c.response.hasStatus {
		c.response.prepareForError()
		c.state.releaseSlot(c.statusForLimiter(c.writeError(w, r, err), err))
		return
	}
	if c.response.hasStatus {
		c.state.releaseSlot(c.statusForLimiter(httpapi.SetGRPCStatus(w, uint32(code)), nil))
	}
	requests, _ := c.body.progress()
	unary := requests == 1 && c.watcher.responseCount() == 1
	if !route.ToHandler && code == codes.OK && unary != c.method.isUnary {
		c.forwarder.unaryMethods.set(r.URL.Path, unary)
	}
}

// exchange passes the request to a module's handler in this process, or else to an instance. It writes the response to c.response.
func (c *grpcCall) exchange(r *http.Request) error {
	out := c.forwarder.rewriter.outgoingRequest(r, r.Header) // no copy: the original headers are not needed again
	out.RequestURI = ""
	out.Close = false // the connection is shared with other calls
	out.Trailer = nil // calls have none, and c.body may be writing to the client's map
	delete(out.Header, "Connection")
	delete(out.Header, "Upgrade")
	if !c.forwarder.route.ToHandler {
		out.Header["Te"] = []string{"trailers"}
	}
	for local := c.forwarder.service.prefersLocalHandler(); ; local = true {
		if local {
			if served, err := c.serveLocally(out); served || err != nil {
				return err
			}
		}
		resp, err := c.upstream.RoundTrip(out) //nolint:bodyclose // copyResponse closes it
		switch {
		case err == nil:
			return c.copyResponse(resp)
		case !errors.Is(err, errServeLocally):
			return err
		}
	}
}

// errCallAborted means that a module's handler in this process has broken off its response.
var errCallAborted = errors.New("the handler has aborted its response")

// serveLocally runs the module's handler on the call's own goroutine, because the gateway never responds while it runs. It returns false
// if the handler does not accept the call.
func (c *grpcCall) serveLocally(out *http.Request) (served bool, err error) {
	in := asServerRequest(out)
	in.ProtoMajor = 2 // as from another node: closing the body interrupts a read
	in.Body = c.body.readerFromStart()
	if in.Body == nil {
		return false, errRefusedNoReplay
	}
	defer func() {
		if v := recover(); v == http.ErrAbortHandler { //nolint:errorlint // net/http compares it in the same way
			err = errCallAborted
		} else if v != nil {
			panic(v)
		}
	}()
	module := c.forwarder.service.handlerModule
	if module.handlers.ServeLocal(&c.response, in, module.name) {
		return true, nil
	}
	return false, c.upstream.countLocalRefusal()
}

// beginResponse runs just before the upstream's headers go to the client. It removes those that only the gateway may set.
func (c *grpcCall) beginResponse(w http.ResponseWriter, httpStatus int) {
	route, h := c.forwarder.route, w.Header()
	if route.ToHandler {
		c.state.releaseSlot(http.StatusOK) // a method's own status says nothing about the load
		c.state.recordCallMetrics(httpStatus, h)
		recordHandlerReport(w, route, h, c.method.name == "")
	}
	c.forwarder.rewriter.dropGatewayHeaders(h)
	if !route.AsSent {
		h.Set(httpapi.RequestIDHeader, c.state.requestID)
	}
	c.body.closeConnIfUnread(h)
}

// maxGRPCRefusals limits how often a call is sent to an instance that keeps refusing it without processing it.
const maxGRPCRefusals = 3

// send sends a gRPC call to the instance in out.URL. It retries if the instance refuses the stream or is closing the connection. sent
// is false only if the instance has certainly not processed the call. If a service responds slowly, send starts a background check for
// a hung process. The cluster does that for nodes.
func (c *grpcCall) send(out *http.Request) (resp *http.Response, sent bool, err error) {
	trace := &httptrace.ClientTrace{WroteHeaders: func() { c.headersSent.Store(true) }}
	if c.forwarder.route.ToHandler {
		// A handler clears the client's deadlines with 1xx responses. net/http may report one after RoundTrip has returned, so the
		// lock is then taken for good.
		var responding sync.Mutex
		defer responding.Lock()
		trace.Got1xxResponse = func(httpStatus int, header textproto.MIMEHeader) error {
			if httpStatus == http.StatusContinue && responding.TryLock() {
				defer responding.Unlock()
				maps.Copy(c.response.Header(), header) // c.response removes the X-Holon- headers again
				adapter.ClearDeadline(&c.response, c.state.in)
			}
			return nil
		}
	} else {
		target := c.upstream.target
		slow := time.AfterFunc(balance.HangThreshold, func() { c.upstream.service.checkUnresponsive(target) })
		defer func() {
			if slow.Stop() && err != nil && c.ctx.Err() != nil {
				c.upstream.service.checkUnresponsive(target)
			}
		}()
	}
	out = out.WithContext(httptrace.WithClientTrace(c.ctx, trace))
	for range maxGRPCRefusals {
		if out.Body = c.body.readerFromStart(); out.Body == nil {
			break
		}
		conn, err := c.upstream.service.keepAlive.pool.http2.reserveStream(c.ctx, out.URL)
		if err != nil {
			return nil, false, err
		}
		if !c.deadline.IsZero() {
			out.Header[grpcwire.TimeoutHeader] = []string{grpcwire.FormatTimeout(time.Until(c.deadline))}
		}
		c.headersSent.Store(false)
		resp, err = conn.RoundTrip(out)
		if unsendable := c.metadataError(err); unsendable != nil {
			c.upstream.repeatable = false
			return nil, true, unsendable
		}
		if err == nil || c.ctx.Err() != nil || c.headersSent.Load() && !isCallNotProcessedError(err) {
			c.upstream.repeatable = c.upstream.repeatable && !c.body.isConsumed()
			return resp, true, err
		}
	}
	if c.body.isConsumed() {
		c.upstream.repeatable = false
		return nil, true, errRefusedNoReplay
	}
	return nil, false, refusedError{"it takes no new calls"}
}

// metadataError returns the error for the client if net/http refused to send a call because of its metadata, and otherwise nil. It
// matches error texts, because net/http has no types for these errors.
func (c *grpcCall) metadataError(err error) *gatewayError {
	switch {
	case err == nil, c.headersSent.Load():
		return nil
	case strings.Contains(err.Error(), "header list larger"):
		return &gatewayError{http.StatusRequestHeaderFieldsTooLarge, "metadata_too_large", "the metadata is larger than service " + c.forwarder.route.Name + " accepts"}
	case strings.Contains(err.Error(), "invalid "):
		return &gatewayError{http.StatusBadRequest, "malformed", "the metadata, or a claim of the token, has a control character"}
	}
	return nil
}

// errRefusedNoReplay means that an instance refused a call, and that the call cannot be sent elsewhere because its first bytes are no
// longer buffered.
var errRefusedNoReplay = errors.New("it takes no new calls")

// handleResponse decides whether to pass an instance's response to the client. It returns true if the response is a failure and the
// call should be retried on another instance.
func (c *grpcCall) handleResponse(attempt balance.Attempt, resp *http.Response) (retry bool) {
	code, _ := grpcwire.ParseStatus(resp.Header[grpcwire.StatusHeader])
	failed := code == codes.Unavailable || isServerFailure(resp.StatusCode)
	if failed && !c.forwarder.route.ToHandler { // every response of a handler module is final
		_ = resp.Body.Close() // the headers hold the result, and closing stops the transport from reading more of the request
		resp.Body = http.NoBody
		if !c.body.isConsumed() && c.upstream.consumeRetryBudget(c.ctx) {
			attempt.Done(balance.Failed)
			return true
		}
	}
	c.attempt = attempt
	attempt.MarkResponding()
	if c.upstream.isStream {
		attempt.MarkHealthy() // the stream may not end for hours
	}
	c.body.disableReplay()
	c.watcher.setUpstreamAttempt(attempt)
	return false
}

// gatewayError is an error response that is ready to be sent. Its HTTP status determines the grpc-status, and whether the error counts
// against the instance.
type gatewayError struct {
	httpStatus   int
	code, detail string
}

func (e *gatewayError) Error() string { return e.detail }

// nonGRPCResponseError returns the error for an upstream response that is not valid gRPC.
func (c *grpcCall) nonGRPCResponseError(httpStatus int, format string, args ...any) error {
	return &gatewayError{httpStatus, "bad_gateway", "service " + c.forwarder.route.Name + " " + fmt.Sprintf(format, args...)}
}

// copyResponse copies an instance's response to c.response.
func (c *grpcCall) copyResponse(resp *http.Response) error {
	reset := sync.OnceFunc(func() { _ = resp.Body.Close() }) // resets the stream, unless it has ended
	defer reset()
	defer context.AfterFunc(c.ctx, reset)() // net/http does not watch the context while it sends the request body
	httpStatus := resp.StatusCode
	if !c.forwarder.route.ToHandler {
		if err := c.checkServiceResponse(resp); err != nil {
			return err
		}
		httpStatus = http.StatusOK
	}
	w := &c.response
	adapter.RemoveHopByHop(resp.Header)
	addHeaders(w.Header(), resp.Header)
	w.WriteHeader(httpStatus)
	if w.trailersOnly {
		return nil
	}
	if err := copyResponseBody(w, resp); err != nil {
		return err
	}
	c.forwarder.rewriter.dropGatewayHeaders(resp.Trailer)
	for name, values := range resp.Trailer {
		w.Header()[http.TrailerPrefix+name] = values
	}
	return nil
}

// checkServiceResponse returns an error if a service's response is not gRPC.
func (c *grpcCall) checkServiceResponse(resp *http.Response) error {
	switch mediaType := resp.Header.Get("Content-Type"); {
	case resp.Header[grpcwire.StatusHeader] != nil:
	case resp.StatusCode >= http.StatusBadRequest:
		return c.nonGRPCResponseError(resp.StatusCode, "answered with HTTP status %d and no grpc-status", resp.StatusCode)
	case resp.StatusCode != http.StatusOK || !strings.HasPrefix(mediaType, string(grpcwire.GRPC)):
		return c.nonGRPCResponseError(http.StatusBadGateway, "does not speak gRPC: it answered with HTTP status %d and Content-Type %.64q", resp.StatusCode, mediaType)
	}
	return nil
}

// maxDeadlineSlack caps the margin before a call's deadline in which a cancellation by the client counts as a timeout.
const maxDeadlineSlack = 50 * time.Millisecond

// deadlineExpired reports whether the call has reached its deadline, or is so close to it that the client may have canceled for that
// reason.
func (c *grpcCall) deadlineExpired() bool {
	return !c.deadline.IsZero() && time.Until(c.deadline) <= c.slack
}

// minBlamedWait keeps short gRPC deadlines from making a version of a service look faulty. A missed deadline counts as a failure only
// if the gateway waited at least this long for the first response message. Clients may choose very short deadlines, and many streams
// run until their deadline by design.
const minBlamedWait = 100 * time.Millisecond

// classifyResult classifies the end of a call for the balancer. The call ended with err or, if err is nil, with the upstream's code.
func (c *grpcCall) classifyResult(code codes.Code, err error) balance.Outcome {
	gatewayErr, isGatewayErr := errors.AsType[*gatewayError](err)
	switch {
	case err != nil && c.ctx.Err() == nil && isRequestNotDeliveredError(err):
		return balance.Unreached
	case c.forwarder.route.ToHandler && err == nil: // a module's node works even if its method fails
		return balance.Worked
	case c.forwarder.route.ToHandler && (isGatewayErr || c.ctx.Err() != nil || http2ResetCode(err) != http2.ErrCodeNo):
		return balance.Unknown
	case err == nil && code == codes.DeadlineExceeded && !c.deadline.IsZero(), (err != nil || code == codes.Canceled) && c.deadlineExpired():
		switch waited := c.watcher.timeWaitedForFirstResponse(c.deadline); {
		case waited >= c.forwarder.route.Timeout:
			return balance.Failed
		case waited >= minBlamedWait, time.Until(c.deadline) >= minBlamedWait: // in the second case, the upstream hit a timeout of its own
			return balance.Late
		}
		return balance.Unknown
	case isGatewayErr && !isServerFailure(gatewayErr.httpStatus):
		return balance.Unknown
	case wrapsErrorType[*clientError](err), err != nil && c.ctx.Err() != nil, err == nil && code == codes.Canceled, http2ResetCode(err) == http2.ErrCodeCancel, errors.Is(err, errRefusedNoReplay):
		return balance.Unknown
	case isGatewayErr, http2ResetCode(err) != http2.ErrCodeNo:
		return balance.Failed
	case err != nil:
		return balance.Broken
	case isServerFault(code), code == codes.DeadlineExceeded:
		return balance.Failed
	default:
		return balance.Worked
	}
}

// isServerFault reports whether a status blames the server, whatever the client has sent.
func isServerFault(code codes.Code) bool {
	switch code {
	case codes.Unknown, codes.Internal, codes.Unavailable, codes.DataLoss:
		return true
	default:
		return false
	}
}

// statusForLimiter returns the HTTP status to report to the concurrency limiter, which lowers its limit after 503 and 504. It returns
// 0, which the limiter ignores, if the real cause was a short client deadline or the gateway's shutdown.
func (c *grpcCall) statusForLimiter(httpStatus int, err error) int {
	if httpStatus == http.StatusGatewayTimeout && !c.deadline.IsZero() && c.watcher.timeWaitedForFirstResponse(c.deadline) < c.forwarder.route.Timeout || errors.Is(err, errGatewayStopping) {
		return 0
	}
	return httpStatus
}

// http2ResetCode returns the code with which an HTTP/2 stream was reset, or NO_ERROR if err is no reset.
func http2ResetCode(err error) http2.ErrCode {
	if err == nil { // avoids allocating reset
		return http2.ErrCodeNo
	}
	var reset http2.StreamError
	errors.As(err, &reset)
	return reset.Code
}

// writeError ends the call with the gateway's own grpc-status for err, and returns the equivalent HTTP status.
func (c *grpcCall) writeError(w http.ResponseWriter, r *http.Request, err error) int {
	name := c.forwarder.route.Name
	refusal := func(httpStatus int, code, detail string) int {
		httpapi.WriteRefusal(w, r, httpStatus, code, detail)
		return httpStatus
	}
	problem := func(err error) int {
		web.WriteProblem(w, r, err)
		return status.CodeOf(err).HTTP()
	}
	gatewayErr, isGatewayErr := errors.AsType[*gatewayError](err)
	noInstance, isNoInstance := errors.AsType[*noInstanceError](err)
	switch {
	case accessRevokedCause(c.ctx) != nil:
		return problem(accessRevokedCause(c.ctx))
	case errors.Is(context.Cause(c.ctx), errGatewayStopping):
		return refusal(http.StatusServiceUnavailable, errStopping.Name(), errStopping.Message)
	case wrapsErrorType[*http.MaxBytesError](context.Cause(c.ctx)):
		return problem(c.forwarder.errors.tooLargeError("the request, or one of its messages,"))
	case isGatewayErr:
		return refusal(gatewayErr.httpStatus, gatewayErr.code, gatewayErr.detail)
	case isNoInstance && c.ctx.Err() == nil:
		return problem(c.forwarder.errors.unavailableError(noInstance.lastErr))
	case c.deadlineExpired():
		return refusal(http.StatusGatewayTimeout, "deadline_exceeded", "service "+name+" did not finish within the deadline of the call (grpc-timeout): the call may have taken effect")
	case wrapsErrorType[*clientError](err), c.ctx.Err() != nil:
		return problem(status.New(status.Canceled, "", "the client went away"))
	case errors.Is(err, errRefusedNoReplay):
		return problem(status.New(status.Unavailable, "service_unavailable", "service %s is not available: %v", name, err))
	case c.forwarder.route.ToHandler:
		return problem(status.New(status.Unavailable, "service_unavailable", "module %s stopped, moved or failed during the call, which may have taken effect", c.forwarder.route.Service))
	case strings.Contains(err.Error(), "header list larger"):
		return refusal(http.StatusInternalServerError, "bad_gateway", "service "+name+" "+c.forwarder.errors.describeBadResponse(err))
	}
	switch code := http2ResetCode(err); code {
	case http2.ErrCodeNo:
		c.forwarder.errors.log.DebugContext(c.ctx, "upstream failed", "route", name, "err", err)
		return refusal(http.StatusBadGateway, "bad_gateway", "the connection to service "+name+" broke during the call: the call may have taken effect")
	case http2.ErrCodeCancel:
		return problem(status.New(status.Canceled, "", "service %s canceled the call", name))
	case http2.ErrCodeEnhanceYourCalm:
		return problem(status.New(status.Exhausted, "", "service %s reset the call with %s", name, code))
	default:
		return refusal(http.StatusInternalServerError, "bad_gateway", fmt.Sprintf("the call to service %s was reset with %s: the call may have taken effect", name, code))
	}
}
