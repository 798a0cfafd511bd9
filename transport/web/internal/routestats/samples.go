package routestats

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/contract"
	"holon/transport/internal/calltree"
	"holon/transport/internal/httpserver"
)

// How many measured requests a route keeps. Failed requests have their own limit, so that a flood of them pushes out no good one.
const (
	maxGoodSamples   = 64
	maxFailedSamples = 16
)

// Sample is a measured request, with the tree of its calls.
type Sample struct {
	Time   time.Time `json:"time"`
	Status int       `json:"status"`
	// Took leaves out the time in which the client sent the body and read the response. For a stream it ends when the stream begins.
	Took time.Duration `json:"took_ns"`
	Tree contract.Tree `json:"tree"`
}

// RouteSamples holds the measured requests of one route.
type RouteSamples struct {
	Method string `json:"method"`
	// Route is the pattern, or the name of a route to a module that is an http.Handler. Module is the route's owner.
	Route  string `json:"route"`
	Module string `json:"module"`
	// Requests counts all requests since the node started, measured or not.
	Requests uint64 `json:"requests"`
	// Good are the latest 64 with a status below 400, and Failed the latest 16 others. The oldest comes first.
	Good   []Sample `json:"good"`
	Failed []Sample `json:"failed"`
	// Largest is the one with the most calls since the node started.
	Largest Sample `json:"largest"`
}

// Samples returns the measured requests of each route that has any, sorted by route and method. An API measures only if it has a Recorder.
func (t *Table) Samples() []RouteSamples {
	out := []RouteSamples{}
	for _, m := range t.sortedRoutes() {
		if r := m.samples.snapshot(); len(r.Good)+len(r.Failed) > 0 {
			r.Method, r.Route, r.Requests = m.key.method, m.key.route, m.requests.Load()
			out = append(out, r)
		}
	}
	return out
}

// sampleSet chooses which requests of a route are measured, and keeps the latest.
type sampleSet struct {
	sampler calltree.Sampler

	mu   sync.Mutex
	kept RouteSamples
	// largestCalls is the number of calls of kept.Largest.
	largestCalls int
	// goodCount counts the good samples, and siblings says that a handler has made several calls in some sample.
	goodCount   int
	sawSiblings bool
}

// fullSampleEvery is how often a route whose calls have no siblings still finds out where they come from.
const fullSampleEvery = 16

// canBeBrief reports whether the next request can do with calltree.Brief.
func (s *sampleSet) canBeBrief() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.sawSiblings && s.goodCount > fullSampleEvery && s.goodCount%fullSampleEvery != 0
}

func hasSiblings(t contract.Tree) bool {
	return len(t.Calls) > 1 || len(t.Calls) == 1 && hasSiblings(t.Calls[0].Inside)
}

func (s *sampleSet) add(module string, sample Sample, brief bool) {
	calls := sample.Tree.Count()
	s.sampler.Charge(sample.Time, sample.Took, calls)
	s.mu.Lock()
	defer s.mu.Unlock()
	list, limit := &s.kept.Good, maxGoodSamples
	if sample.Status >= http.StatusBadRequest {
		list, limit = &s.kept.Failed, maxFailedSamples
	} else {
		s.goodCount++
	}
	s.sawSiblings = s.sawSiblings || hasSiblings(sample.Tree)
	if len(*list) == limit {
		*list = slices.Delete(*list, 0, 1)
	}
	*list, s.kept.Module = append(*list, sample), module
	if calls > s.largestCalls || calls == s.largestCalls && !brief {
		s.kept.Largest, s.largestCalls = sample, calls
	}
}

func (s *sampleSet) snapshot() RouteSamples {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := s.kept
	out.Good, out.Failed = slices.Clone(out.Good), slices.Clone(out.Failed)
	return out
}

// Sampling is a request that is being measured. The methods of a nil sampling do nothing.
type Sampling struct {
	samples  *sampleSet
	module   string
	start    time.Time
	journal  *contract.Journal
	exchange *httpserver.Exchange
	// mayStream ends the measurement when a successful response begins.
	mayStream bool
	brief     bool
	ended     atomic.Bool
}

// IsBrief reports whether the request can do with calltree.Brief.
func (s *Sampling) IsBrief() bool { return s != nil && s.brief }

// ResponseBegins is called when the response begins.
func (s *Sampling) ResponseBegins(httpStatus int) {
	if s != nil && s.mayStream && (httpStatus/100 == 2 || httpStatus == http.StatusSwitchingProtocols) {
		s.End(httpStatus)
	}
}

// End stores the request, the first time that it is called.
func (s *Sampling) End(httpStatus int) {
	if s == nil || s.ended.Swap(true) {
		return
	}
	took := time.Since(s.start)
	if s.exchange != nil {
		waited, read := s.exchange.ClientWait()
		took = max(took-waited-read, 0)
	}
	s.samples.add(s.module, Sample{Time: s.start, Status: httpStatus, Took: took, Tree: s.journal.End()}, s.brief)
}

// StartSampling begins to measure a request. It returns nil if the route has measured enough requests for now.
func (r *Route) StartSampling(ctx context.Context, journal *contract.Journal, began time.Time, module string, mayStream bool) *Sampling {
	if journal == nil || !r.samples.sampler.ShouldMeasure(began) && !journal.Measured() {
		return nil
	}
	brief := !journal.Measured() && r.samples.canBeBrief() // a test gets the whole tree
	journal.Measure()
	return &Sampling{samples: &r.samples, module: module, start: began, journal: journal, exchange: httpserver.Of(ctx), mayStream: mayStream, brief: brief}
}
