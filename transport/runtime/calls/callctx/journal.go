package callctx

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// These constants limit how many calls are stored for one request. Further calls are only counted.
const (
	maxListedCalls = 32
	// These two limits apply while a request's nested calls are recorded too. The first maxCallsWithRepeats calls are all stored.
	// After that, only the first call of each method is stored, up to maxMeasuredCalls in total. A long loop thus does not hide the
	// calls after it.
	maxCallsWithRepeats = 128
	maxMeasuredCalls    = 256
)

// Call describes one call that was made on behalf of a request.
type Call struct {
	Method string `json:"method"`
	// Place is "local" if the called module ran in the caller's process, and otherwise "remote".
	Place string `json:"place"`
	// Start is the time from the start of the request to the start of the call. Took is the call's duration.
	Start time.Duration `json:"start_ns"`
	Took  time.Duration `json:"took_ns"`
	// Code is "ok" for a successful call. For a failed call it is the error's reason, or the name of its code if it has no reason.
	Code string `json:"code"`
	// Caller is the module that made the call.
	Caller string `json:"caller,omitempty"`
}

// Journal records the calls to modules that one request makes, and the request's error code.
//
// A Journal normally lists only the calls that this process makes. After [Journal.Measure] it also holds their nested calls on other
// nodes. All methods work on a nil Journal, which records nothing.
type Journal struct {
	startedAt time.Time
	measured  atomic.Bool

	// mu guards the fields below. Goroutines that a request has started may still make calls after the response, while the journal is
	// being read.
	mu sync.Mutex
	// tree holds the calls in the order in which they ended. size is the number of calls that it stores at all levels.
	tree Tree
	size int
	code string
	// inlineCall is the initial backing array of tree.Calls. It saves an allocation, because most requests make only one call.
	inlineCall [1]Branch
}

// journalContext is a context that embeds the record of a request's calls, so that the two need only one allocation.
type journalContext struct {
	requestValuesContext
	journal Journal
}

// WithJournal starts to record a request's calls to modules. It returns the context to make the calls with, and the Journal that
// records them. began is the time at which the request started.
func WithJournal(ctx context.Context, began time.Time) (context.Context, *Journal) {
	j := &journalContext{requestValuesContext: requestValuesContext{Context: ctx, requestValues: *requestValuesOf(ctx)}}
	j.journal.startedAt = began
	j.requestValuesContext.journal = &j.journal
	return &j.requestValuesContext, &j.journal
}

// JournalOf returns the Journal that records the calls of the context's request, or nil if they are not recorded.
func JournalOf(ctx context.Context) *Journal { return requestValuesOf(ctx).journal }

// Measure makes the journal record nested calls too, as a [Tree], until [Journal.End] is called.
func (j *Journal) Measure() {
	if j != nil {
		j.measured.Store(true)
	}
}

// Measured reports whether nested calls are recorded too. If so, the handler of each call records its own calls, on whichever node it
// runs. The nested calls appear in Branch.Inside.
func (j *Journal) Measured() bool { return j != nil && j.measured.Load() }

// AddCall records a call that began at started and has no nested calls.
func (j *Journal) AddCall(started time.Time, c Call) { j.Add(started, Branch{Call: c, Served: c.Took}) }

// Add records a call that began at started, together with its nested calls. Once the limit on stored calls is reached, Add only counts
// further calls.
func (j *Journal) Add(started time.Time, b Branch) {
	if j == nil {
		return
	}
	b.Start = started.Sub(j.startedAt)
	size, limit := 1+b.Inside.countStoredCalls(), maxListedCalls
	if j.Measured() {
		limit = maxMeasuredCalls
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.size >= limit || j.size+size > maxCallsWithRepeats {
		if previous := j.lastCallOf(b.Method); previous != nil {
			previous.Again++
			j.tree.More += 1 + b.Inside.Count()
			return
		}
	}
	switch {
	case j.size >= limit:
		j.tree.More += 1 + b.Inside.Count()
		return
	case j.size+size > limit:
		b.Inside, size = Tree{More: b.Inside.Count()}, 1
	}
	if j.tree.Calls == nil {
		j.tree.Calls = j.inlineCall[:0]
	}
	j.tree.Calls, j.size = append(j.tree.Calls, b), j.size+size
}

// lastCallOf returns the last stored call of a method, or nil if there is none. The caller holds j.mu.
func (j *Journal) lastCallOf(method string) *Branch {
	for i := len(j.tree.Calls) - 1; i >= 0; i-- {
		if j.tree.Calls[i].Method == method {
			return &j.tree.Calls[i]
		}
	}
	return nil
}

// End stops the recording of nested calls, and returns the finished calls in the order in which they began. A stream or a goroutine
// may keep using the context afterwards, and no longer pays for the recording.
func (j *Journal) End() Tree {
	if j != nil {
		j.measured.Store(false)
	}
	t := j.snapshot()
	slices.SortStableFunc(t.Calls, func(a, b Branch) int { return cmp.Compare(a.Start, b.Start) })
	return t
}

func (j *Journal) snapshot() Tree {
	if j == nil {
		return Tree{}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	return Tree{Calls: slices.Clone(j.tree.Calls), More: j.tree.More}
}

// Calls returns the request's first 32 calls, including nested calls, in the order in which they ended. more is the number of further
// calls.
func (j *Journal) Calls() (calls []Call, more int) {
	t := j.snapshot()
	calls = t.appendAllCalls(nil, 0)
	if len(calls) > len(t.Calls) { // the nested calls of parallel calls may interleave
		slices.SortStableFunc(calls, func(a, b Call) int { return cmp.Compare(a.Start+a.Took, b.Start+b.Took) })
	}
	calls = slices.Clone(calls[:min(len(calls), maxListedCalls)])
	return calls, t.Count() - len(calls)
}

// Fail records the error code of the request's response.
func (j *Journal) Fail(code string) {
	if j == nil {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.code = code
}

// Code returns the last code that was passed to Fail, or "" if the request has not failed.
func (j *Journal) Code() string {
	if j == nil {
		return ""
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.code
}
