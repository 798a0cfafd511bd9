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
	"holon/transport/adapter"
	"holon/transport/balance"
)

// upstreamRequest is one request on its way through a service.
type upstreamRequest struct {
	service *Service
	// repeatable says that it may be made again when it is not known what came of it.
	repeatable bool
	// body is nil for none.
	body *requestBody
	// clientCtx ends when the client has gone.
	clientCtx context.Context
	// grpcCall is nil unless the request is a gRPC call, which has its own transport, body and outcome.
	grpcCall *grpcCall
	// fastPath says that it may go by a wire.
	fastPath bool
	// isStream says that the answer may go on for hours.
	isStream bool
	// remoteAddr is the client's address, for a handler of ours.
	remoteAddr string
	// maxWait is how long an instance is waited for where there is none.
	maxWait time.Duration
	// repeated says that it was made again.
	repeated bool
	// localRefusals is how often the handler of this process has refused it although it serves.
	localRefusals int
	// hasUntried says that there are instances which were not tried.
	hasUntried atomic.Bool
	// target is the instance that was asked last.
	target *url.URL
	// tried are the instances that were asked; ran is why it is not known of one what it has done, nil where none can have
	// done anything.
	tried             []*balance.Entry
	maybeProcessedErr error
}

// maxUnreachableSearch is how long a request looks for an instance among those that cannot be reached.
const maxUnreachableSearch = time.Second

// drainingRetryInterval replaces balance.RetryInterval for a request that has tried a draining instance, because each such attempt
// opens a new connection.
const drainingRetryInterval = 250 * time.Millisecond

// maxDiscardBytes is how much of an answer that nobody wants is read.
const maxDiscardBytes = 4 << 10

// RoundTrip sends the request to an instance, and to another where the first was not reached or the request may be made
// again.
func (u *upstreamRequest) RoundTrip(req *http.Request) (*http.Response, error) {
	s := u.service
	var lastErr error
	waitDeadline := time.Now().Add(u.maxWait)
	for {
		changed := s.snapshot.Load().replaced // before the pick, so that no change is missed
		attempt, target := s.pick(u.repeatable, u.tried)
		if target == nil {
			switch {
			case u.maybeProcessedErr != nil:
				return nil, u.maybeProcessedErr // it cannot be said that nothing was done
			case s.servesLocally():
				return nil, errServeLocally
			case !u.waitForInstance(req.Context(), changed, waitDeadline):
				return nil, &noInstanceError{lastErr}
			}
			u.tried = u.tried[:0]
			continue
		}
		if attempt.Unreachable() && lastErr != nil && time.Since(waitDeadline) > maxUnreachableSearch { // patience is for handlers, which are never away
			attempt.Done(balance.Unknown)
			return nil, &noInstanceError{lastErr}
		}
		u.tried = append(u.tried, attempt.Entry)
		u.hasUntried.Store(len(u.tried) < s.snapshot.Load().eligibleCount)
		u.target = target
		out := withUpstreamURL(req, target)
		transport := s.keepAlive.transport.Load()
		if s.handlerModule != nil {
			u.addressToNode(out, attempt.Entry)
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
			if reason, refused := adapter.Refusal(resp); refused {
				_ = resp.Body.Close() // it is empty
				attempt.Done(balance.Unknown)
				if u.body != nil && u.body.isConsumed() {
					return nil, &noInstanceError{refusedError{reason}}
				}
				lastErr = refusedError{reason}
				continue
			}
		}
		if err == nil {
			if keepAlive := resp.Header["Keep-Alive"]; keepAlive != nil && s.handlerModule == nil {
				s.keepAlive.applyHeader(keepAlive)
			}
			if retry := u.handleResponse(attempt, resp); retry {
				u.maybeProcessedErr = errUpstreamFailed
				continue
			}
			return resp, nil
		}
		attempt.Done(u.outcome(req.Context(), err, time.Since(began)))
		if u.clientCtx.Err() != nil || u.grpcCall != nil && req.Context().Err() != nil {
			return nil, err
		}
		s.scheduleProbe(target.Host, 0)
		lastErr = err
		if !sent && u.isUnsent(err) {
			continue
		}
		u.maybeProcessedErr = err
		if !u.takeRetry(req.Context()) {
			return nil, err
		}
	}
}

