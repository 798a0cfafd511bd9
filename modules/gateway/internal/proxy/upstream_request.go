package proxy

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	otelcodes "go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/codes"

	"holon/modules/gateway/internal/proxy/internal/http1"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/tracedetail"
)

// upstreamRequest sends one client request to the instances of a service, in one or more attempts. It decides on failover and retries,
// and reports the outcome of failed attempts to the balancer.
type upstreamRequest struct {
	service *Service
	// repeatable is true if the request may be retried even after an upstream instance has possibly processed it.
	repeatable bool
	// body is nil for a request without a body, and for a gRPC call.
	body *requestBody
	// clientCtx ends when the client disconnects.
	clientCtx context.Context
	// grpcCall is set only for a gRPC call. The call then supplies the transport and the request body, and decides whether a response
	// counts as a failure.
	grpcCall *grpcCall
	// fastPath is true if the request is simple enough for the lightweight client in package http1.
	fastPath bool
	// isStream is true if the response may last for hours.
	isStream bool
	// remoteAddr is the client's address. It is passed on if a module's http.Handler on another node serves the request.
	remoteAddr string
	// maxWait is how long the request waits for an instance to become available. Only requests to a module wait; for external services
	// it is 0.
	maxWait time.Duration
	// repeated is true once the request has used its one retry.
	repeated bool
	// localRefusals counts how often the module's http.Handler in this process has refused the request although it was running.
	localRefusals int
	// hasUntried is true if the service has instances that this request has not tried. A slow dial is then abandoned.
	hasUntried atomic.Bool
	// target is the URL of the instance of the latest attempt.
	target *url.URL
	// tried lists the instances that this request has been sent to. maybeProcessedErr is the error from an instance that failed but
	// may have processed the request. It is nil if there was no such failure.
	tried             []*balance.Entry
	maybeProcessedErr error
}

// maxUnreachableSearch limits how long a request keeps trying instances that are marked unreachable.
const maxUnreachableSearch = time.Second

// drainingRetryInterval is the pause between attempts once a request has tried an instance that is shutting down. It is used in place
// of balance.RetryInterval, because each such attempt opens a new connection.
const drainingRetryInterval = 250 * time.Millisecond

// maxDiscardBytes is how much of a failed response is read before a retry, so that its connection can be reused.
const maxDiscardBytes = 4 << 10

// RoundTrip sends the request to an instance. If the instance certainly did not process the request, RoundTrip fails over to the next.
// If the instance may have processed it, RoundTrip retries at most once, and only a repeatable request.
func (u *upstreamRequest) RoundTrip(req *http.Request) (*http.Response, error) {
	s := u.service
	var lastErr error
	waitDeadline := time.Now().Add(u.maxWait)
	for {
		changed := s.snapshot.Load().replaced // before the pick, so that no change is missed
		attempt, target := s.pickInstance(u.repeatable, u.tried)
		if target == nil {
			switch {
			case u.maybeProcessedErr != nil:
				return nil, u.maybeProcessedErr // not a 503, which would promise that nothing was done
			case s.servesLocally():
				return nil, errServeLocally
			case !u.waitForInstance(req.Context(), changed, waitDeadline):
				return nil, &noInstanceError{lastErr}
			}
			u.tried = u.tried[:0]
			continue
		}
		// Give up on instances that are known to be unreachable after maxUnreachableSearch. This applies only to external services.
		// Their requests never wait for an instance, so waitDeadline equals the start of the request.
		if attempt.Unreachable() && lastErr != nil && time.Since(waitDeadline) > maxUnreachableSearch {
			attempt.Done(balance.Unknown)
			return nil, &noInstanceError{lastErr}
		}
		u.tried = append(u.tried, attempt.Entry)
		u.hasUntried.Store(len(u.tried) < s.snapshot.Load().eligibleCount)
		u.target = target
		out := withUpstreamURL(req, target)
		transport := s.keepAlive.transport.Load()
		if s.handlerModule != nil {
			u.setPeerNodeHeaders(out, attempt.Entry)
			if attempt.Instance().Draining {
				transport = s.handlerModule.drainingTransport
			}
		}
		if u.body != nil {
			u.body.attachTo(out)
		}
		began := time.Now()
		resp, sent, err := u.sendTraced(transport, out, attempt.Entry)
		if err == nil && s.handlerModule != nil {
			if reason, refused := adapter.RefusalReason(resp); refused {
				_ = resp.Body.Close() // a refusal has no body
				attempt.Done(balance.Unknown)
				if u.body.isConsumed() {
					return nil, &noInstanceError{refusedError{reason}}
				}
				lastErr = refusedError{reason}
				continue
			}
		}
		if err == nil {
			if keepAlive := resp.Header["Keep-Alive"]; keepAlive != nil && s.handlerModule == nil {
				s.keepAlive.applyKeepAliveHeader(keepAlive)
			}
			if retry := u.handleResponse(attempt, resp); retry {
				u.maybeProcessedErr = errUpstreamFailed
				continue
			}
			return resp, nil
		}
		attempt.Done(u.classifyFailure(req.Context(), err, time.Since(began)))
		if u.clientCtx.Err() != nil || u.grpcCall != nil && req.Context().Err() != nil {
			return nil, err
		}
		s.scheduleProbe(target.Host, 0)
		lastErr = err
		if !sent && isRequestNotDeliveredError(err) && !u.body.isConsumed() { // the instance has received nothing
			continue
		}
		u.maybeProcessedErr = err
		if !u.consumeRetryBudget(req.Context()) {
			return nil, err
		}
	}
}

