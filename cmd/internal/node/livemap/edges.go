package livemap

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/admin"
	"holon/transport/contract"
)

// edgeBuilder is a map whose lines are being drawn.
type edgeBuilder struct {
	nodes []nodeSample
	// rowByNode are those of the nodes, by name.
	rowByNode map[string]string
	edges     map[edgeKey]*edgeTotals
	// shownBacklogs are those that a line shows already, by module and subscriber. Each replica of a module reports the whole backlog.
	shownBacklogs map[[2]string]bool
}

// edgeKinds are in the order in which lines are listed.
var edgeKinds = []string{admin.EdgeHTTP, admin.EdgeCall, admin.EdgeEvent}

type edgeKey struct{ kind, from, to, subscriber string }

// edgeTotals sums up what goes from one chip to another.
type edgeTotals struct {
	remote bool
	// calls, failed and took are of one second.
	calls, failed, took float64
	waiting             int
	open, parked        int
	oldest              time.Time
}

// buildEdges draws the lines between the chips.
func buildEdges(nodes []nodeSample, rows map[string]string, now time.Time) []admin.MapEdge {
	builder := edgeBuilder{nodes: nodes, rowByNode: rows, edges: make(map[edgeKey]*edgeTotals), shownBacklogs: make(map[[2]string]bool)}
	for i := range nodes {
		if n := &nodes[i]; n.counters != nil && n.state != admin.StateLost {
			builder.addRequests(n)
			builder.addCalls(n)
			builder.addEvents(n)
			builder.addBrokers(n)
		}
	}
	out := make([]admin.MapEdge, 0, len(builder.edges))
	for key, totals := range builder.edges {
		out = append(out, totals.toMapEdge(key, now))
	}
	slices.SortFunc(out, func(a, b admin.MapEdge) int {
		return cmp.Or(cmp.Compare(slices.Index(edgeKinds, a.Kind), slices.Index(edgeKinds, b.Kind)), strings.Compare(a.From, b.From), strings.Compare(a.To, b.To), strings.Compare(a.Subscriber, b.Subscriber))
	})
	return out
}

func (t *edgeTotals) toMapEdge(key edgeKey, now time.Time) admin.MapEdge {
	out := admin.MapEdge{
		Kind: key.kind, From: key.from, To: key.to, Subscriber: key.subscriber, PerSecond: roundRate(t.calls), FailedPerSecond: roundRate(t.failed),
		Waiting: t.waiting, Open: t.open, Parked: t.parked,
	}
	if key.kind != admin.EdgeHTTP {
		if out.Place = "local"; t.remote {
			out.Place = "remote"
		}
	}
	if t.calls > 0 {
		out.MeanMS = math.Round(100*t.took/t.calls*1e3) / 100
	}
	if !t.oldest.IsZero() {
		out.OldestSeconds = max(math.Round(now.Sub(t.oldest).Seconds()), 0)
	}
	return out
}

// roundRate keeps one digit behind the point. What is rare is not nothing.
func roundRate(rate float64) float64 {
	if rate > 0 && rate < 0.1 {
		return 0.1
	}
	return math.Round(10*rate) / 10
}

// edge returns the one between two chips.
func (b *edgeBuilder) edge(kind, from, to, subscriber string) *edgeTotals {
	key := edgeKey{kind, from, to, subscriber}
	if b.edges[key] == nil {
		b.edges[key] = &edgeTotals{}
	}
	return b.edges[key]
}

func (b *edgeBuilder) cellID(node, module string) string { return b.rowByNode[node] + "/" + module }

// addRequests is the line from the clients to the node's gateway.
func (b *edgeBuilder) addRequests(n *nodeSample) {
	gateway := string(contract.Gateway)
	if !n.runs(gateway) {
		return
	}
	edge := b.edge(admin.EdgeHTTP, "", b.cellID(n.name, gateway), "")
	edge.calls += n.perSecond(n.counters.Requests, n.earlierCounters.Requests)
	edge.failed += n.perSecond(n.counters.Errors, n.earlierCounters.Errors)
}

// addCalls are the lines from the node's modules to those that they call. It is known how many calls a module made, and how many went to
// which node from all of them: each has its part of both.
func (b *edgeBuilder) addCalls(n *nodeSample) {
	for _, c := range n.counters.Calls {
		if !n.runs(c.Caller) {
			continue // it has moved away, and its counts stay
		}
		before := findOrZero(n.earlierCounters.Calls, func(o admin.CallCount) bool {
			return o.Caller == c.Caller && o.Module == c.Module && o.Remote == c.Remote
		})
		shares := []trafficShare{{n.name, 1}}
		if c.Remote || !n.runs(c.Module) {
			shares = b.trafficShares(n, c.Module)
		}
		waiting := c.Waiting
		for i, s := range shares {
			edge := b.edge(admin.EdgeCall, b.cellID(n.name, c.Caller), b.cellID(s.node, c.Module), "")
			edge.remote = edge.remote || s.node != n.name
			calls, failed := n.perSecond(c.Calls, before.Calls), n.perSecond(c.Failed, before.Failed)
			if !b.isResponding(s.node) {
				calls = min(calls, failed) // what went well was before
			}
			edge.calls += s.fraction * calls
			edge.failed += s.fraction * failed
			edge.took += s.fraction * n.perSecond(uint64(c.Took), uint64(before.Took)) * 1e-9
			part := waiting / (len(shares) - i)
			edge.waiting += part
			waiting -= part
		}
	}
}

