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

// trip is one request on its way through a service.
type trip struct {
	service *Service
	// repeatable says that it may be made again when it is not known what came of it.
	repeatable bool
	// body is nil for none.
	body *sending
	// client ends when the client has gone.
	client context.Context
	// call is nil unless the request is a gRPC call, which has its own transport, body and outcome.
	call *call
	// plain says that it may go by a wire.
	plain bool
	// streams says that the answer may go on for hours.
	streams bool
	// from is the client's address, for a handler of ours.
	from string
	// patience is how long an instance is waited for where there is none.
	patience time.Duration
	// repeated says that it was made again.
	repeated bool
	// refusedHere is how often the handler of this process has refused it although it serves.
	refusedHere int
	// more says that there are instances which were not tried.
	more atomic.Bool
	// at is the instance that was asked last.
	at *url.URL
	// tried are the instances that were asked; ran is why it is not known of one what it has done, nil where none can have
	// done anything.
	tried []*balance.Entry
	ran   error
}

// enough is how long a request looks for an instance among those that cannot be reached.
const enough = time.Second

// drainingRetryInterval replaces balance.RetryInterval for a request that has tried a draining instance, because each such attempt
// opens a new connection.
const drainingRetryInterval = 250 * time.Millisecond

// drained is how much of an answer that nobody wants is read.
const drained = 4 << 10

// RoundTrip sends the request to an instance, and to another where the first was not reached or the request may be made
// again.
func (t *trip) RoundTrip(req *http.Request) (*http.Response, error) {
	s := t.service
	var last error
	until := time.Now().Add(t.patience)
	for {
		changed := s.members.Load().replaced // before the pick, so that no change is missed
		e, at := s.pick(t.repeatable, t.tried)
		if at == nil {
			switch {
			case t.ran != nil:
				return nil, t.ran // it cannot be said that nothing was done
			case s.live():
				return nil, errHere
			case !t.await(req.Context(), changed, until):
				return nil, &errNobody{last}
			}
			t.tried = t.tried[:0]
			continue
		}
		if e.Away() && last != nil && time.Since(until) > enough { // patience is for handlers, which are never away
			e.Done(balance.Unknown)
			return nil, &errNobody{last}
		}
		t.tried = append(t.tried, e.Entry)
		t.more.Store(len(t.tried) < s.members.Load().total)
		t.at = at
		out := toward(req, at)
		transport := s.carrier.now.Load()
		if s.adapted != nil {
			t.address(out, e.Entry)
			if e.Instance().Draining {
				transport = s.adapted.leaving
			}
		}
		if t.body != nil {
			t.body.putInto(out)
		}
		began := time.Now()
		resp, sent, err := t.traced(transport, out, e.Entry)
		if err == nil && s.adapted != nil {
			if why, refused := adapter.Refusal(resp); refused {
				_ = resp.Body.Close() // it is empty
				e.Done(balance.Unknown)
				if t.body != nil && t.body.lost() {
					return nil, &errNobody{errRefused{why}}
				}
				last = errRefused{why}
				continue
			}
		}
		if err == nil {
			if said := resp.Header["Keep-Alive"]; said != nil && s.adapted == nil {
				s.carrier.heed(said)
			}
			if again := t.answered(e, resp); again {
				t.ran = errFailed
				continue
			}
			return resp, nil
		}
		e.Done(t.outcome(req.Context(), err, time.Since(began)))
		if t.client.Err() != nil || t.call != nil && req.Context().Err() != nil {
			return nil, err
		}
		s.doubt(at.Host, 0)
		last = err
		if !sent && t.unsent(err) {
			continue
		}
		t.ran = err
		if !t.mayRepeat(req.Context()) {
			return nil, err
		}
	}
}

// await returns true when there may be an instance to choose, false when nobody is waited for any longer.
func (t *trip) await(ctx context.Context, changed <-chan struct{}, until time.Time) bool {
	retryAfter := balance.RetryInterval
	if slices.ContainsFunc(t.tried, func(e *balance.Entry) bool { return e.Instance().Draining }) {
		retryAfter = drainingRetryInterval
	}
	return ctx.Err() == nil && balance.Wait(ctx, until, retryAfter, changed, nil) == nil
}

