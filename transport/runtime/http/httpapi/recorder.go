package httpapi

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"holon/transport/runtime/calls/callctx"
)

// A Recorder keeps requests for 15 minutes. It keeps at most 200 each of server failures, client failures, slow requests and refused
// tokens.
const (
	ringSize          = 200
	retention         = 15 * time.Minute
	maxRecordedPath   = 256
	maxRecordedMethod = 32
)

// The kinds of recorded requests.
const (
	// Failed requests ended with a status of 500 or more, with 408, 413, 429 or 499, or with an aborted response.
	Failed = "failed"
	// Slow requests did not fail, but took longer than the Recorder's threshold. The time in which the client sent the body or read
	// the response does not count.
	Slow = "slow"
	// Refused requests had a token or an API key that was invalid, or that did not permit the request.
	Refused = "refused"
)

// Request is the record of a request that failed, was slow or was refused. It shows where the request's time went.
type Request struct {
	Time time.Time `json:"time"`
	// Kind is Failed, Slow or Refused.
	Kind   string `json:"kind"`
	Method string `json:"method"`
	// Route is the pattern of the request's route, or "none" if no route matched.
	Route string `json:"route"`
	// Path is valid UTF-8 of at most 256 bytes. The query is left out, since it may contain personal data.
	Path string `json:"path"`
	// Status is 0 if the response was aborted before it began.
	Status int `json:"status"`
	// Code is the error code of the response. For an aborted response it is "upstream_timeout", "aborted" or "panicked".
	Code string `json:"code,omitempty"`
	// Why explains the failure in a sentence, if the reason is known.
	Why  string        `json:"why,omitempty"`
	Took time.Duration `json:"took_ns"`
	// Waited is the part of Took that was spent waiting for the request body. Read is the part spent waiting for the client to read
	// the response.
	Waited    time.Duration `json:"waited_ns,omitempty"`
	Read      time.Duration `json:"read_ns,omitempty"`
	TraceID   string        `json:"trace_id"`
	RequestID string        `json:"request_id"`
	// Subject is the caller's ID. It is empty if the caller is not authenticated.
	Subject string `json:"subject,omitempty"`
	// Tenant is the ID of the tenant that the request had after the middleware of a module with tenants.
	Tenant string `json:"tenant,omitempty"`
	// Calls are the calls to modules, in the order in which they ended. MoreCalls counts the further calls that were not kept.
	Calls     []callctx.Call `json:"calls,omitempty"`
	MoreCalls int            `json:"more_calls,omitempty"`
}

// Recorder keeps the failed, slow and refused requests of the last minutes in memory, for operators. Each kind has its own buffer.
// Client errors and server errors also have separate buffers, so that a flood of client errors cannot evict the server errors.
type Recorder struct {
	slowThreshold time.Duration

	mu sync.Mutex
	// Each kind of request has a buffer, and failures are divided by whose fault they were. mu guards the buffers and waiters.
	serverFailures, clientFailures, slowRequests, refusedRequests requestRing
	// waiters holds, by trace ID, the channels on which callers of Await wait for a request. waiterCount is their number, and lets a
	// request skip the lock while it is 0.
	waiters     map[string]chan<- Request
	waiterCount atomic.Int64
}

// NewRecorder returns a recorder that counts a request as slow if it takes longer than slowThreshold. With 0, no request is slow.
func NewRecorder(slowThreshold time.Duration) *Recorder {
	return &Recorder{slowThreshold: slowThreshold}
}

// Filter selects recorded requests. The zero Filter selects all.
type Filter struct {
	// Kind is Failed, Slow, Refused, or "" for all.
	Kind string
	// Route is a route's pattern, or "" for all.
	Route string
	// TraceID selects the requests of one trace. "" selects all.
	TraceID string
	// Limit is the maximum number of results. 0 means no limit.
	Limit int
}

func (f Filter) matches(q *Request) bool {
	return (f.Kind == "" || f.Kind == q.Kind) && (f.Route == "" || f.Route == q.Route) && (f.TraceID == "" || f.TraceID == q.TraceID)
}

