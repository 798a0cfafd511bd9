package proxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"

	"holon/modules/gateway/internal/routes"
	"holon/transport/adapter"
	"holon/transport/balance"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/web"
)

// grpcForwarder forwards the admitted calls of a gRPC route.
type grpcForwarder struct {
	route        *routes.Compiled
	service      *Service
	admission    Admission
	authorizer   *authorizer
	rewriter     *rewriter
	errors       *errorWriter
	unaryMethods unaryMethods
}

// serve serves a call that has passed authentication and the rate limits.
func (g *grpcForwarder) serve(w http.ResponseWriter, r *http.Request, who contract.Principal) {
	c := &call{forwarder: g, unary: g.unaryMethods.has(r.URL.Path)}
	ctx, cancel := context.WithCancelCause(context.WithValue(r.Context(), errandKey{}, &c.errand))
	defer cancel(nil)
	if given := r.Header[grpcTimeout]; given != nil {
		timeout, ok := parseTimeout(given[0])
		if !ok {
			web.WriteProblem(w, r, status.New(status.Malformed, "", "grpc-timeout must be up to 8 digits and one of the units H, M, S, m, u, n, not %.32q", given[0]))
			return
		}
		var stop context.CancelFunc
		c.deadline, c.slack = web.Arrived(w).Add(timeout), min(timeout/10, mostSlack)
		ctx, stop = context.WithDeadline(ctx, c.deadline)
		defer stop()
	}
	done, err := g.admission.EnterOut(ctx, r, g.route, who)
	if err != nil {
		web.WriteProblem(w, r, err)
		return
	}
	c.ctx, c.body = ctx, newReplay(r.Body)
	defer c.body.close(w)
	c.life.start(r.Context(), c.body, g.route.Timeout, cancel, done)
	defer c.life.end()
	if !c.unary {
		c.life.leave(0)
	}
	defer g.authorizer.confirm(r, c.life.stop)()
	c.trip = trip{service: g.service, repeatable: isRepeatable(g.route, r), client: r.Context(), call: c}
	c.errand = errand{who: who, id: w.Header().Get(web.RequestIDHeader), trip: &c.trip}
	g.service.budget.Earn()
	c.forward(w, r.WithContext(ctx))
}

// mostMethods bounds how many unary methods a route remembers.
const mostMethods = 1024

// unaryMethods are the gRPC methods of a route whose last successful call had one message in each direction. A request does not show its kind,
// and only such calls may count towards the service's concurrency limit: a few dozen quiet streams would use it up.
type unaryMethods struct {
	mu    sync.RWMutex
	paths map[string]struct{}
}

func (u *unaryMethods) has(path string) bool {
	u.mu.RLock()
	defer u.mu.RUnlock()
	_, ok := u.paths[path]
	return ok
}

func (u *unaryMethods) set(path string, unary bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case !unary:
		delete(u.paths, path)
	case u.paths == nil:
		u.paths = map[string]struct{}{strings.Clone(path): {}}
	case len(u.paths) < mostMethods:
		u.paths[strings.Clone(path)] = struct{}{}
	}
}

// call is one gRPC call on its way through a route.
type call struct {
	forwarder *grpcForwarder
	errand    errand
	trip      trip
	life      lifetime
	ctx       context.Context
	// deadline is the client's, zero for none.
	deadline time.Time
	// slack is how long before the deadline a cancellation counts as the deadline: the client's timer starts first.
	slack time.Duration
	// unary says that the method is known to be so.
	unary bool
	body  *replay
	// sent says that the headers of the current attempt were written.
	sent atomic.Bool
	// entry is the instance that has responded.
	entry balance.Attempt
}

// forward sends the call, passes its response on, and reports the outcome.
func (c *call) forward(w http.ResponseWriter, r *http.Request) {
	out := c.forwarder.rewriter.outgoing(r, r.Header)
	out.Header["Te"] = []string{"trailers"}
	out.RequestURI = ""
	resp, err := c.trip.RoundTrip(out)
	code := codes.Unknown
	if err == nil {
		outcome := balance.Unknown // if a middleware's writer panics
		defer func() { c.entry.Done(outcome) }()
		reset := sync.OnceFunc(func() { _ = resp.Body.Close() }) // a stream that has ended stays so
		defer reset()
		defer context.AfterFunc(c.ctx, reset)() // net/http does not watch the context while it sends the request
		code, err = c.respond(w, resp)
		outcome = c.outcome(code, err)
	}
	if err != nil {
		c.life.leave(c.load(c.refuse(w, r, err), err))
		return
	}
	c.life.leave(c.load(web.NoteGRPC(w, uint32(code)), nil))
	requests, _ := c.body.state()
	if unary := requests == 1 && c.life.messages() == 1; code == codes.OK && unary != c.unary {
		c.forwarder.unaryMethods.set(r.URL.Path, unary)
	}
}

// mostRefusals is how often a call is sent to one instance that says that it did nothing of it.
const mostRefusals = 3

