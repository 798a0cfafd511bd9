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
	"holon/modules/runtime/kernel"
	"holon/transport/runtime/wake"
	"holon/transport/status"
	"holon/transport/web"
)

const (
	// pollInterval is the time between polls. From largeClusterSize nodes on, largeClusterPollInterval replaces it.
	pollInterval             = time.Second
	largeClusterPollInterval = 2 * time.Second
	largeClusterSize         = 20
	// pollTimeout is how long a node has to respond to a poll.
	pollTimeout = 800 * time.Millisecond
	// idleTimeout is how long the nodes are still polled for traffic counters after the last client's request. A client that returns
	// within this time need not wait for new readings.
	idleTimeout = 10 * time.Second
	// maxStreams limits how many clients may stream the cluster's live state at once. The admin port allows few connections, and some
	// must remain for an operator's commands.
	maxStreams = 8
	// keepAliveInterval is how often an idle stream of server-sent events gets a comment line, to keep its connection open.
	keepAliveInterval = 15 * time.Second
)

// Monitor serves the live map, a diagram of the cluster's nodes, modules and traffic. It polls the nodes only while clients request
// the map, and computes each map once for all clients.
type Monitor struct {
	Node    modules.Node
	Modules []kernel.Module
	Cluster *cluster.Cluster
	// LocalCounters returns this node's counters, and PeerCounters fetches those of another node.
	LocalCounters func() admin.NodeCounters
	PeerCounters  func(ctx context.Context, node string, r admin.CountersRequest) (admin.NodeCounters, error)
	Advice        CommandSuggester
	Log           *slog.Logger

	moduleHistory moduleHistory
	incidents     incidentLog
	// stopWatching ends the goroutine that watches the cluster's membership.
	stopWatching func()

	// mu guards openStreams, lastRequest, stopPolling, closed and latest.
	mu          sync.Mutex
	openStreams int
	lastRequest time.Time
	// stopPolling ends pollLoop. It is nil while the monitor is idle.
	stopPolling context.CancelFunc
	running     sync.WaitGroup
	closed      bool
	// latest is the newest snapshot of the cluster, or nil before the first poll has finished. The signal changed wakes waiting
	// clients when the snapshot is replaced.
	latest  *mapSnapshot
	changed wake.Signal
}

// Start begins to record which nodes and modules the cluster has. A missing module or a lost node can then be reported even if it
// disappeared while no client was watching.
func (m *Monitor) Start(context.Context) error {
	views, stop := m.Cluster.Watch()
	m.stopWatching = stop
	m.running.Go(func() {
		for v := range views {
			m.moduleHistory.update(v, time.Now().UTC())
			m.incidents.recordView(v, time.Now().UTC())
		}
	})
	return nil
}

// MissingModules returns a problem for each module that should run but runs on no node. It uses only gossip data, and polls no node.
func (m *Monitor) MissingModules() []admin.ClusterProblem {
	nodes := new(nodeTracker).update(m.Cluster.View(), m.Cluster.Homes(), nil, time.Now().UTC())
	return missingModuleProblems(m.Modules, m.moduleHistory.missingSinceByModule(), nodes, nil, m.Advice)
}

// currentSnapshot returns the newest snapshot of the cluster, and a channel that is closed when there is a newer snapshot. The
// snapshot is nil before the first poll. The call starts polling the nodes if necessary, and fails after Close.
func (m *Monitor) currentSnapshot() (*mapSnapshot, <-chan struct{}, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil, nil, status.New(status.Unavailable, "node_not_ready", "the node is stopping")
	}
	m.lastRequest = time.Now()
	if m.stopPolling == nil {
		// Do not use the request's context, because polling must continue for other clients after that request ends.
		ctx, cancel := context.WithCancel(context.Background())
		m.stopPolling, m.latest = cancel, nil
		m.running.Go(func() { m.pollLoop(ctx) })
	}
	return m.latest, m.changed.Next(), nil
}

// stopIfIdle stops polling the nodes if no client needs the results, and reports whether it has stopped. That is the case when no
// stream is open, and no request has come for idleTimeout.
func (m *Monitor) stopIfIdle() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.openStreams > 0 || time.Since(m.lastRequest) < idleTimeout {
		return false
	}
	m.stopPolling()
	m.stopPolling, m.latest = nil, nil
	return true
}

// Close stops the monitor permanently, and waits for its goroutines.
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

// pollLoop polls the nodes at each interval, and publishes a snapshot of the cluster. It returns when ctx ends or no client is left.
func (m *Monitor) pollLoop(ctx context.Context) {
	var tracker nodeTracker
	for first := true; ctx.Err() == nil && !m.stopIfIdle(); first = false {
		began := time.Now()
		snap := m.buildSnapshot(ctx, &tracker)
		snap.hasRates = !first
		m.publish(snap)
		_ = wake.Sleep(ctx, time.Duration(snap.IntervalMS)*time.Millisecond-time.Since(began))
	}
}

// publish stores a new snapshot of the cluster, and wakes the waiting clients. It skips a snapshot that equals the previous one. The
// exception is the second snapshot, which is the first to have traffic rates.
func (m *Monitor) publish(snap *mapSnapshot) {
	text, err := json.Marshal(snap.LiveMap)
	if err != nil {
		m.Log.Error("could not encode the live map", "err", err)
		return
	}
	snap.event = fmt.Appendf(nil, "event: map\ndata: %s\n\n", text)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.latest != nil && m.latest.hasRates && string(m.latest.event) == string(snap.event) {
		return
	}
	m.latest = snap
	m.changed.Send()
}