// maxLocalRefusals limits the retries when a module's http.Handler in this process refuses a request. A handler that was restarting
// accepts the next try, but an overloaded handler would refuse forever.
const maxLocalRefusals = 5

// countLocalRefusal is called when the handler in this process has refused the request. It returns an error if the request must give up.
func (u *upstreamRequest) countLocalRefusal() error {
	if u.service.servesLocally() {
		u.localRefusals++
	}
	if u.localRefusals < maxLocalRefusals {
		return nil
	}
	module := u.service.handlerModule
	return &noInstanceError{refusedError{module.handlers.FullReason(module.name)}}
}

// waitForInstance waits until the list of instances changes, or for a short retry interval. It returns false if the deadline has
// passed or ctx has ended.
func (u *upstreamRequest) waitForInstance(ctx context.Context, changed <-chan struct{}, deadline time.Time) bool {
	retryAfter := balance.RetryInterval
	if slices.ContainsFunc(u.tried, func(e *balance.Entry) bool { return e.Instance().Draining }) {
		retryAfter = drainingRetryInterval
	}
	return ctx.Err() == nil && balance.Wait(ctx, deadline, retryAfter, changed, nil) == nil
}

// setPeerNodeHeaders adds the headers for a request to a module's http.Handler on another node. A streamed body is held back until the
// node sends 100 Continue. If the node refuses the request, the unread body can then go to another node.
func (u *upstreamRequest) setPeerNodeHeaders(out *http.Request, e *balance.Entry) {
	out.Header = out.Header.Clone()
	adapter.SetTarget(out.Header, u.service.handlerModule.name, e.Instance().ID, u.remoteAddr, out.Host)
	adapter.MarkAdmitted(out)
	adapter.SendOriginal(out)
	adapter.SignPrincipal(out.Header, u.service.handlerModule.peerAuth)
	if u.body != nil && !u.body.buffered {
		out.Header.Set("Expect", "100-continue")
	}
}

