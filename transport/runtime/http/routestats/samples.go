package routestats

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/calltree"
	"holon/transport/runtime/http/httpserver"
)

// A route keeps this many samples. Failed requests have their own limit, so that a flood of them evicts no good sample.
const (
	maxGoodSamples   = 64
	maxFailedSamples = 16
)

// Sample is one measured request, with the tree of its calls.
type Sample struct {
	Time   time.Time `json:"time"`
	Status int       `json:"status"`
	// Took excludes the time in which the client sent the body and read the response. For a stream, it ends when the stream begins.
	Took time.Duration `json:"took_ns"`
	Tree callctx.Tree  `json:"tree"`
}

// RouteSamples holds the latest samples of one route and method.
type RouteSamples struct {
	Method string `json:"method"`
	// Route is the route's path pattern, or its name if a module's own http.Handler reports no pattern. Module is the module that
	// serves the route.
	Route  string `json:"route"`
	Module string `json:"module"`
	// Requests counts all requests since the node started, sampled or not.
	Requests uint64 `json:"requests"`
	// Good are the latest 64 samples with a status below 400, and Failed the latest 16 others. The oldest comes first.
	Good   []Sample `json:"good"`
	Failed []Sample `json:"failed"`
	// Largest is the sample with the most calls since the node started.
	Largest Sample `json:"largest"`
}

// Samples returns the samples of each route that has any, sorted by route and method.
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

// sampleSet chooses which requests of a route are sampled, and keeps the latest samples.
type sampleSet struct {
	sampler calltree.Sampler

	mu   sync.Mutex
	kept RouteSamples
	// largestCalls is the highest number of calls that a sampled request has made. That request is in kept.Largest.
	largestCalls int
	// goodCount counts the samples with a status below 400. sawSiblings is true once a sample has shown a handler that makes several
	// calls.
	goodCount   int
	sawSiblings bool
}

// fullSampleEvery says how often a sample records the source line of every call: after the first 16 good samples, only every 16th
// does. The others skip that costly lookup, as long as no handler of the route makes more than one call.
const fullSampleEvery = 16

// canSkipCallSites reports whether the next sample may skip the costly lookup of the source line of each handler's first call (see
// calltree.Brief).
func (s *sampleSet) canSkipCallSites() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.sawSiblings && s.goodCount > fullSampleEvery && s.goodCount%fullSampleEvery != 0
}

// hasSiblingCalls reports whether any handler in the tree has made more than one call.
func hasSiblingCalls(t callctx.Tree) bool {
	return len(t.Calls) > 1 || len(t.Calls) == 1 && hasSiblingCalls(t.Calls[0].Inside)
}

// observe learns from a request that s has chosen. The sampler may then skip some requests, to limit the overhead.
func (s *sampleSet) observe(sample Sample, calls int) {
	s.sampler.RecordCost(sample.Time, sample.Took, calls)
	s.mu.Lock()
	defer s.mu.Unlock()
	if sample.Status < http.StatusBadRequest {
		s.goodCount++
	}
	s.sawSiblings = s.sawSiblings || hasSiblingCalls(sample.Tree)
}

// add stores a sampled request that has made the given number of calls.
func (s *sampleSet) add(module string, sample Sample, calls int, skippedCallSites bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list, limit := &s.kept.Good, maxGoodSamples
	if sample.Status >= http.StatusBadRequest {
		list, limit = &s.kept.Failed, maxFailedSamples
	}
	if len(*list) == limit {
		*list = slices.Delete(*list, 0, 1)
	}
	*list, s.kept.Module = append(*list, sample), module
	if calls > s.largestCalls || calls == s.largestCalls && !skippedCallSites {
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

// Sampling records the duration and the calls of one sampled request while it runs. The methods of a nil Sampling do nothing.
type Sampling struct {
	// chooser has chosen the request, and samples gets the result. They belong to different routes after Route.MoveRequest.
	chooser  *sampleSet
	samples  *sampleSet
	module   string
	start    time.Time
	journal  *callctx.Journal
	exchange *httpserver.Exchange
	// mayStream is true if the response may be a long-lived stream. The measurement then ends when a successful response begins.
	mayStream bool
	brief     bool
	ended     atomic.Bool
}

// IsBrief reports whether this request is recorded in the cheaper mode, without the source line of each handler's first call. If so,
// run the request with a context from calltree.Brief.
func (s *Sampling) IsBrief() bool { return s != nil && s.brief }

// ResponseBegins stops measuring a request whose successful response may be a long-lived stream. For other requests it does nothing.
func (s *Sampling) ResponseBegins(httpStatus int) {
	if s != nil && s.mayStream && (httpStatus/100 == 2 || httpStatus == http.StatusSwitchingProtocols) {
		s.End(httpStatus)
	}
}

// End stops measuring the request, and stores its duration and calls. Only the first call of End has an effect.
func (s *Sampling) End(httpStatus int) {
	if s == nil || s.ended.Swap(true) {
		return
	}
	duration := time.Since(s.start)
	if s.exchange != nil {
		waited, read := s.exchange.ClientWaitTimes()
		duration = max(duration-waited-read, 0)
	}
	sample := Sample{Time: s.start, Status: httpStatus, Took: duration, Tree: s.journal.End()}
	calls := sample.Tree.Count()
	s.chooser.observe(sample, calls)
	s.samples.add(s.module, sample, calls, s.brief)
}

// StartSampling begins to sample a request, whose calls to modules are collected in journal. It returns nil if journal is nil, or if
// the route has taken enough samples for now.
func (r *Route) StartSampling(ctx context.Context, journal *callctx.Journal, start time.Time, module string, mayStream bool) *Sampling {
	if journal == nil || !r.samples.sampler.ShouldSample(start) && !journal.Measured() {
		return nil
	}
	brief := !journal.Measured() && r.samples.canSkipCallSites() // a test's own journal always gets the full tree
	journal.Measure()
	return &Sampling{chooser: &r.samples, samples: &r.samples, module: module, start: start, journal: journal, exchange: httpserver.ExchangeOf(ctx), mayStream: mayStream, brief: brief}
}
