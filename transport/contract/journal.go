package contract

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// How many calls a journal keeps. It counts the others.
const (
	maxListedCalls = 32
	// A measured journal takes any call up to maxCallsWithRepeats. Up to maxMeasuredCalls it then takes only the first call of each method, so that a
	// long loop does not hide what follows it.
	maxCallsWithRepeats = 128
	maxMeasuredCalls    = 256
)

// Call is one call made on behalf of a request.
type Call struct {
	Method string `json:"method"`
	// Place is where the owner ran, local or remote.
	Place string `json:"place"`
	// Start counts from the request's own.
	Start time.Duration `json:"start_ns"`
	Took  time.Duration `json:"took_ns"`
	// Code is "ok", or the reason of the failure, or its code where it has none.
	Code string `json:"code"`
	// Caller is the module that made the call.
	Caller Caller `json:"caller,omitempty"`
}

// Journal records the calls of one request, and how the request failed. It lists the calls that this process makes, unless it is
// [Journal.Measured]. A nil Journal takes everything and keeps nothing.
type Journal struct {
	startedAt time.Time
	measured  atomic.Bool

	// mu, because what a request has started may go on calling after its answer, while somebody reads.
	mu sync.Mutex
	// tree has its calls in the order in which they ended, and size is how many it holds at all levels.
	tree Tree
	size int
	code string
	// inlineCall is room for the call of most requests.
	inlineCall [1]Branch
}

// journalContext is a journal together with the context that carries it, so that a request pays for one piece of memory.
type journalContext struct {
	scopeContext
	journal Journal
}

// WithJournal returns a context whose calls are noted, and where. began is the start of the request.
func WithJournal(ctx context.Context, began time.Time) (context.Context, *Journal) {
	j := &journalContext{scopeContext: scopeContext{Context: ctx, scope: *scopeOf(ctx)}}
	j.journal.startedAt = began
	j.scopeContext.journal = &j.journal
	return &j.scopeContext, &j.journal
}

// JournalOf returns the journal of the request that the work is done for, nil for none.
func JournalOf(ctx context.Context) *Journal { return scopeOf(ctx).journal }

// Measure makes the journal record a whole [Tree], until [Journal.End].
func (j *Journal) Measure() {
	if j != nil {
		j.measured.Store(true)
	}
}

// Measured reports whether the journal records a whole [Tree]. The handler of each call then has a journal of its own, on whichever node it
// runs, and that journal's tree becomes the Inside of the call.
func (j *Journal) Measured() bool { return j != nil && j.measured.Load() }

// AddCall keeps a call that began at started.
func (j *Journal) AddCall(started time.Time, c Call) { j.Add(started, Branch{Call: c, Served: c.Took}) }

// Add keeps a call that began at started, with the calls inside it.
func (j *Journal) Add(started time.Time, b Branch) {
	if j == nil {
		return
	}
	b.Start = started.Sub(j.startedAt)
	size, limit := 1+b.Inside.size(), maxListedCalls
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

// lastCallOf returns the last call of a method, or nil. The caller holds j.mu.
func (j *Journal) lastCallOf(method string) *Branch {
	for i := len(j.tree.Calls) - 1; i >= 0; i-- {
		if j.tree.Calls[i].Method == method {
			return &j.tree.Calls[i]
		}
	}
	return nil
}

// End stops measuring, and returns the calls that have ended. So a stream or a goroutine that keeps the context does not pay for a tree that
// nobody reads.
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

// Calls returns the first 32 calls of all levels, in the order in which they ended, and how many more there were.
func (j *Journal) Calls() (calls []Call, more int) {
	t := j.snapshot()
	calls = t.flatten(nil, 0)
	if len(calls) > len(t.Calls) { // the calls inside parallel calls may interleave
		slices.SortStableFunc(calls, func(a, b Call) int { return cmp.Compare(a.Start+a.Took, b.Start+b.Took) })
	}
	calls = slices.Clone(calls[:min(len(calls), maxListedCalls)])
	return calls, t.Count() - len(calls)
}

// Fail keeps the code that the request was answered with.
func (j *Journal) Fail(code string) {
	if j == nil {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.code = code
}

// Code returns what Fail was given last, "" for a request that did not fail.
func (j *Journal) Code() string {
	if j == nil {
		return ""
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.code
}
