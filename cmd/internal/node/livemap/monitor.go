package livemap

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/modules"
	"holon/transport/status"
	"holon/transport/wake"
	"holon/transport/web"
)

const (
	// pollInterval is how often the nodes are asked, largeClusterPollInterval how often from largeClusterSize on.
	pollInterval             = time.Second
	largeClusterPollInterval = 2 * time.Second
	largeClusterSize         = 20
	// pollTimeout is how long a node has to answer.
	pollTimeout = 800 * time.Millisecond
	// idleTimeout is for how long nodes are asked after somebody has looked: who looks now and then finds rates.
	idleTimeout = 10 * time.Second
	// maxFeeds is how many follow at once: the connections of the admin port are few, and an operator needs one.
	maxFeeds = 8
	// keepAliveInterval is how often a feed says something when nothing changes.
	keepAliveInterval = 15 * time.Second
)

// Monitor makes the map of the cluster while somebody looks at it, once for all who do.
type Monitor struct {
	Node    modules.Node
	Modules []modules.Module
	Cluster *cluster.Cluster
	// LocalCounters returns the counts of this node, Ask those of another.
	LocalCounters func() admin.NodeCounters
	PeerCounters  func(ctx context.Context, node string, r admin.CountersRequest) (admin.NodeCounters, error)
	Advice        Advice
	Log           *slog.Logger

	moduleHistory moduleHistory
	// stopWatching ends what Start began.
	stopWatching func()

	mu          sync.Mutex
	feeds       int
	lastRequest time.Time
	// stopPolling ends the asking; it is nil while nobody looks.
	stopPolling context.CancelFunc
	running     sync.WaitGroup
	closed      bool
	// latest is the last one, nil before the first; turned tells of the next.
	latest  *snapshot
	changed wake.Signal
}

// Start begins to note which modules the cluster has, so that one is missed even if nobody looked when it ended.
func (m *Monitor) Start(context.Context) error {
	views, stop := m.Cluster.Watch()
	m.stopWatching = stop
	m.running.Go(func() {
		for v := range views {
			m.moduleHistory.update(v, time.Now().UTC())
		}
	})
	return nil
}

// MissingModules lists the modules that are missing, without asking other nodes.
func (m *Monitor) MissingModules() []admin.ClusterProblem {
	nodes := new(nodeTracker).update(m.Cluster.View(), m.Cluster.Homes(), nil, time.Now().UTC())
	return missingModuleProblems(m.Modules, m.moduleHistory.knownModules(), nodes, nil, m.Advice)
}

// currentSnapshot returns the picture and what tells of the next one. It has the nodes asked for a while.
func (m *Monitor) currentSnapshot() (*snapshot, <-chan struct{}, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil, nil, status.New(status.Unavailable, "node_not_ready", "the node is stopping")
	}
	m.lastRequest = time.Now()
	if m.stopPolling == nil {
		// It is for nobody's request: others may look when the first one has gone.
		ctx, cancel := context.WithCancel(context.Background())
		m.stopPolling, m.latest = cancel, nil
		m.running.Go(func() { m.pollLoop(ctx) })
	}
	return m.latest, m.changed.Next(), nil
}

// stopIfIdle ends the asking when nobody has looked for a while.
func (m *Monitor) stopIfIdle() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.feeds > 0 || time.Since(m.lastRequest) < idleTimeout {
		return false
	}
	m.stopPolling()
	m.stopPolling, m.latest = nil, nil
	return true
}

// Close ends it for good.
func (m *Monitor) Close() {
	m.mu.Lock()
	m.closed = true
	if m.stopPolling != nil {
		m.stopPolling()
	}
	m.mu.Unlock()
	if m.stopWatching != nil {
		m.stopWatching()
	}
	m.running.Wait()
}

// pollLoop asks the nodes again and again.
func (m *Monitor) pollLoop(ctx context.Context) {
	var tracker nodeTracker
	for first := true; ctx.Err() == nil && !m.stopIfIdle(); first = false {
		began := time.Now()
		p := m.buildSnapshot(ctx, &tracker)
		p.hasRates = !first
		m.publish(p)
		_ = wake.Sleep(ctx, time.Duration(p.IntervalMS)*time.Millisecond-time.Since(began))
	}
}

// publish has a picture seen by those who follow, unless it is the one before.
func (m *Monitor) publish(p *snapshot) {
	text, err := json.Marshal(p.LiveMap)
	if err != nil {
		m.Log.Error("could not encode the live map", "err", err)
		return
	}
	p.event = fmt.Appendf(nil, "event: map\ndata: %s\n\n", text)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.latest != nil && m.latest.hasRates && string(m.latest.event) == string(p.event) {
		return
	}
	m.latest = p
	m.changed.Send()
}

