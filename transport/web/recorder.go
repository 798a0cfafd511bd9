package web

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
)

// What a Recorder keeps at the most, of the last 15 minutes: 200 requests that failed by our fault, 200 that did by the
// client's, 200 slow ones, and 200 whose token was refused.
const (
	ringSize          = 200
	retention         = 15 * time.Minute
	maxRecordedPath   = 256
	maxRecordedMethod = 32
)

// The kinds of requests that are kept.
const (
	// Failed requests were answered with a status of 500 or more, with 408, 429 or 499, or not to the end.
	Failed = "failed"
	// Slow requests took longer than a Recorder was told, not counting what the client took to send the body and to read
	// the answer, and did not fail.
	Slow = "slow"
	// Refused requests came with a token or an API key that was not good, or not for this.
	Refused = "refused"
)

// Request is a request that failed or was slow, and where its time went.
type Request struct {
	Time time.Time `json:"time"`
	// Kind is Failed, Slow or Refused.
	Kind   string `json:"kind"`
	Method string `json:"method"`
	// Route is its pattern, "none" where no route took the request.
	Route string `json:"route"`
	// Path is text, is cut after 256 bytes and has no query, which may be about persons.
	Path string `json:"path"`
	// Status is 0 for an answer that broke off before it began.
	Status int `json:"status"`
	// Code is the problem's; "upstream_timeout", "aborted" or "panicked" for an answer that broke off.
	Code string `json:"code,omitempty"`
	// Why says in a sentence what went wrong, where that is known.
	Why  string        `json:"why,omitempty"`
	Took time.Duration `json:"took_ns"`
	// Waited is the part of Took in which the client sent the body, Read that in which it took the answer.
	Waited    time.Duration `json:"waited_ns,omitempty"`
	Read      time.Duration `json:"read_ns,omitempty"`
	TraceID   string        `json:"trace_id"`
	RequestID string        `json:"request_id"`
	// Subject is the user's id, "" for nobody that is known.
	Subject string `json:"subject,omitempty"`
	// Calls are in the order in which they ended; MoreCalls is how many were too many to keep.
	Calls     []contract.Call `json:"calls,omitempty"`
	MoreCalls int             `json:"more_calls,omitempty"`
}

// Recorder keeps the failed, the slow and the refused requests of the last minutes in memory. Neither kind pushes out the other, and
// what clients cause, of which they can make as many as they like, pushes out no fault of ours.
type Recorder struct {
	slowThreshold time.Duration

	mu sync.Mutex
	// serverFailures and theirs have failed, by whose fault; late were slow, and denied refused.
	serverFailures, clientFailures, slowRequests, refusedRequests requestRing
	// waiters are told a request of a trace; awaiting is how many there are.
	waiters     map[string]chan<- Request
	waiterCount atomic.Int64
}

// NewRecorder returns a recorder for which a request is slow that takes longer than slow; 0 means that none is.
func NewRecorder(slow time.Duration) *Recorder { return &Recorder{slowThreshold: slow} }

// Filter says which requests are wanted; the zero Filter is all.
type Filter struct {
	// Kind is Failed, Slow, Refused, or "" for all.
	Kind string
	// Route is a pattern, "" for all.
	Route string
	// TraceID is that of one request, "" for all.
	TraceID string
	// Limit is how many at the most, 0 for all.
	Limit int
}

func (f Filter) matches(q *Request) bool {
	return (f.Kind == "" || f.Kind == q.Kind) && (f.Route == "" || f.Route == q.Route) && (f.TraceID == "" || f.TraceID == q.TraceID)
}

// List returns requests, newest first by their beginning. They are copies that share nothing.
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

// classify returns where a request is kept and as what kind, nil for one that is not.
func (r *Recorder) classify(v *requestState, httpStatus int) (*requestRing, string) {
	switch {
	case v.abortCode != "" && v.abortCode != codeAborted, httpStatus >= http.StatusInternalServerError:
		return &r.serverFailures, Failed
	case v.abortCode == codeAborted, httpStatus == http.StatusRequestTimeout, httpStatus == http.StatusTooManyRequests, httpStatus == statusClientGone:
		return &r.clientFailures, Failed
	case v.denialCode != "":
		return &r.refusedRequests, Refused
	case r.slowThreshold > 0 && v.duration-v.bodyWait-v.responseWait > r.slowThreshold:
		return &r.slowRequests, Slow
	default:
		return nil, ""
	}
}

func (r *Recorder) add(buffer *requestRing, q Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	buffer.requests[buffer.next] = q
	buffer.next = (buffer.next + 1) % ringSize
}

// truncateText returns a copy of the first n bytes of s, and keeps its last character whole. What is no text in it is replaced:
// collectors of traces refuse everything that comes together with it.
func truncateText(s string, n int) string {
	s = strings.ToValidUTF8(s, "\uFFFD")
	if len(s) > n {
		for n > 0 && !utf8.RuneStart(s[n]) {
			n--
		}
		s = s[:n]
	}
	return strings.Clone(s)
}

// Await has the next request of a trace told to whoever asks, however it went, beside what is kept anyway. Stop says that nobody waits for
// it any more.
func (r *Recorder) Await(traceID string) (result <-chan Request, stop func()) {
	ch := make(chan Request, 1)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.waiters == nil {
		r.waiters = make(map[string]chan<- Request)
	}
	r.waiters[traceID] = ch
	r.waiterCount.Add(1)
	return ch, func() { r.takeWaiter(traceID) }
}

// waiterFor returns who waits for a request, nil for nobody, as is usual.
func (r *Recorder) waiterFor(ctx context.Context) chan<- Request {
	if r.waiterCount.Load() == 0 {
		return nil
	}
	return r.takeWaiter(trace.SpanContextFromContext(ctx).TraceID().String())
}

// takeWaiter returns who waits for a request of a trace, and forgets it.
func (r *Recorder) takeWaiter(traceID string) chan<- Request {
	r.mu.Lock()
	defer r.mu.Unlock()
	ch := r.waiters[traceID]
	if ch != nil {
		delete(r.waiters, traceID)
		r.waiterCount.Add(-1)
	}
	return ch
}

// requestRing holds the last requests of one kind; its memory does not grow.
type requestRing struct {
	requests [ringSize]Request
	// next is where the next one goes.
	next int
}