// runs reports whether a node has a module now.
func (b *edgeBuilder) runs(node, module string) bool {
	return slices.ContainsFunc(b.nodes, func(n nodeSample) bool { return n.name == node && n.runs(module) })
}

// isResponding reports whether a node is one that answers.
func (b *edgeBuilder) isResponding(node string) bool {
	at := slices.IndexFunc(b.nodes, func(n nodeSample) bool { return n.name == node })
	return at >= 0 && severity(b.nodes[at].state) < severity(admin.StateUnresponsive)
}

// addEvents are the lines from the node's modules to those that listen to them.
func (b *edgeBuilder) addEvents(n *nodeSample) {
	for _, e := range n.counters.Events {
		if !n.runs(e.Module) {
			continue
		}
		before := findOrZero(n.earlierCounters.Events, func(o admin.EventCount) bool { return o.Module == e.Module && o.Subscriber == e.Subscriber })
		module, _, _ := strings.Cut(e.Subscriber, ".")
		shares, remote := []trafficShare{{n.name, 1}}, !n.runs(module)
		switch {
		case strings.HasPrefix(e.Subscriber, admin.OutletPrefix):
			module, shares = e.Subscriber, []trafficShare{{"", 1}}
		case remote:
			shares = b.trafficShares(n, module)
		}
		backlog := [2]string{e.Module, e.Subscriber}
		for _, s := range shares {
			edge := b.edge(admin.EdgeEvent, b.cellID(n.name, e.Module), b.cellID(s.node, module), e.Subscriber)
			edge.remote = edge.remote || remote
			edge.calls += s.fraction * n.perSecond(e.Delivered, before.Delivered)
			if b.shownBacklogs[backlog] || e.Open+e.Parked == 0 {
				continue // what waits has nowhere to go yet, and is shown once
			}
			b.shownBacklogs[backlog] = true
			edge.open, edge.parked = edge.open+e.Open, edge.parked+e.Parked
			if !e.Oldest.IsZero() && (edge.oldest.IsZero() || e.Oldest.Before(edge.oldest)) {
				edge.oldest = e.Oldest
			}
		}
	}
}

// trafficShare is the part of what a node asks of a module that goes to one node.
type trafficShare struct {
	node     string
	fraction float64
}

// trafficShares divides what a node asks of a module elsewhere by the calls that went to each of its nodes of late, else by all calls. Where there
// were none it goes where the module is, or was last; and to a row without a name where that is nowhere.
func (b *edgeBuilder) trafficShares(n *nodeSample, module string) []trafficShare {
	recent, total := make(map[string]float64), make(map[string]float64)
	for _, r := range n.counters.RemoteCalls {
		if r.Module != module || !b.runs(r.Node, module) {
			continue
		}
		before := findOrZero(n.earlierCounters.RemoteCalls, func(o admin.InstanceCount) bool { return o.Module == r.Module && o.Node == r.Node }).Calls
		total[r.Node] += float64(r.Calls)
		if r.Calls > before {
			recent[r.Node] += float64(r.Calls - before)
		}
	}
	if len(recent) == 0 {
		recent = total
	}
	if len(recent) > 0 {
		return normalizeShares(recent)
	}
	if n.runs(module) { // it has moved here
		return []trafficShare{{n.name, 1}}
	}
	for _, wanted := range []func(state string) bool{
		func(state string) bool { return state == stateReady },
		func(state string) bool { return state != admin.StateLost },
		func(string) bool { return true },
	} {
		for _, o := range b.nodes {
			if o.name != n.name && o.runs(module) && wanted(o.state) {
				return []trafficShare{{o.name, 1}}
			}
		}
	}
	return []trafficShare{{"", 1}}
}

// normalizeShares makes numbers add up to 1.
func normalizeShares(counts map[string]float64) []trafficShare {
	sum, out := 0.0, make([]trafficShare, 0, len(counts))
	for node, count := range counts {
		sum += count
		out = append(out, trafficShare{node, count})
	}
	for i := range out {
		out[i].fraction /= sum
	}
	slices.SortFunc(out, func(a, b trafficShare) int { return strings.Compare(a.node, b.node) })
	return out
}

// addBrokers draws the lines of the node's outlets, also of idle ones, and those from its inlets. An outlet's counts come with the events.
func (b *edgeBuilder) addBrokers(n *nodeSample) {
	for _, o := range n.counters.Outlets {
		b.edge(admin.EdgeEvent, b.cellID(n.name, o.Module), b.cellID("", o.Subscriber()), o.Subscriber()).remote = true
	}
	for _, in := range n.counters.Inlets {
		before := findOrZero(n.earlierCounters.Inlets, func(o admin.InletStatus) bool { return o.Name == in.Name })
		edge := b.edge(admin.EdgeEvent, b.cellID("", admin.InletPrefix+in.Name), b.cellID(n.name, in.Module), "")
		edge.remote = true
		edge.calls += n.perSecond(uint64(in.AckedCount()), uint64(before.AckedCount()))
	}
}

// findOrZero returns the first element that matches, or the zero value.
func findOrZero[T any](list []T, matches func(T) bool) (found T) {
	if i := slices.IndexFunc(list, matches); i >= 0 {
		found = list[i]
	}
	return found
}
