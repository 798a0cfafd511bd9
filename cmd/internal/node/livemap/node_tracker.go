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

// nodeSample is what is known of a node at one moment.
type nodeSample struct {
	name string
	// state, since, why and modules are those of its row.
	state        string
	since        time.Time
	noDataReason string
	modules      []admin.MapModule
	// counters is what the node has counted, before what it had a while ago. Both are nil for a node that tells nothing; both are the same
	// for one that has not told anything new.
	counters, earlierCounters *admin.NodeCounters
}

func (n *nodeSample) runs(module string) bool {
	return slices.ContainsFunc(n.modules, func(m admin.MapModule) bool { return m.Name == module })
}

// healthy reports whether there is nothing to see at the node.
func (n *nodeSample) healthy() bool {
	return n.state == stateReady && n.noDataReason == "" &&
		!slices.ContainsFunc(n.modules, func(m admin.MapModule) bool { return m.State != stateReady })
}

// perSecond is the rate of a counter that was read twice.
func (n *nodeSample) perSecond(now, before uint64) float64 {
	span := n.counters.Uptime - n.earlierCounters.Uptime
	if span <= 0 || now < before {
		return 0
	}
	return float64(now-before) / span.Seconds()
}

const stateReady = "ready"

// severity orders states, the worst last.
func severity(state string) int {
	return slices.Index([]string{stateReady, "starting", "draining", "failing", admin.StateUnresponsive, admin.StateLost}, state)
}

// nodeTracker is what somebody who watches the cluster remembers of its nodes: what they have counted a moment ago, and those that went.
type nodeTracker struct{ nodes map[string]*trackedNode }

// trackedNode is a node that is there, or was a while ago.
type trackedNode struct {
	cluster.Node
	// counters are its last answers, the newest at the end.
	counters []*admin.NodeCounters
	// since is when it fell silent or was lost, zero where it is neither.
	since time.Time
	lost  bool
	// replacedAt is when all of its modules were seen to run elsewhere after it was lost.
	replacedAt   time.Time
	noDataReason string
}

// pollResult is what came of asking a node: what it has counted, or why that is not known. Silent says that it did not answer at all.
type pollResult struct {
	counters     *admin.NodeCounters
	silent       bool
	noDataReason string
}

func newPollResult(counts admin.NodeCounters, err error) pollResult {
	switch {
	case err == nil:
		return pollResult{counters: &counts}
	case status.CodeOf(err) == status.Unimplemented:
		return pollResult{noDataReason: "older release"}
	case status.CodeOf(err) == status.PermissionDenied:
		return pollResult{noDataReason: status.From(err).Message}
	default:
		return pollResult{silent: true}
	}
}

const (
	// rateWindowPolls is over how many beats rates are taken.
	rateWindowPolls = 3
	// replacedNodeRetention is how long a lost node is shown after others do its work, remembered how long one is whose work nobody does.
	replacedNodeRetention = 15 * time.Second
	lostNodeRetention     = time.Hour
)

// update notes what a view shows and what the nodes in it have answered, and returns all that there is to draw.
func (t *nodeTracker) update(v *cluster.View, homes []cluster.Home, replies map[string]pollResult, now time.Time) []nodeSample {
	if t.nodes == nil {
		t.nodes = make(map[string]*trackedNode)
	}
	for _, n := range slices.Concat(v.Nodes, v.Stale) {
		t.updateMember(n, replies[n.Name], now)
	}
	t.addAbsentHomes(v, homes)
	out := make([]nodeSample, 0, len(t.nodes))
	for name, w := range t.nodes {
		if _, here := v.Node(name); !here && !w.recordAbsence(v, now) {
			delete(t.nodes, name)
			continue
		}
		out = append(out, w.sample(homes))
	}
	slices.SortFunc(out, func(a, b nodeSample) int { return strings.Compare(a.name, b.name) })
	return out
}

// updateMember notes a node that the view has.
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
		w.counters = w.counters[len(w.counters)-1:] // nothing new happened, as far as is known
	}
	if !r.silent || n.State == cluster.Starting {
		w.since = time.Time{}
	} else if w.since.IsZero() {
		w.since = now
	}
}

// addAbsentHomes adds the nodes that are not there and have the data of a module: nobody else can do their work.
func (t *nodeTracker) addAbsentHomes(v *cluster.View, homes []cluster.Home) {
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

// recordAbsence notes that a node is not in the view any more, and reports whether it is still worth a row. One that left in order is not, unless
// it took data along that is nowhere else.
func (w *trackedNode) recordAbsence(v *cluster.View, now time.Time) bool {
	hasMissingModule := slices.ContainsFunc(w.Modules, func(m cluster.ModuleState) bool {
		return m.Name != admin.NodeContract.Module && len(v.Instances(m.Name)) == 0
	})
	if !w.lost {
		if w.State == cluster.Draining && !hasMissingModule {
			return false
		}
		w.lost, w.since = true, now
	}
	w.counters = nil
	switch {
	case hasMissingModule:
		w.replacedAt = time.Time{}
		return w.since.IsZero() || now.Sub(w.since) < lostNodeRetention
	case w.replacedAt.IsZero():
		w.replacedAt = now
	}
	return now.Sub(w.replacedAt) < replacedNodeRetention
}

func (w *trackedNode) sample(homes []cluster.Home) nodeSample {
	b := nodeSample{name: w.Name, state: w.State.String(), since: w.since, noDataReason: w.noDataReason}
	switch {
	case w.lost:
		b.state, b.noDataReason = admin.StateLost, ""
	case !w.since.IsZero():
		b.state = admin.StateUnresponsive
	}
	for _, m := range w.Modules {
		if m.Name == admin.NodeContract.Module || strings.HasPrefix(m.Name, "#") { // which this program does not know
			continue
		}
		module := admin.MapModule{Name: m.Name, State: m.State.String()}
		if w.lost {
			module.State = admin.StateLost
		} else if w.State != cluster.Ready {
			module.State = w.State.String()
		}
		module.Home = slices.ContainsFunc(homes, func(h cluster.Home) bool { return h.Module == m.Name && h.Node == w.Name })
		b.modules = append(b.modules, module)
	}
	if len(w.counters) > 0 {
		b.earlierCounters, b.counters = w.counters[0], w.counters[len(w.counters)-1]
	}
	return b
}

// moduleHistory remembers the modules that the cluster has had since this node started, also while nobody looks at the map.
type moduleHistory struct {
	mu sync.Mutex
	// missingSince is when each module lost its last instance, zero while it has one.
	missingSince map[string]time.Time
}

// update takes a new view of the cluster.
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

// knownModules returns those modules, each with the time since which it runs nowhere.
func (h *moduleHistory) knownModules() map[string]time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.missingSince)
}
