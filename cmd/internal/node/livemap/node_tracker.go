package livemap

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/transport/status"
)

// nodeSample is the state of one node at one poll.
type nodeSample struct {
	name string
	// The next four fields are shown to the operator unchanged, in the node's row of the cluster diagram.
	state        string
	since        time.Time
	noDataReason string
	modules      []admin.LiveMapModule
	// counters is the node's newest reading. earlierCounters is an older reading, from which rates are computed. It is at most
	// rateWindowPolls polls older. With only one reading both fields are equal, and with none both are nil.
	counters, earlierCounters *admin.NodeCounters
}

func (n *nodeSample) runsModule(module string) bool {
	return slices.ContainsFunc(n.modules, func(m admin.LiveMapModule) bool { return m.Name == module })
}

// healthy reports whether the node and all its modules are ready. A node that refused to report its traffic counters is not healthy.
func (n *nodeSample) healthy() bool {
	return n.state == stateReady && n.noDataReason == "" &&
		!slices.ContainsFunc(n.modules, func(m admin.LiveMapModule) bool { return m.State != stateReady })
}

// ratePerSecond returns how fast a counter grew between two readings of this node.
func (n *nodeSample) ratePerSecond(newerCount, olderCount uint64) float64 {
	span := n.counters.Uptime - n.earlierCounters.Uptime
	if span <= 0 || newerCount < olderCount {
		return 0
	}
	return float64(newerCount-olderCount) / span.Seconds()
}

const stateReady = "ready"

// stateSeverity ranks the states of nodes and modules. A worse state has a higher number.
func stateSeverity(state string) int {
	return slices.Index([]string{stateReady, "starting", "draining", "failing", admin.StateUnresponsive, admin.StateLost}, state)
}

// nodeTracker keeps the state between polls: each node's recent counters, and the nodes that have disappeared.
type nodeTracker struct{ nodes map[string]*trackedNode }

// trackedNode is a node that is in the cluster, or was recently.
type trackedNode struct {
	cluster.Node
	// counters are the node's latest readings, oldest first.
	counters []*admin.NodeCounters
	// since is when the node stopped responding or left the cluster. It is zero if neither has happened, or if the time is unknown.
	since time.Time
	lost  bool
	// replacedAt is set for a node that has left the cluster. It is when other nodes were first seen to run all its modules.
	replacedAt   time.Time
	noDataReason string
}

// pollResult is the result of requesting one node's traffic counters. noDataReason is set if the node refused the request.
// unresponsive is true if the request failed in any other way.
type pollResult struct {
	counters     *admin.NodeCounters
	unresponsive bool
	noDataReason string
}

func newPollResult(counts admin.NodeCounters, err error) pollResult {
	switch {
	case err == nil:
		return pollResult{counters: &counts}
	case status.CodeOf(err) == status.PermissionDenied:
		return pollResult{noDataReason: status.From(err).Message}
	default:
		return pollResult{unresponsive: true}
	}
}

const (
	// rateWindowPolls is the number of poll intervals over which rates are averaged.
	rateWindowPolls = 3
	// A node that has left the cluster is still shown for lostNodeRetention. Once other nodes run all its modules, it is shown only
	// for replacedNodeRetention.
	replacedNodeRetention = 15 * time.Second
	lostNodeRetention     = time.Hour
)

// update records the cluster's members and the results of polling them. It returns the state of each node that the operator should
// see, sorted by name.
func (t *nodeTracker) update(v *cluster.View, homes []cluster.Home, results map[string]pollResult, now time.Time) []nodeSample {
	if t.nodes == nil {
		t.nodes = make(map[string]*trackedNode)
	}
	for _, n := range slices.Concat(v.Nodes, v.Stale) {
		t.updateMember(n, results[n.Name], now)
	}
	t.trackAbsentSQLiteOwners(v, homes)
	out := make([]nodeSample, 0, len(t.nodes))
	for name, w := range t.nodes {
		if _, here := v.Node(name); !here && !w.recordAbsence(v, now) {
			delete(t.nodes, name)
			continue
		}
		out = append(out, w.toSample(homes))
	}
	slices.SortFunc(out, func(a, b nodeSample) int { return strings.Compare(a.name, b.name) })
	return out
}

