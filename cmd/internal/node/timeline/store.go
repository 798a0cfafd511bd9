package timeline

import (
	"cmp"
	"container/list"
	"slices"
	"sync"
	"time"

	"holon/cmd/internal/admin"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/tracedetail"
)

const (
	// defaultCapacity is how many traces keep the cause of an error, on a node that keeps no requests.
	defaultCapacity = 200
	maxListBytes    = 32 << 20
	maxTraceBytes   = 512 << 10
	// Entries that come more than lateAfter after a trace's first entry may use maxLateBytes. Failed and slow ones may use twice as much.
	// Otherwise a few dozen timers that set themselves again for ever would fill a list.
	lateAfter    = time.Minute
	maxLateBytes = 64 << 10
	// entryBytes is about the memory that a span, a cause or a trace needs apart from its texts.
	entryBytes = 300
	// slowSpan is the duration from which a span makes its trace noteworthy.
	slowSpan = 500 * time.Millisecond
)

// Part is what one node has kept of a trace. Nodes send it to each other as JSON.
type Part struct {
	Spans     []Span               `json:"spans,omitempty"`
	Causes    []admin.FailureCause `json:"causes,omitempty"`
	Exchanges []admin.KeptExchange `json:"exchanges,omitempty"`
	// Dropped counts the entries that exceeded the trace's size. Withheld is true if bodies or log lines were left out.
	Dropped  int  `json:"dropped,omitempty"`
	Withheld bool `json:"withheld,omitempty"`
}

// Span is a finished span or a log line. The step's position is not set yet.
type Span struct {
	admin.TimelineStep
	ID     string    `json:"id,omitempty"`
	Parent string    `json:"parent,omitempty"`
	Began  time.Time `json:"began"`
	// Replayed is true if idempotency.Do has returned a stored reply in this span, after rolling back its transaction.
	Replayed bool `json:"replayed,omitempty"`
}

// Store keeps a node's parts of recent traces. It is safe for concurrent use.
type Store struct {
	// keepsAll is false if the store keeps only the causes of internal errors. capacity limits the traces in each list.
	keepsAll bool
	capacity int

	mu                   sync.Mutex
	traces               map[string]*keptTrace
	ordinary, noteworthy traceList
}

// traceList holds traces in the order of their last use, newest first. The values are of type *keptTrace.
type traceList struct {
	list.List
	bytes int
}

type keptTrace struct {
	Part
	id      string
	bytes   int
	list    *traceList
	element *list.Element
	// lateFrom is the time from which the size of an entry is also added to lateBytes.
	lateFrom  time.Time
	lateBytes int
}

// NewStore returns a store for the setting keep_requests.
func NewStore(keepRequests int) *Store {
	return &Store{keepsAll: keepRequests > 0, capacity: cmp.Or(keepRequests, defaultCapacity), traces: make(map[string]*keptTrace)}
}

// KeepsAll reports whether the node keeps requests of any status.
func (s *Store) KeepsAll() bool { return s.keepsAll }

// addSpan stores a span. SQL statements and log lines may use only half of a trace's size, because the spans around them end later.
func (s *Store) addSpan(traceID string, span Span) {
	limit := maxTraceBytes
	if span.Kind == tracedetail.SQL || span.Kind == admin.StepLog {
		limit /= 2
	}
	size := len(span.Name) + len(span.Failure) + len(span.Site) + len(span.Key) + len(span.Tenant)
	s.add(traceID, size, limit, span.Failure != "" || span.Took >= slowSpan, func(p *Part) { p.Spans = append(p.Spans, span) })
}

func (s *Store) addCause(traceID string, c admin.FailureCause) {
	s.add(traceID, len(c.Error)+len(c.Site), maxTraceBytes+maxTraceBytes/8, true, func(p *Part) { p.Causes = append(p.Causes, c) })
}

// addExchange stores a request. Like a cause, it may exceed the trace's size a little, because a trace is hard to find without it.
func (s *Store) addExchange(traceID string, x admin.KeptExchange) {
	size := len(x.Query) + len(x.Request.Text) + len(x.Response.Text) + len(x.Record.Path) + entryBytes/3*len(x.Record.Calls)
	s.add(traceID, size, maxTraceBytes+maxTraceBytes/4, x.Record.Kind != "", func(p *Part) { p.Exchanges = append(p.Exchanges, x) })
}

// AddTestRequest keeps a request that an operator has sent, on a node that would otherwise keep it only if it failed.
func (s *Store) AddTestRequest(r httpapi.Request) {
	if !s.keepsAll {
		s.addExchange(r.TraceID, redactExchange(admin.KeptExchange{Record: r}))
	}
}

// add calls appendTo with a trace's part, unless the trace would then exceed limit. size is the length of the new entry's texts.
func (s *Store) add(traceID string, size, limit int, noteworthy bool, appendTo func(*Part)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.traces[traceID]
	if t == nil {
		t = &keptTrace{id: traceID, bytes: entryBytes, list: &s.ordinary, lateFrom: time.Now().Add(lateAfter)}
		s.traces[traceID] = t
	} else {
		t.unlink()
	}
	lateLimit := maxLateBytes
	if noteworthy {
		lateLimit *= 2
	}
	size += entryBytes
	if t.bytes+size > limit || t.lateBytes >= lateLimit {
		t.Dropped++
	} else {
		t.bytes += size
		if time.Now().After(t.lateFrom) {
			t.lateBytes += size
		}
		appendTo(&t.Part)
	}
	if noteworthy {
		t.list = &s.noteworthy
	}
	t.element = t.list.PushFront(t)
	t.list.bytes += t.bytes
	for l := t.list; l.Len() > s.capacity || l.bytes > maxListBytes; {
		oldest := l.Back().Value.(*keptTrace)
		oldest.unlink()
		delete(s.traces, oldest.id)
	}
}

func (t *keptTrace) unlink() {
	t.list.Remove(t.element)
	t.list.bytes -= t.bytes
}

// Part returns a copy of this node's part of a trace. Without withPrivate, it leaves out the query, the bodies and the log lines.
func (s *Store) Part(traceID, node string, withPrivate bool) Part {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.traces[traceID]
	if t == nil {
		return Part{}
	}
	t.list.MoveToFront(t.element)
	p := Part{Spans: slices.Clone(t.Spans), Causes: slices.Clone(t.Causes), Exchanges: slices.Clone(t.Exchanges), Dropped: t.Dropped}
	for i := range p.Spans {
		p.Spans[i].Node = node
	}
	for i := range p.Causes {
		p.Causes[i].Node = node
	}
	if !withPrivate {
		p.Spans = slices.DeleteFunc(p.Spans, func(s Span) bool { return s.Kind == admin.StepLog })
		p.Withheld = len(p.Spans) < len(t.Spans)
		for i := range p.Exchanges {
			x := &p.Exchanges[i]
			p.Withheld = p.Withheld || x.Query+x.Request.Text+x.Response.Text != ""
			x.Record.Path = publicPath(x.Record)
			x.Query = ""
			x.Request.Text = ""
			x.Response.Text = ""
		}
	}
	return p
}

// Requests returns the kept requests of a kind and a route, in no order. An empty kind or route means any.
func (s *Store) Requests(kind, route string) (all []httpapi.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.traces {
		for _, x := range t.Exchanges {
			if (kind == "" || kind == x.Record.Kind) && (route == "" || route == x.Record.Route) {
				all = append(all, x.Record)
			}
		}
	}
	return RedactPaths(all, false)
}