// buildSnapshot asks all nodes at once and draws what they say.
func (m *Monitor) buildSnapshot(ctx context.Context, tracker *nodeTracker) *snapshot {
	v, homes := m.Cluster.View(), m.Cluster.Homes()
	replies := m.pollNodes(ctx, v)
	now := time.Now().UTC()
	nodes := tracker.update(v, homes, replies, now)
	p := &snapshot{LiveMap: admin.LiveMap{
		ServedBy: m.Node.Name, Version: m.Node.Version, Cluster: v.Cluster, IntervalMS: pollInterval.Milliseconds(), Modules: layoutColumns(m.Modules),
	}}
	if len(v.Nodes) >= largeClusterSize {
		p.IntervalMS = largeClusterPollInterval.Milliseconds()
	}
	var rows map[string]string
	p.Rows, rows = layoutRows(nodes)
	p.Edges = buildEdges(nodes, rows, now)
	p.Brokers = mergeBrokers(nodes)
	moves := unfinishedMoves(nodes)
	p.Moves = describeActiveMoves(moves)
	p.Problems = slices.Concat(findProblems(m.Modules, m.moduleHistory.knownModules(), nodes, p.Edges, m.Advice),
		moveProblems(moves, m.Advice), canaryProblems(nodes, m.Advice), brokerProblems(p.Brokers, m.Advice))
	AdviseForMoves(p.Problems, moves, m.Advice)
	return p
}

// pollNodes has every node of the view tell what it has counted.
func (m *Monitor) pollNodes(ctx context.Context, v *cluster.View) map[string]pollResult {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	nodes := slices.Concat(v.Nodes, v.Stale)
	replies := make([]pollResult, len(nodes))
	var polls sync.WaitGroup
	for i, at := range nodes {
		if at.Name == m.Node.Name {
			own := m.LocalCounters()
			replies[i] = pollResult{counters: &own}
			continue
		}
		polls.Go(func() {
			counts, err := m.PeerCounters(ctx, at.Name, admin.CountersRequest{})
			replies[i] = newPollResult(counts, err)
		})
	}
	polls.Wait()
	out := make(map[string]pollResult, len(nodes))
	for i, at := range nodes {
		out[at.Name] = replies[i]
	}
	return out
}

// ServeMap answers with the map as it is, with rates.
func (m *Monitor) ServeMap(r *http.Request) (any, error) {
	for {
		p, changed, err := m.currentSnapshot()
		if err != nil {
			return nil, err
		}
		if p != nil && p.hasRates {
			return p.LiveMap, nil
		}
		select {
		case <-changed:
		case <-r.Context().Done():
			return nil, status.From(r.Context().Err())
		}
	}
}

// ServeFeed sends the map as it is, and then whenever it has changed.
func (m *Monitor) ServeFeed(w http.ResponseWriter, r *http.Request) {
	if !m.addFeed() {
		web.WriteProblem(w, r, status.New(status.Unavailable, "too_many_feeds", "%d feeds of the map are open already", maxFeeds).
			With(status.DetailRetryAfter, "5").With(status.DetailHint, "GET /pulse has the map as it is"))
		return
	}
	defer m.removeFeed()
	s := web.OpenStream(w, r, "text/event-stream")
	if _, err := s.Write([]byte("retry: 1000\n\n")); err != nil {
		return
	}
	var last *snapshot
	lastWrite := time.Now()
	for {
		p, changed, err := m.currentSnapshot()
		if err != nil {
			return
		}
		var chunk []byte
		if p != nil && p != last {
			chunk, last = p.event, p
		} else if time.Since(lastWrite) >= keepAliveInterval {
			chunk = []byte(": still here\n\n")
		}
		if chunk == nil {
			if s.Wait(changed, keepAliveInterval) != nil {
				return
			}
			continue
		}
		if _, err := s.Write(chunk); err != nil {
			return
		}
		lastWrite = time.Now()
	}
}

// addFeed begins a feed, if there is room.
func (m *Monitor) addFeed() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.feeds >= maxFeeds {
		return false
	}
	m.feeds++
	return true
}

func (m *Monitor) removeFeed() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.feeds--
}

// The map shows the modules of a program as columns, the nodes as rows, and what goes between modules as lines. Everything here is
// computed from what is given, so that whoever looks sees the same picture.

// snapshot is a map, with its event for those who follow.
type snapshot struct {
	admin.LiveMap

	event []byte
	// hasRates says that there was an interval to take rates from.
	hasRates bool
}