// carry sends the call to the instance that it names. A connection that the service gives up is no reason to choose another instance.
func (c *call) carry(out *http.Request) (resp *http.Response, sent bool, err error) {
	out = out.WithContext(httptrace.WithClientTrace(c.ctx, &httptrace.ClientTrace{WroteHeaders: func() { c.sent.Store(true) }}))
	at := c.trip.at
	slow := time.AfterFunc(balance.HangThreshold, func() { c.trip.service.checkFrozen(at) })
	defer func() {
		if slow.Stop() && err != nil && c.ctx.Err() != nil {
			c.trip.service.checkFrozen(at)
		}
	}()
	for range mostRefusals {
		if out.Body = c.body.attempt(); out.Body == nil {
			break
		}
		conn, err := c.trip.service.carrier.pool.http2.reserve(c.ctx, out.URL)
		if err != nil {
			return nil, false, err
		}
		if !c.deadline.IsZero() {
			out.Header[grpcTimeout] = []string{formatTimeout(time.Until(c.deadline))}
		}
		c.sent.Store(false)
		resp, err = conn.RoundTrip(out)
		if unsendable := c.unsendable(err); unsendable != nil {
			c.trip.repeatable = false
			return nil, true, unsendable
		}
		if err == nil || c.ctx.Err() != nil || c.sent.Load() && !unprocessed(err) {
			c.trip.repeatable = c.trip.repeatable && !c.body.lost()
			return resp, true, err
		}
	}
	if c.body.lost() {
		c.trip.repeatable = false
		return nil, true, errTurnedAway
	}
	return nil, false, errRefused{"it takes no new calls"}
}

// unsendable returns a refusal if net/http has not sent a call because of its metadata, else nil. It has no types for these errors.
func (c *call) unsendable(err error) *gatewayError {
	switch {
	case err == nil, c.sent.Load():
		return nil
	case strings.Contains(err.Error(), "header list larger"):
		return &gatewayError{http.StatusRequestHeaderFieldsTooLarge, "metadata_too_large", "the metadata is larger than service " + c.forwarder.route.Name + " accepts"}
	case strings.Contains(err.Error(), "invalid header"):
		return &gatewayError{http.StatusBadRequest, "malformed", "the metadata, or a claim of the token, has a control character"}
	}
	return nil
}

// errTurnedAway says that an instance did nothing of a call of which the gateway no longer has the beginning.
var errTurnedAway = errors.New("it takes no new calls")

// answered takes the response of an instance, or has another one asked in its place.
func (c *call) answered(e balance.Attempt, resp *http.Response) (again bool) {
	if code, _ := statusIn(resp.Header); code == codes.Unavailable || failed(resp.StatusCode) {
		_ = resp.Body.Close() // the headers say it all, and the body must not change any more
		resp.Body = http.NoBody
		if !c.body.lost() && c.trip.mayRepeat(c.ctx) {
			e.Done(balance.Failed)
			return true
		}
	}
	c.entry = e
	e.Answered()
	c.body.commit()
	c.life.responded(e)
	return false
}

// gatewayError is a refusal that is ready to be sent. The HTTP status decides on the grpc-status, and on whether the instance has failed.
type gatewayError struct {
	httpStatus   int
	code, detail string
}

func (e *gatewayError) Error() string { return e.detail }

// notGRPC is for a response that gRPC clients cannot read.
func (c *call) notGRPC(httpStatus int, format string, args ...any) error {
	return &gatewayError{httpStatus, "bad_gateway", "service " + c.forwarder.route.Name + " " + fmt.Sprintf(format, args...)}
}

// respond passes a response on, and returns its status. After an error the client has got none.
func (c *call) respond(w http.ResponseWriter, resp *http.Response) (codes.Code, error) {
	code, trailersOnly := statusIn(resp.Header)
	switch mediaType := resp.Header.Get("Content-Type"); {
	case trailersOnly:
	case resp.StatusCode >= http.StatusBadRequest:
		return code, c.notGRPC(resp.StatusCode, "answered with HTTP status %d and no grpc-status", resp.StatusCode)
	case resp.StatusCode != http.StatusOK || !strings.HasPrefix(mediaType, "application/grpc"):
		return code, c.notGRPC(http.StatusBadGateway, "does not speak gRPC: it answered with HTTP status %d and Content-Type %.64q", resp.StatusCode, mediaType)
	}
	head := w.Header()
	delete(head, "X-Content-Type-Options")
	adapter.DropHop(resp.Header)
	c.forwarder.rewriter.dropOwn(resp.Header)
	head["Date"] = nil // clients would take it, and a length, for metadata
	add(head, resp.Header)
	head["Content-Length"] = nil
	w.WriteHeader(http.StatusOK)
	if trailersOnly {
		return code, nil // without a flush, the headers end the stream
	}
	if err := c.copyMessages(w, resp.Body); err != nil {
		return code, err
	}
	code, found := statusIn(resp.Trailer)
	if !found {
		return code, c.notGRPC(http.StatusInternalServerError, "ended its response without a grpc-status")
	}
	c.forwarder.rewriter.dropOwn(resp.Trailer)
	for name, values := range resp.Trailer {
		head[http.TrailerPrefix+name] = values
	}
	return code, nil
}