// buildSnapshot polls all nodes, and computes a snapshot of the cluster's modules, traffic and problems.
func (m *Monitor) buildSnapshot(ctx context.Context, tracker *nodeTracker) *mapSnapshot {
	v, homes := m.Cluster.View(), m.Cluster.Homes()
	results := m.pollNodes(ctx, v)
	now := time.Now().UTC()
	nodes := tracker.update(v, homes, results, now)
	snap := &mapSnapshot{LiveMap: admin.LiveMap{
		ServedBy: m.Node.Name, Version: m.Node.Version, Cluster: v.Cluster, IntervalMS: pollInterval.Milliseconds(), Modules: layoutColumns(m.Modules),
	}}
	if len(v.Nodes) >= largeClusterSize {
		snap.IntervalMS = largeClusterPollInterval.Milliseconds()
	}
	var rows map[string]string
	snap.Rows, rows = layoutRows(nodes)
	snap.Edges = buildEdges(nodes, rows, now)
	snap.Dependencies = listDependencies(m.Modules)
	failingWork := mergeFailingWork(nodes)
	snap.Work = findStuckWork(nodes, snap.Edges, failingWork)
	snap.Brokers = mergeBrokerStatuses(nodes)
	moves := unfinishedMoves(nodes)
	snap.Moves = describeActiveMoves(moves)
	snap.Problems = slices.Concat(findProblems(m.Modules, m.moduleHistory.missingSinceByModule(), nodes, snap.Edges, m.Advice),
		parkedProblems(snap.Work, m.Advice), failingProblems(failingWork, m.Advice),
		moveProblems(moves, m.Advice), scheduleProblems(nodes, m.Advice), canaryProblems(nodes, m.Advice),
		brokerProblems(snap.Brokers, m.Advice))
	SuggestMoveCommands(snap.Problems, moves, m.Advice)
	for _, n := range nodes {
		m.incidents.recordCounters(n, now)
	}
	snap.Incidents = m.incidents.recent(now)
	return snap
}

// pollNodes fetches the traffic counters of all known nodes concurrently. It returns the results by node name.
func (m *Monitor) pollNodes(ctx context.Context, v *cluster.View) map[string]pollResult {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	nodes := slices.Concat(v.Nodes, v.Stale)
	results := make([]pollResult, len(nodes))
	var polls sync.WaitGroup
	for i, at := range nodes {
		if at.Name == m.Node.Name {
			own := m.LocalCounters()
			results[i] = pollResult{counters: &own}
			continue
		}
		polls.Go(func() {
			counts, err := m.PeerCounters(ctx, at.Name, admin.CountersRequest{})
			results[i] = newPollResult(counts, err)
		})
	}
	polls.Wait()
	out := make(map[string]pollResult, len(nodes))
	for i, at := range nodes {
		out[at.Name] = results[i]
	}
	return out
}

// ServeMap returns the live map, a snapshot of the cluster's nodes, modules and traffic. It waits until the nodes have been polled
// twice, because traffic rates need two readings.
func (m *Monitor) ServeMap(r *http.Request) (any, error) {
	for {
		snap, changed, err := m.currentSnapshot()
		if err != nil {
			return nil, err
		}
		if snap != nil && snap.hasRates {
			return snap.LiveMap, nil
		}
		select {
		case <-changed:
		case <-r.Context().Done():
			return nil, status.From(r.Context().Err())
		}
	}
}

// ServeMapStream streams snapshots of the cluster as server-sent events: the current snapshot, and then one after each change.
func (m *Monitor) ServeMapStream(w http.ResponseWriter, r *http.Request) {
	if !m.tryAcquireStreamSlot() {
		web.WriteProblem(w, r, status.New(status.Unavailable, "too_many_feeds", "%d feeds of the map are open already", maxStreams).
			With(status.DetailRetryAfter, "5").With(status.DetailHint, "GET /pulse has the map as it is"))
		return
	}
	defer m.releaseStreamSlot()
	s := web.OpenStream(w, r, "text/event-stream")
	if _, err := s.Write([]byte("retry: 1000\n\n")); err != nil {
		return
	}
	var last *mapSnapshot
	lastWrite := time.Now()
	for {
		snap, changed, err := m.currentSnapshot()
		if err != nil {
			return
		}
		var chunk []byte
		if snap != nil && snap != last {
			chunk, last = snap.event, snap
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

// tryAcquireStreamSlot counts one more streaming client. It returns false if there are maxStreams such clients already.
func (m *Monitor) tryAcquireStreamSlot() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.openStreams >= maxStreams {
		return false
	}
	m.openStreams++
	return true
}

func (m *Monitor) releaseStreamSlot() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.openStreams--
}

// mapSnapshot holds the cluster's nodes, modules and traffic at one moment, and their encoding as a server-sent event.
type mapSnapshot struct {
	admin.LiveMap

	event []byte
	// hasRates is false for the first poll, because a rate needs two readings.
	hasRates bool
}