// sendTraced calls send, inside a client span if the request's own span is being recorded. The span names the instance, and ends when
// the response begins.
func (u *upstreamRequest) sendTraced(transport http.RoundTripper, out *http.Request, e *balance.Entry) (resp *http.Response, sent bool, err error) {
	parent := trace.SpanFromContext(out.Context())
	if !parent.IsRecording() {
		return u.send(transport, out)
	}
	port, _ := strconv.Atoi(out.URL.Port()) // every instance URL has a port
	name, version := u.instanceName(e)
	ctx, span := parent.TracerProvider().Tracer("holon/modules/gateway").Start(out.Context(), "proxy "+u.service.name,
		trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(
			attribute.String("http.request.method", out.Method), attribute.String("holon.instance", name),
			attribute.String("server.address", out.URL.Hostname()), attribute.Int("server.port", port)))
	defer span.End()
	if version != "" {
		span.SetAttributes(attribute.String("holon.instance.version", version))
	}
	if resends := len(u.tried) - 1; resends > 0 {
		span.SetAttributes(attribute.Int("http.request.resend_count", resends))
	}
	if u.service.handlerModule != nil || !tracedetail.LocalOnly(parent.TracerProvider()) { // see propagateTrace
		out.Header = out.Header.Clone() // an earlier attempt may still be reading the headers
		propagation.TraceContext{}.Inject(ctx, propagation.HeaderCarrier(out.Header))
	}
	resp, sent, err = u.send(transport, out)
	if err != nil {
		span.SetStatus(otelcodes.Error, err.Error())
		return nil, sent, err
	}
	span.SetAttributes(attribute.Int("http.response.status_code", resp.StatusCode))
	if resp.StatusCode >= http.StatusInternalServerError {
		span.SetStatus(otelcodes.Error, "")
	}
	return resp, sent, nil
}

// instanceName returns the name and the version of an instance, for traces and failure reports. The name is the instance's ID in the
// service registry, or its index in the route's upstreams. For a module on another node, it is the instance's ID in the cluster, and
// version is empty.
func (u *upstreamRequest) instanceName(e *balance.Entry) (name, version string) {
	id := e.Instance().ID
	if i := strings.LastIndexByte(id, '~'); i >= 0 && u.service.handlerModule == nil {
		return id[:i], id[i+1:]
	}
	return id, ""
}

// send makes one attempt to send the request to an instance. After an error, sent is true if the instance may have received the
// request. Even a dial error can come with sent set, because the HTTP client may have been dialing again to resend the request.
func (u *upstreamRequest) send(transport http.RoundTripper, out *http.Request) (resp *http.Response, sent bool, err error) {
	if u.grpcCall != nil {
		return u.grpcCall.send(out)
	}
	if u.fastPath && out.URL.Scheme == "http" { // an instance with TLS may have been added since the request began
		if addr := u.service.snapshot.Load().addrs[out.URL.Host]; addr != nil { // nil if the instance has just been removed
			out.Close = u.service.keepAlive.idleTimeout() <= 0
			resp, err = addr.fastTransport.RoundTrip(out)
			return resp, wrapsErrorType[http1.RequestSentError](err), err
		}
	}
	return u.sendWithoutAutoRetry(transport, out)
}

// errWouldResend aborts an attempt in which net/http's transport is about to resend a request that is not repeatable.
var errWouldResend = errors.New("the connection broke after the request was sent")

// maxAtomicBody is the largest body, in bytes, that goes out in one write with its headers. If that write fails, nothing has arrived.
const maxAtomicBody = 4 << 10

// sendWithoutAutoRetry sends the request with net/http, but blocks net/http's automatic retry unless u.repeatable is true. net/http
// retries a request that it considers idempotent when a reused connection turns out to be closed. For such a request, sent is true if
// the instance may have received it. Other requests are not traced, so sent is false even if they were written.
func (u *upstreamRequest) sendWithoutAutoRetry(transport http.RoundTripper, out *http.Request) (resp *http.Response, sent bool, err error) {
	if !transportMayResend(out) {
		resp, err = u.sendWithNetHTTP(transport, out)
		return resp, false, err
	}
	ctx, cancel := context.WithCancelCause(out.Context())
	var wrote atomic.Bool
	small := out.ContentLength >= 0 && out.ContentLength <= maxAtomicBody
	trace := &httptrace.ClientTrace{
		GetConn: func(string) {
			if wrote.Load() && !u.repeatable {
				cancel(errWouldResend)
			}
		},
		WroteRequest: func(info httptrace.WroteRequestInfo) {
			if info.Err == nil || !small {
				wrote.Store(true)
			}
		},
	}
	resp, err = u.sendWithNetHTTP(transport, out.WithContext(httptrace.WithClientTrace(ctx, trace)))
	if err != nil && errors.Is(context.Cause(ctx), errWouldResend) {
		err = errWouldResend
	}
	return resp, wrote.Load(), err
}