// waitForInstance returns true when there may be an instance to choose, false when nobody is waited for any longer.
func (u *upstreamRequest) waitForInstance(ctx context.Context, changed <-chan struct{}, deadline time.Time) bool {
	retryAfter := balance.RetryInterval
	if slices.ContainsFunc(u.tried, func(e *balance.Entry) bool { return e.Instance().Draining }) {
		retryAfter = drainingRetryInterval
	}
	return ctx.Err() == nil && balance.Wait(ctx, deadline, retryAfter, changed, nil) == nil
}

// addressToNode has a request find a handler of ours on another node. Of a body that can be sent only once, nothing is sent before
// the node takes the request.
func (u *upstreamRequest) addressToNode(out *http.Request, e *balance.Entry) {
	out.Header = out.Header.Clone()
	adapter.Address(out.Header, u.service.handlerModule.name, e.Instance().ID, u.remoteAddr, out.Host)
	adapter.Vouch(out.Header, u.service.handlerModule.peerAuth)
	if u.body != nil && !u.body.buffered {
		out.Header.Set("Expect", "100-continue")
	}
}

// sendTraced is carry within a client span, if the request's own span is recorded. The span names the instance, and ends when the response
// begins.
func (u *upstreamRequest) sendTraced(transport http.RoundTripper, out *http.Request, e *balance.Entry) (resp *http.Response, sent bool, err error) {
	parent := trace.SpanFromContext(out.Context())
	if !parent.IsRecording() {
		return u.send(transport, out)
	}
	port, _ := strconv.Atoi(out.URL.Port()) // every instance has one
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
	out.Header = out.Header.Clone() // an earlier attempt may still read them
	propagation.TraceContext{}.Inject(ctx, propagation.HeaderCarrier(out.Header))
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

// instanceName returns what people call an instance: the id of its lease or its index in upstreams, and its version, if it has one.
// The instance of a module keeps the id that the cluster knows it by.
func (u *upstreamRequest) instanceName(e *balance.Entry) (name, version string) {
	id := e.Instance().ID
	if i := strings.LastIndexByte(id, '~'); i >= 0 && u.service.handlerModule == nil {
		return id[:i], id[i+1:]
	}
	return id, ""
}

// send sends the request to the instance that it names. Sent says that the instance may have it.
func (u *upstreamRequest) send(transport http.RoundTripper, out *http.Request) (resp *http.Response, sent bool, err error) {
	if u.grpcCall != nil {
		return u.grpcCall.send(out)
	}
	if u.fastPath && out.URL.Scheme == "http" { // an instance that wants TLS may have come meanwhile
		if addr := u.service.snapshot.Load().addrs[out.URL.Host]; addr != nil { // else it has just gone
			out.Close = u.service.keepAlive.idleTimeout() <= 0
			resp, err = addr.fastTransport.RoundTrip(out)
			_, sent = errors.AsType[http1.SentError](err)
			return resp, sent, err
		}
	}
	return u.sendGuarded(transport, out)
}

// errWouldResend ends an attempt that would be made twice.
var errWouldResend = errors.New("the connection broke after the request was sent")

// maxAtomicBody is the size of a body, in bytes, that goes out at once with its headers: of one that could not be written, nothing
// has arrived.
const maxAtomicBody = 4 << 10

// sendGuarded sends the request, once where it may not be made again: net/http's transport sends some once more by itself, where a
// connection that was used before is closed, and cannot know. Sent says, of those that are watched for it, that the instance may
// have it.
func (u *upstreamRequest) sendGuarded(transport http.RoundTripper, out *http.Request) (resp *http.Response, sent bool, err error) {
	if !transportMayResend(out) {
		resp, err = u.sendStandard(transport, out)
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
	resp, err = u.sendStandard(transport, out.WithContext(httptrace.WithClientTrace(ctx, trace)))
	if err != nil && errors.Is(context.Cause(ctx), errWouldResend) {
		err = errWouldResend
	}
	return resp, wrote.Load(), err
}

// sendStandard gives the request to the transport. Any connection takes a short body at once.
func (u *upstreamRequest) sendStandard(transport http.RoundTripper, out *http.Request) (*http.Response, error) {
	if u.body == nil || u.body.buffered && len(u.body.buffer) <= http1.MaxBodySize {
		return transport.RoundTrip(out)
	}
	return roundTripDuplex(transport, out, u.body)
}

// transportMayResend reports whether net/http's transport may send a request once more by itself (see http.Transport).
func transportMayResend(r *http.Request) bool {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return true
	}
	return r.Header["Idempotency-Key"] != nil || r.Header["X-Idempotency-Key"] != nil
}

// handleResponse decides on an answer: whether it counts against the instance, and whether another one is asked in its place.
func (u *upstreamRequest) handleResponse(attempt balance.Attempt, resp *http.Response) (retry bool) {
	if u.grpcCall != nil {
		return u.grpcCall.handleResponse(attempt, resp)
	}
	if !isServerFailure(resp.StatusCode) || u.service.handlerModule != nil { // what a module of ours answers is its answer
		if u.isStream {
			attempt.MarkHealthy() // its end may be hours away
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
	if !u.takeRetry(resp.Request.Context()) {
		return false
	}
	_, _ = io.CopyN(io.Discard, resp.Body, maxDiscardBytes) // so that the connection can be used again
	_ = resp.Body.Close()                                   // its answer is of no interest any more
	return true
}

// isServerFailure reports whether a status is a fault of the instance. 501 and 505 are answers to what was asked.
func isServerFailure(code int) bool {
	return code >= 500 && code != http.StatusNotImplemented && code != http.StatusHTTPVersionNotSupported
}

// outcome is what an attempt that got no response tells of its instance.
func (u *upstreamRequest) outcome(ctx context.Context, err error, elapsed time.Duration) balance.Outcome {
	if u.grpcCall != nil {
		return u.grpcCall.outcome(codes.Unknown, err)
	}
	_, tooLarge := errors.AsType[*http.MaxBytesError](err)
	_, client := errors.AsType[*clientError](err)
	switch {
	case elapsed < balance.HangThreshold && !isUnreached(err) && errors.Is(context.Cause(ctx), errUpstreamTimeout):
		return balance.Late
	case u.clientCtx.Err() != nil, ctx.Err() != nil && (elapsed < balance.HangThreshold || accessRevoked(ctx) != nil), tooLarge, client:
		return balance.Unknown
	case isUnreached(err):
		return balance.Unreached
	case ctx.Err() != nil:
		return balance.Failed
	default:
		return balance.Broken
	}
}

// isUnsent reports whether nobody can have got the request: there was no connection, and no body was taken either.
func (u *upstreamRequest) isUnsent(err error) bool {
	return isUnreached(err) && (u.body == nil || !u.body.isConsumed())
}

// takeRetry reports whether the request may be made once more, and counts it.
func (u *upstreamRequest) takeRetry(ctx context.Context) bool {
	if !u.repeatable || u.repeated || ctx.Err() != nil || u.body != nil && u.body.isConsumed() || !u.hasAlternative() || !u.service.budget.Take() {
		return false
	}
	u.repeated = true
	u.service.retries.Add(1)
	return true
}

// hasAlternative reports whether there is an instance that was not tried, of a version that is meant to get requests.
func (u *upstreamRequest) hasAlternative() bool {
	return u.service.snapshot.Load().anyServing(func(s balance.State) bool {
		return !slices.ContainsFunc(u.tried, func(e *balance.Entry) bool { return e.Instance().ID == s.Instance.ID })
	})
}