// address has a request find a handler of ours on another node. Of a body that can be sent only once, nothing is sent before
// the node takes the request.
func (t *trip) address(out *http.Request, e *balance.Entry) {
	out.Header = out.Header.Clone()
	adapter.Address(out.Header, t.service.adapted.module, e.Instance().ID, t.from, out.Host)
	adapter.Vouch(out.Header, t.service.adapted.trust)
	if t.body != nil && !t.body.keeps {
		out.Header.Set("Expect", "100-continue")
	}
}

// traced is carry within a client span, if the request's own span is recorded. The span names the instance, and ends when the response
// begins.
func (t *trip) traced(transport http.RoundTripper, out *http.Request, e *balance.Entry) (resp *http.Response, sent bool, err error) {
	parent := trace.SpanFromContext(out.Context())
	if !parent.IsRecording() {
		return t.carry(transport, out)
	}
	port, _ := strconv.Atoi(out.URL.Port()) // every instance has one
	name, version := t.identify(e)
	ctx, span := parent.TracerProvider().Tracer("holon/modules/gateway").Start(out.Context(), "proxy "+t.service.name,
		trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(
			attribute.String("http.request.method", out.Method), attribute.String("holon.instance", name),
			attribute.String("server.address", out.URL.Hostname()), attribute.Int("server.port", port)))
	defer span.End()
	if version != "" {
		span.SetAttributes(attribute.String("holon.instance.version", version))
	}
	if again := len(t.tried) - 1; again > 0 {
		span.SetAttributes(attribute.Int("http.request.resend_count", again))
	}
	out.Header = out.Header.Clone() // an earlier attempt may still read them
	propagation.TraceContext{}.Inject(ctx, propagation.HeaderCarrier(out.Header))
	resp, sent, err = t.carry(transport, out)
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

// identify returns what people call an instance: the id of its lease or its index in upstreams, and its version, if it has one.
// The instance of a module keeps the id that the cluster knows it by.
func (t *trip) identify(e *balance.Entry) (name, version string) {
	id := e.Instance().ID
	if i := strings.LastIndexByte(id, '~'); i >= 0 && t.service.adapted == nil {
		return id[:i], id[i+1:]
	}
	return id, ""
}

// carry sends the request to the instance that it names. Sent says that the instance may have it.
func (t *trip) carry(transport http.RoundTripper, out *http.Request) (resp *http.Response, sent bool, err error) {
	if t.call != nil {
		return t.call.carry(out)
	}
	if t.plain && out.URL.Scheme == "http" { // an instance that wants TLS may have come meanwhile
		if n := t.service.members.Load().lines[out.URL.Host]; n != nil { // else it has just gone
			out.Close = t.service.carrier.rest() <= 0
			resp, err = n.fastTransport.RoundTrip(out)
			_, sent = errors.AsType[http1.SentError](err)
			return resp, sent, err
		}
	}
	return t.try(transport, out)
}

// errTwice ends an attempt that would be made twice.
var errTwice = errors.New("the connection broke behind the request")

// smallBody is the size of a body, in bytes, that goes out at once with its headers: of one that could not be written, nothing
// has arrived.
const smallBody = 4 << 10

// try sends the request, once where it may not be made again: net/http's transport sends some once more by itself, where a
// connection that was used before is closed, and cannot know. Sent says, of those that are watched for it, that the instance may
// have it.
func (t *trip) try(transport http.RoundTripper, out *http.Request) (resp *http.Response, sent bool, err error) {
	if !replayed(out) {
		resp, err = t.send(transport, out)
		return resp, false, err
	}
	ctx, cancel := context.WithCancelCause(out.Context())
	var wrote atomic.Bool
	small := out.ContentLength >= 0 && out.ContentLength <= smallBody
	trace := &httptrace.ClientTrace{
		GetConn: func(string) {
			if wrote.Load() && !t.repeatable {
				cancel(errTwice)
			}
		},
		WroteRequest: func(info httptrace.WroteRequestInfo) {
			if info.Err == nil || !small {
				wrote.Store(true)
			}
		},
	}
	resp, err = t.send(transport, out.WithContext(httptrace.WithClientTrace(ctx, trace)))
	if err != nil && errors.Is(context.Cause(ctx), errTwice) {
		err = errTwice
	}
	return resp, wrote.Load(), err
}

// send gives the request to the transport. Any connection takes a short body at once.
func (t *trip) send(transport http.RoundTripper, out *http.Request) (*http.Response, error) {
	if t.body == nil || t.body.keeps && len(t.body.kept) <= http1.MaxBodySize {
		return transport.RoundTrip(out)
	}
	return upload(transport, out, t.body)
}

// replayed reports whether net/http's transport may send a request once more by itself (see http.Transport).
func replayed(r *http.Request) bool {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return true
	}
	return r.Header["Idempotency-Key"] != nil || r.Header["X-Idempotency-Key"] != nil
}