// sendWithNetHTTP sends the request with net/http's transport. A large or streamed body goes through roundTripDuplex, because the
// upstream may respond before the upload ends.
func (u *upstreamRequest) sendWithNetHTTP(transport http.RoundTripper, out *http.Request) (*http.Response, error) {
	if u.body == nil || u.body.buffered && len(u.body.buffer) <= http1.MaxBodySize {
		return transport.RoundTrip(out)
	}
	return roundTripDuplex(transport, out, u.body)
}

// transportMayResend reports whether net/http's transport considers r idempotent, and so may resend it (see http.Transport).
func transportMayResend(r *http.Request) bool {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return true
	}
	return r.Header["Idempotency-Key"] != nil || r.Header["X-Idempotency-Key"] != nil
}

// handleResponse reports a failed response to the load balancer. For any other response, the outcome is reported when its body is
// closed. It returns true if it has discarded a failed response, so that the request is retried on another instance.
func (u *upstreamRequest) handleResponse(attempt balance.Attempt, resp *http.Response) (retry bool) {
	if u.grpcCall != nil {
		return u.grpcCall.handleResponse(attempt, resp)
	}
	if !isServerFailure(resp.StatusCode) || u.service.handlerModule != nil { // every response of a handler module is final
		if u.isStream {
			attempt.MarkHealthy() // the stream may not end for hours
		}
		if isServerFailure(resp.StatusCode) {
			attempt.MarkErrorResponse()
		} else {
			attempt.MarkResponding()
		}
		resp.Body = &responseBody{body: resp.Body, attempt: attempt, requestBody: u.body, ctx: resp.Request.Context(), idleTimer: requestStateFrom(resp.Request.Context()).idleTimer}
		return false
	}
	attempt.Done(balance.Failed)
	if !u.consumeRetryBudget(resp.Request.Context()) {
		return false
	}
	_, _ = io.CopyN(io.Discard, resp.Body, maxDiscardBytes) // so that the connection can be reused
	_ = resp.Body.Close()                                   // the response is discarded
	return true
}

// isServerFailure reports whether a status means that the instance has failed. 501 and 505 do not, because the request causes them.
func isServerFailure(code int) bool {
	return code >= 500 && code != http.StatusNotImplemented && code != http.StatusHTTPVersionNotSupported
}

// classifyFailure decides what to report to the load balancer about an instance that returned an error instead of a response.
func (u *upstreamRequest) classifyFailure(ctx context.Context, err error, elapsed time.Duration) balance.Outcome {
	if u.grpcCall != nil {
		return u.grpcCall.classifyResult(codes.Unknown, err)
	}
	switch {
	case elapsed < balance.HangThreshold && !isRequestNotDeliveredError(err) && errors.Is(context.Cause(ctx), errUpstreamTimeout):
		return balance.Late
	case u.clientCtx.Err() != nil, ctx.Err() != nil && (elapsed < balance.HangThreshold || accessRevokedCause(ctx) != nil),
		wrapsErrorType[*http.MaxBytesError](err), wrapsErrorType[*clientError](err):
		return balance.Unknown
	case isRequestNotDeliveredError(err):
		return balance.Unreached
	case ctx.Err() != nil:
		return balance.Failed
	default:
		return balance.Broken
	}
}

// consumeRetryBudget reports whether the request may be retried. If so, it counts the retry against the service's retry budget, which
// limits the retries of all its requests together.
func (u *upstreamRequest) consumeRetryBudget(ctx context.Context) bool {
	if !u.repeatable || u.repeated || ctx.Err() != nil || u.body.isConsumed() || !u.hasUntriedInstance() || !u.service.budget.Take() {
		return false
	}
	u.repeated = true
	u.service.retries.Add(1)
	return true
}

// hasUntriedInstance reports whether the request could be retried on an instance that it has not tried yet. Versions that get no
// traffic do not count.
func (u *upstreamRequest) hasUntriedInstance() bool {
	return u.service.snapshot.Load().anyServingInstance(func(s balance.State) bool {
		return !slices.ContainsFunc(u.tried, func(e *balance.Entry) bool { return e.Instance().ID == s.Instance.ID })
	})
}
