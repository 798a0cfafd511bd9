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
	keptGood   = 64
	keptFailed = 16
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
	for _, m := range t.sorted() {
		if r := m.samples.list(); len(r.Good)+len(r.Failed) > 0 {
			r.Method, r.Route, r.Requests = m.key.method, m.key.route, m.answered.Load()
			out = append(out, r)
		}
	}
	return out
}

// samples chooses which requests of a route are measured, and keeps the latest.
type samples struct {
	sampler calltree.Sampler

	mu   sync.Mutex
	kept RouteSamples
	// most is the number of calls of kept.Largest.
	most int
	// good counts the good samples, and siblings says that a handler has made several calls in some sample.
	good     int
	siblings bool
}

// thoroughEvery is how often a route whose calls have no siblings still finds out where they come from.
const thoroughEvery = 16

// brief reports whether the next request can do with calltree.Brief.
func (s *samples) brief() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.siblings && s.good > thoroughEvery && s.good%thoroughEvery != 0
}

func hasSiblings(t contract.Tree) bool {
	return len(t.Calls) > 1 || len(t.Calls) == 1 && hasSiblings(t.Calls[0].Inside)
}

func (s *samples) keep(module string, one Sample, brief bool) {
	calls := one.Tree.Count()
	s.sampler.Charge(one.Time, one.Took, calls)
	s.mu.Lock()
	defer s.mu.Unlock()
	list, limit := &s.kept.Good, keptGood
	if one.Status >= http.StatusBadRequest {
		list, limit = &s.kept.Failed, keptFailed
	} else {
		s.good++
	}
	s.siblings = s.siblings || hasSiblings(one.Tree)
	if len(*list) == limit {
		*list = slices.Delete(*list, 0, 1)
	}
	*list, s.kept.Module = append(*list, one), module
	if calls > s.most || calls == s.most && !brief {
		s.kept.Largest, s.most = one, calls
	}
}

func (s *samples) list() RouteSamples {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := s.kept
	out.Good, out.Failed = slices.Clone(out.Good), slices.Clone(out.Failed)
	return out
}

// Sampling is a request that is being measured. The methods of a nil sampling do nothing.
type Sampling struct {
	into     *samples
	module   string
	began    time.Time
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
	took := time.Since(s.began)
	if s.exchange != nil {
		waited, read := s.exchange.Waited()
		took = max(took-waited-read, 0)
	}
	s.into.keep(s.module, Sample{Time: s.began, Status: httpStatus, Took: took, Tree: s.journal.End()}, s.brief)
}

// StartSampling begins to measure a request. It returns nil if the route has measured enough requests for now.
func (m *Route) StartSampling(ctx context.Context, journal *contract.Journal, began time.Time, module string, mayStream bool) *Sampling {
	if journal == nil || !m.samples.sampler.Takes(began) && !journal.Measured() {
		return nil
	}
	brief := !journal.Measured() && m.samples.brief() // a test gets the whole tree
	journal.Measure()
	return &Sampling{into: &m.samples, module: module, began: began, journal: journal, exchange: httpserver.Of(ctx), mayStream: mayStream, brief: brief}
}