// answered decides on an answer: whether it counts against the instance, and whether another one is asked in its place.
func (t *trip) answered(e balance.Attempt, resp *http.Response) (again bool) {
	if t.call != nil {
		return t.call.answered(e, resp)
	}
	if !failed(resp.StatusCode) || t.service.adapted != nil { // what a module of ours answers is its answer
		if t.streams {
			e.Works() // its end may be hours away
		}
		if failed(resp.StatusCode) {
			e.Erred()
		} else {
			e.Answered()
		}
		resp.Body = &counted{body: resp.Body, entry: e, sent: t.body, client: resp.Request.Context(), clock: errandOf(resp.Request.Context()).clock}
		return false
	}
	e.Done(balance.Failed)
	if !t.mayRepeat(resp.Request.Context()) {
		return false
	}
	_, _ = io.CopyN(io.Discard, resp.Body, drained) // so that the connection can be used again
	_ = resp.Body.Close()                           // its answer is of no interest any more
	return true
}

// failed reports whether a status is a fault of the instance. 501 and 505 are answers to what was asked.
func failed(code int) bool {
	return code >= 500 && code != http.StatusNotImplemented && code != http.StatusHTTPVersionNotSupported
}

// outcome is what an attempt that got no response tells of its instance.
func (t *trip) outcome(ctx context.Context, err error, took time.Duration) balance.Outcome {
	if t.call != nil {
		return t.call.outcome(codes.Unknown, err)
	}
	_, tooLarge := errors.AsType[*http.MaxBytesError](err)
	_, client := errors.AsType[*clientError](err)
	switch {
	case took < balance.HangThreshold && !unreached(err) && errors.Is(context.Cause(ctx), errLate):
		return balance.Late
	case t.client.Err() != nil, ctx.Err() != nil && (took < balance.HangThreshold || dismissed(ctx) != nil), tooLarge, client:
		return balance.Unknown
	case unreached(err):
		return balance.Unreached
	case ctx.Err() != nil:
		return balance.Failed
	default:
		return balance.Broken
	}
}

// unsent reports whether nobody can have got the request: there was no connection, and no body was taken either.
func (t *trip) unsent(err error) bool {
	return unreached(err) && (t.body == nil || !t.body.lost())
}

// mayRepeat reports whether the request may be made once more, and counts it.
func (t *trip) mayRepeat(ctx context.Context) bool {
	if !t.repeatable || t.repeated || ctx.Err() != nil || t.body != nil && t.body.lost() || !t.another() || !t.service.budget.Take() {
		return false
	}
	t.repeated = true
	t.service.retried.Add(1)
	return true
}

// another reports whether there is an instance that was not tried, of a version that is meant to get requests.
func (t *trip) another() bool {
	return t.service.members.Load().anyServing(func(s balance.State) bool {
		return !slices.ContainsFunc(t.tried, func(e *balance.Entry) bool { return e.Instance().ID == s.Instance.ID })
	})
}