// List returns copies of the requests that match f, sorted by start time with the newest first. It also erases expired records.
func (r *Recorder) List(f Filter) []Request {
	r.mu.Lock()
	defer r.mu.Unlock()
	oldest, out := time.Now().Add(-retention), []Request(nil)
	for _, buffer := range []*requestRing{&r.serverFailures, &r.clientFailures, &r.slowRequests, &r.refusedRequests} {
		for i := range buffer.requests {
			if q := &buffer.requests[(buffer.next+i)%ringSize]; q.Time.Add(q.Took).Before(oldest) {
				*q = Request{}
			} else if f.matches(q) {
				out = append(out, *q)
			}
		}
	}
	slices.SortStableFunc(out, func(a, b Request) int { return b.Time.Compare(a.Time) })
	if f.Limit > 0 && len(out) > f.Limit {
		out = out[:f.Limit]
	}
	for i := range out {
		out[i].Calls = slices.Clone(out[i].Calls)
	}
	return out
}

// classify decides whether a finished request counts as failed, slow or refused. It returns the buffer in which to keep the request,
// and the name of that kind. The buffer is nil for any other request.
func (r *Recorder) classify(state *requestState, httpStatus int) (*requestRing, string) {
	switch {
	case state.abortCode != "" && state.abortCode != codeAborted, httpStatus >= http.StatusInternalServerError:
		return &r.serverFailures, Failed
	case state.abortCode == codeAborted, httpStatus == http.StatusRequestTimeout, httpStatus == http.StatusTooManyRequests, httpStatus == statusClientGone,
		httpStatus == http.StatusRequestEntityTooLarge:
		return &r.clientFailures, Failed
	case state.denialCode != "":
		return &r.refusedRequests, Refused
	case r.slowThreshold > 0 && state.duration-state.bodyWait-state.responseWait > r.slowThreshold:
		return &r.slowRequests, Slow
	default:
		return nil, ""
	}
}

// add stores a request in a buffer, in place of the oldest entry.
func (r *Recorder) add(buffer *requestRing, q Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	buffer.requests[buffer.next] = q
	buffer.next = (buffer.next + 1) % ringSize
}

// truncateText returns a copy of at most the first maxBytes bytes of s, without splitting a character. It replaces invalid UTF-8,
// because trace collectors reject a whole batch that contains any.
func truncateText(s string, maxBytes int) string {
	s = strings.ToValidUTF8(s, "\uFFFD")
	return strings.Clone(strings.ToValidUTF8(s[:min(len(s), maxBytes)], "")) // drops a character that was cut in half
}

// Await returns a channel that receives the record of the next request with this trace ID, even if that request succeeds quickly. Call
// stop when you no longer wait.
func (r *Recorder) Await(traceID string) (result <-chan Request, stop func()) {
	ch := make(chan Request, 1)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.waiters == nil {
		r.waiters = make(map[string]chan<- Request)
	}
	r.waiters[traceID] = ch
	r.waiterCount.Add(1)
	return ch, func() { r.takeTraceWaiter(traceID) }
}

// takeWaiterForContext removes and returns the channel that Await has registered for the context's trace ID. Usually there is none,
// and it returns nil.
func (r *Recorder) takeWaiterForContext(ctx context.Context) chan<- Request {
	if r.waiterCount.Load() == 0 {
		return nil
	}
	return r.takeTraceWaiter(trace.SpanContextFromContext(ctx).TraceID().String())
}

// takeTraceWaiter removes and returns the channel that Await has registered for a trace ID, or nil if there is none.
func (r *Recorder) takeTraceWaiter(traceID string) chan<- Request {
	r.mu.Lock()
	defer r.mu.Unlock()
	ch := r.waiters[traceID]
	if ch != nil {
		delete(r.waiters, traceID)
		r.waiterCount.Add(-1)
	}
	return ch
}

// requestRing is a fixed-size ring buffer of the latest requests of one kind. Unused entries are zero.
type requestRing struct {
	requests [ringSize]Request
	// next is the index of the oldest entry, which the next request overwrites.
	next int
}