// copyMessages sends the headers, and then each piece as it comes.
func (c *call) copyMessages(w http.ResponseWriter, body io.Reader) error {
	control := http.NewResponseController(w)
	buffer := buffers.pool.Get().(*[]byte)
	defer buffers.pool.Put(buffer)
	for {
		if err := control.Flush(); err != nil {
			return &clientError{err}
		}
		read, err := body.Read(*buffer)
		n, stopped := c.life.pass((*buffer)[:read])
		if _, err := w.Write((*buffer)[:n]); err != nil {
			return &clientError{err}
		}
		switch {
		case err == io.EOF && n == read:
			return nil
		case stopped != nil:
			return stopped
		case err != nil:
			return err
		}
	}
}

// mostSlack bounds a call's slack.
const mostSlack = 50 * time.Millisecond

// expired reports whether the call has ended at its deadline, whoever noticed first.
func (c *call) expired() bool { return !c.deadline.IsZero() && time.Until(c.deadline) <= c.slack }

// fairWait is how long a service must have owed a message for a missed deadline to count against its version. Clients choose their deadlines,
// and a stream often lasts until its deadline by design.
const fairWait = 100 * time.Millisecond

// outcome is what a call tells of its instance. It ended with the service's code, or else with err.
func (c *call) outcome(code codes.Code, err error) balance.Outcome {
	_, client := errors.AsType[*clientError](err)
	ready, isReady := errors.AsType[*gatewayError](err)
	switch {
	case err != nil && c.ctx.Err() == nil && unreached(err):
		return balance.Unreached
	case err == nil && code == codes.DeadlineExceeded && !c.deadline.IsZero(), (err != nil || code == codes.Canceled) && c.expired():
		switch waited := c.life.waited(c.deadline); {
		case waited >= c.forwarder.route.Timeout:
			return balance.Failed
		case waited >= fairWait, time.Until(c.deadline) >= fairWait: // the second is a timeout of the service's own
			return balance.Late
		}
		return balance.Unknown
	case isReady && !failed(ready.httpStatus):
		return balance.Unknown
	case client, err != nil && c.ctx.Err() != nil, err == nil && code == codes.Canceled, resetBy(err) == http2.ErrCodeCancel, errors.Is(err, errTurnedAway):
		return balance.Unknown
	case isReady, resetBy(err) != http2.ErrCodeNo:
		return balance.Failed
	case err != nil:
		return balance.Broken
	}
	switch code {
	case codes.Unknown, codes.Internal, codes.Unavailable, codes.DataLoss, codes.DeadlineExceeded:
		return balance.Failed
	default:
		return balance.Worked
	}
}

// load is the status for the service's concurrency limit, which 503 and 504 lower. What the service is not to blame for must not.
func (c *call) load(httpStatus int, err error) int {
	if httpStatus == http.StatusGatewayTimeout && !c.deadline.IsZero() && c.life.waited(c.deadline) < c.forwarder.route.Timeout || errors.Is(err, errLeaving) {
		return 0
	}
	return httpStatus
}

// resetBy returns the code with which a stream was reset, NO_ERROR for other errors.
func resetBy(err error) http2.ErrCode {
	if err == nil { // this saves the allocation of reset
		return http2.ErrCodeNo
	}
	var reset http2.StreamError
	errors.As(err, &reset)
	return reset.Code
}

// refuse ends the call with a status of the gateway's, and returns the HTTP status that stands for it.
func (c *call) refuse(w http.ResponseWriter, r *http.Request, err error) int {
	name := c.forwarder.route.Name
	refusal := func(httpStatus int, code, detail string) int {
		web.WriteRefusal(w, r, httpStatus, code, detail)
		return httpStatus
	}
	problem := func(err error) int {
		web.WriteProblem(w, r, err)
		return status.CodeOf(err).HTTP()
	}
	_, client := errors.AsType[*clientError](err)
	ready, isReady := errors.AsType[*gatewayError](err)
	nobody, isNobody := errors.AsType[*errNobody](err)
	switch {
	case dismissed(c.ctx) != nil:
		return problem(dismissed(c.ctx))
	case errors.Is(context.Cause(c.ctx), errLeaving):
		return refusal(http.StatusServiceUnavailable, "stopping", "the gateway is stopping: make the call again")
	case isReady:
		return refusal(ready.httpStatus, ready.code, ready.detail)
	case isNobody && c.ctx.Err() == nil:
		return problem(c.forwarder.errors.unavailable(nobody.last))
	case c.expired():
		return refusal(http.StatusGatewayTimeout, "deadline_exceeded", "service "+name+" did not finish within the deadline of the call (grpc-timeout): the call may have taken effect")
	case client, c.ctx.Err() != nil:
		return problem(status.New(status.Canceled, "", "the client went away"))
	case errors.Is(err, errTurnedAway):
		return problem(status.New(status.Unavailable, "service_unavailable", "service %s is not available: %v", name, err))
	case strings.Contains(err.Error(), "header list larger"):
		return refusal(http.StatusInternalServerError, "bad_gateway", "service "+name+" "+c.forwarder.errors.causeOf(err))
	}
	switch code := resetBy(err); code {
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