// updateMember records the poll result of a node that gossip still lists.
func (t *nodeTracker) updateMember(n cluster.Node, r pollResult, now time.Time) {
	w := t.nodes[n.Name]
	if w == nil || w.Boot != n.Boot {
		w = &trackedNode{}
		t.nodes[n.Name] = w
	}
	w.Node, w.lost, w.replacedAt, w.noDataReason = n, false, time.Time{}, r.noDataReason
	switch {
	case r.counters != nil:
		if len(w.counters) > 0 && w.counters[0].Boot != r.counters.Boot {
			w.counters = nil
		}
		if w.counters = append(w.counters, r.counters); len(w.counters) > rateWindowPolls+1 {
			w.counters = slices.Delete(w.counters, 0, 1)
		}
	case len(w.counters) > 0:
		w.counters = w.counters[len(w.counters)-1:] // keep one reading, which makes all rates zero
	}
	if !r.unresponsive || n.State == cluster.Starting {
		w.since = time.Time{}
	} else if w.since.IsZero() {
		w.since = now
	}
}

// trackAbsentSQLiteOwners tracks the nodes that are absent from the cluster but hold a module's SQLite file. The operator must see these
// nodes, because no other node has that data.
func (t *nodeTracker) trackAbsentSQLiteOwners(v *cluster.View, homes []cluster.Home) {
	for _, h := range homes {
		if _, here := v.Node(h.Node); here || len(v.Instances(h.Module)) > 0 {
			continue
		}
		w := t.nodes[h.Node]
		if w == nil {
			w = &trackedNode{Node: cluster.Node{Name: h.Node, Boot: h.Boot}, lost: true}
			t.nodes[h.Node] = w
		}
		if _, has := w.Module(h.Module); !has {
			at, _ := slices.BinarySearchFunc(w.Modules, h.Module, func(m cluster.ModuleState, name string) int { return strings.Compare(m.Name, name) })
			w.Modules = slices.Insert(slices.Clone(w.Modules), at, cluster.ModuleState{Name: h.Module})
		}
	}
}

// recordAbsence records that the node has left the cluster, and reports whether to keep showing it to the operator. After a graceful
// shutdown, the node is shown only if it had a module that no other node runs.
func (n *trackedNode) recordAbsence(v *cluster.View, now time.Time) bool {
	hasMissingModule := slices.ContainsFunc(n.Modules, func(m cluster.ModuleState) bool {
		return m.Name != admin.NodeContract.Module && len(v.Instances(m.Name)) == 0
	})
	if !n.lost {
		if n.State == cluster.Draining && !hasMissingModule {
			return false
		}
		n.lost, n.since = true, now
	}
	n.counters = nil
	switch {
	case hasMissingModule:
		n.replacedAt = time.Time{}
		return n.since.IsZero() || now.Sub(n.since) < lostNodeRetention
	case n.replacedAt.IsZero():
		n.replacedAt = now
	}
	return now.Sub(n.replacedAt) < replacedNodeRetention
}

func (n *trackedNode) toSample(homes []cluster.Home) nodeSample {
	sample := nodeSample{name: n.Name, state: n.State.String(), since: n.since, noDataReason: n.noDataReason}
	switch {
	case n.lost:
		sample.state, sample.noDataReason = admin.StateLost, ""
	case !n.since.IsZero():
		sample.state = admin.StateUnresponsive
	}
	for _, m := range n.Modules {
		if m.Name == admin.NodeContract.Module || strings.HasPrefix(m.Name, "#") { // "#" begins the name of a module that this program does not have
			continue
		}
		module := admin.LiveMapModule{Name: m.Name, State: m.State.String()}
		if n.lost {
			module.State = admin.StateLost
		} else if n.State != cluster.Ready {
			module.State = n.State.String()
		}
		module.Home = slices.ContainsFunc(homes, func(h cluster.Home) bool { return h.Module == m.Name && h.Node == n.Name })
		sample.modules = append(sample.modules, module)
	}
	if len(n.counters) > 0 {
		sample.earlierCounters, sample.counters = n.counters[0], n.counters[len(n.counters)-1]
	}
	return sample
}

// moduleHistory records which modules the cluster has run since this node started. It is updated even while no client is watching.
type moduleHistory struct {
	mu sync.Mutex
	// missingSince maps each module to the time at which it lost its last instance. The time is zero while the module has one.
	missingSince map[string]time.Time
}

// update records which modules the cluster runs now, and since when the other known modules have been missing.
func (h *moduleHistory) update(v *cluster.View, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	next := make(map[string]time.Time, len(h.missingSince))
	for module, since := range h.missingSince {
		if next[module] = since; since.IsZero() {
			next[module] = now
		}
	}
	for _, n := range v.Nodes {
		for _, m := range n.Modules {
			next[m.Name] = time.Time{}
		}
	}
	h.missingSince = next
}

// missingSinceByModule maps each module that the cluster has run to the time when it went missing. The time is zero while the module runs. The
// result is a copy.
func (h *moduleHistory) missingSinceByModule() map[string]time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.missingSince)
}
