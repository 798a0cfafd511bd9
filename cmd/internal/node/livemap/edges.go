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

// edgeBuilder sums up the nodes' traffic into the edges of the live map. The map is a grid with a row per node and a column per
// module. An edge is the traffic between two cells of that grid.
type edgeBuilder struct {
	nodes []nodeSample
	// rowByNode maps each node's name to the ID of its row in the diagram of the cluster.
	rowByNode map[string]string
	edges     map[edgeKey]*trafficTotals
	// shownBacklogs keeps undelivered events from being counted twice, since every replica of a module reports the same backlog. It
	// holds the pairs of module and subscriber that are already counted.
	shownBacklogs map[[2]string]bool
}

// edgeKinds lists the kinds of traffic in display order.
var edgeKinds = []string{admin.EdgeHTTP, admin.EdgeCall, admin.EdgeEvent}

// edgeKey identifies a flow of traffic between two modules in the diagram of the cluster. The fields from and to have the form
// "ROW/MODULE", where a row stands for one or more nodes. The field subscriber is set only for events.
type edgeKey struct{ kind, from, to, subscriber string }

// trafficTotals sums up the traffic from one module to another.
type trafficTotals struct {
	remote bool
	// calls and failed are counts per second. took is the total time spent in these calls per second, so took/calls is their mean
	// duration in seconds.
	calls, failed, took float64
	waiting             int
	open, parked        int
	failing             int
	oldest              time.Time
}

// buildEdges returns the flows of traffic between modules, sorted, for the diagram of the cluster. The argument rows maps each node's
// name to the ID of its row in the diagram.
func buildEdges(nodes []nodeSample, rows map[string]string, now time.Time) []admin.LiveMapEdge {
	builder := edgeBuilder{nodes: nodes, rowByNode: rows, edges: make(map[edgeKey]*trafficTotals), shownBacklogs: make(map[[2]string]bool)}
	for i := range nodes {
		if n := &nodes[i]; n.counters != nil && n.state != admin.StateLost {
			builder.addHTTPEdge(n)
			builder.addCallEdges(n)
			builder.addEventEdges(n)
			builder.addBrokerEdges(n)
		}
	}
	out := make([]admin.LiveMapEdge, 0, len(builder.edges))
	for key, totals := range builder.edges {
		out = append(out, totals.toMapEdge(key, now))
	}
	slices.SortFunc(out, func(a, b admin.LiveMapEdge) int {
		return cmp.Or(cmp.Compare(slices.Index(edgeKinds, a.Kind), slices.Index(edgeKinds, b.Kind)), strings.Compare(a.From, b.From), strings.Compare(a.To, b.To), strings.Compare(a.Subscriber, b.Subscriber))
	})
	return out
}

func (t *trafficTotals) toMapEdge(key edgeKey, now time.Time) admin.LiveMapEdge {
	out := admin.LiveMapEdge{
		Kind: key.kind, From: key.from, To: key.to, Subscriber: key.subscriber, PerSecond: roundRate(t.calls), FailedPerSecond: roundRate(t.failed),
		Waiting: t.waiting, Open: t.open, Parked: t.parked, Failing: t.failing,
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

// roundRate rounds a rate to one decimal. A positive rate becomes at least 0.1, so that rare traffic stays visible.
func roundRate(rate float64) float64 {
	if rate > 0 && rate < 0.1 {
		return 0.1
	}
	return math.Round(10*rate) / 10
}

// getOrCreateEdge returns the traffic totals from one module to another, and creates an empty entry if there is none yet.
func (b *edgeBuilder) getOrCreateEdge(kind, from, to, subscriber string) *trafficTotals {
	key := edgeKey{kind, from, to, subscriber}
	if b.edges[key] == nil {
		b.edges[key] = &trafficTotals{}
	}
	return b.edges[key]
}

// cellID returns a module's position in the diagram of the cluster, as "ROW/MODULE". A row stands for one or more nodes. ROW is empty
// for something that is on no node, such as a broker.
func (b *edgeBuilder) cellID(node, module string) string { return b.rowByNode[node] + "/" + module }

// addHTTPEdge adds the traffic from HTTP clients to the node's gateway.
func (b *edgeBuilder) addHTTPEdge(n *nodeSample) {
	gateway := string(contract.Gateway)
	if !n.runsModule(gateway) {
		return
	}
	edge := b.getOrCreateEdge(admin.EdgeHTTP, "", b.cellID(n.name, gateway), "")
	edge.calls += n.ratePerSecond(n.counters.Requests, n.earlierCounters.Requests)
	edge.failed += n.ratePerSecond(n.counters.Errors, n.earlierCounters.Errors)
}

// addCallEdges adds the traffic from the node's modules to the modules that they call.
//
// A node does not count which calling module reached which target node. So addCallEdges assumes that all calling modules spread their
// calls over the target nodes in the same proportions.
func (b *edgeBuilder) addCallEdges(n *nodeSample) {
	for _, c := range n.counters.Calls {
		if !n.runsModule(c.Caller) {
			continue // the caller has moved to another node, but its counters remain
		}
		before := findOrZero(n.earlierCounters.Calls, func(o admin.CallCount) bool {
			return o.Caller == c.Caller && o.Module == c.Module && o.Remote == c.Remote
		})
		shares := []trafficShare{{n.name, 1}}
		if c.Remote || !n.runsModule(c.Module) {
			shares = b.trafficShares(n, c.Module)
		}
		waiting := c.Waiting
		for i, s := range shares {
			edge := b.getOrCreateEdge(admin.EdgeCall, b.cellID(n.name, c.Caller), b.cellID(s.node, c.Module), "")
			edge.remote = edge.remote || s.node != n.name
			calls, failed := n.ratePerSecond(c.Calls, before.Calls), n.ratePerSecond(c.Failed, before.Failed)
			if !b.isResponding(s.node) {
				calls = min(calls, failed) // successful calls are from before the node stopped responding
			}
			edge.calls += s.fraction * calls
			edge.failed += s.fraction * failed
			edge.took += s.fraction * n.ratePerSecond(uint64(c.Took), uint64(before.Took)) * 1e-9
			part := waiting / (len(shares) - i)
			edge.waiting += part
			waiting -= part
		}
	}
}

// nodeRunsModule reports whether the named node currently has the module.
func (b *edgeBuilder) nodeRunsModule(node, module string) bool {
	return slices.ContainsFunc(b.nodes, func(n nodeSample) bool { return n.name == node && n.runsModule(module) })
}

// isResponding reports whether the named node is still in the cluster and responds to polls.
func (b *edgeBuilder) isResponding(node string) bool {
	at := slices.IndexFunc(b.nodes, func(n nodeSample) bool { return n.name == node })
	return at >= 0 && stateSeverity(b.nodes[at].state) < stateSeverity(admin.StateUnresponsive)
}

// addEventEdges adds the traffic from the node's modules to the subscribers of their events.
func (b *edgeBuilder) addEventEdges(n *nodeSample) {
	for _, e := range n.counters.Events {
		if !n.runsModule(e.Module) {
			continue
		}
		before := findOrZero(n.earlierCounters.Events, func(o admin.EventCount) bool { return o.Module == e.Module && o.Subscriber == e.Subscriber })
		module, _, _ := strings.Cut(e.Subscriber, ".")
		shares, remote := []trafficShare{{n.name, 1}}, !n.runsModule(module)
		switch {
		case strings.HasPrefix(e.Subscriber, admin.OutletPrefix):
			module, shares = e.Subscriber, []trafficShare{{"", 1}}
		case remote:
			shares = b.trafficShares(n, module)
		}
		backlog := [2]string{e.Module, e.Subscriber}
		for _, s := range shares {
			edge := b.getOrCreateEdge(admin.EdgeEvent, b.cellID(n.name, e.Module), b.cellID(s.node, module), e.Subscriber)
			edge.remote = edge.remote || remote
			edge.calls += s.fraction * n.ratePerSecond(e.Delivered, before.Delivered)
			if b.shownBacklogs[backlog] || e.Open+e.Parked == 0 {
				continue // a backlog has no target node yet, so only the first edge shows it
			}
			b.shownBacklogs[backlog] = true
			edge.open, edge.parked = edge.open+e.Open, edge.parked+e.Parked
			edge.failing += e.Failing
			if !e.Oldest.IsZero() && (edge.oldest.IsZero() || e.Oldest.Before(edge.oldest)) {
				edge.oldest = e.Oldest
			}
		}
	}
}

// trafficShare is the fraction of a node's traffic to a module that goes to one target node.
type trafficShare struct {
	node     string
	fraction float64
}

// trafficShares returns the fraction of node n's calls to a module that goes to each target node.
//
// The fractions come from recent calls, or from all calls if none are recent. If there were no calls at all, one node with the module
// gets everything, preferably a ready node. If no node has the module, the result has an empty node name.
func (b *edgeBuilder) trafficShares(n *nodeSample, module string) []trafficShare {
	recent, total := make(map[string]float64), make(map[string]float64)
	for _, r := range n.counters.RemoteCalls {
		if r.Module != module || !b.nodeRunsModule(r.Node, module) {
			continue
		}
		before := findOrZero(n.earlierCounters.RemoteCalls, func(o admin.RemoteCallCount) bool { return o.Module == r.Module && o.Node == r.Node }).Calls
		total[r.Node] += float64(r.Calls)
		if r.Calls > before {
			recent[r.Node] += float64(r.Calls - before)
		}
	}
	if len(recent) == 0 {
		recent = total
	}
	if len(recent) > 0 {
		return countsToTrafficShares(recent)
	}
	if n.runsModule(module) { // the module has moved to n
		return []trafficShare{{n.name, 1}}
	}
	for _, wanted := range []func(state string) bool{
		func(state string) bool { return state == stateReady },
		func(state string) bool { return state != admin.StateLost },
		func(string) bool { return true },
	} {
		for _, o := range b.nodes {
			if o.name != n.name && o.runsModule(module) && wanted(o.state) {
				return []trafficShare{{o.name, 1}}
			}
		}
	}
	return []trafficShare{{"", 1}}
}

// countsToTrafficShares converts counts by node to fractions that add up to 1, sorted by node.
func countsToTrafficShares(counts map[string]float64) []trafficShare {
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

// addBrokerEdges adds the traffic between the node's modules and external message brokers. For events that go to a broker, it only
// creates an empty edge, so that idle connections are shown too. addEventEdges fills in the counts.
func (b *edgeBuilder) addBrokerEdges(n *nodeSample) {
	for _, o := range n.counters.Outlets {
		b.getOrCreateEdge(admin.EdgeEvent, b.cellID(n.name, o.Module), b.cellID("", o.SubscriberName()), o.SubscriberName()).remote = true
	}
	for _, in := range n.counters.Inlets {
		before := findOrZero(n.earlierCounters.Inlets, func(o admin.InletStatus) bool { return o.Name == in.Name })
		edge := b.getOrCreateEdge(admin.EdgeEvent, b.cellID("", admin.InletPrefix+in.Name), b.cellID(n.name, in.Module), "")
		edge.remote = true
		edge.calls += n.ratePerSecond(uint64(in.AckedCount()), uint64(before.AckedCount()))
	}
}

// findOrZero returns the first element that matches, or the zero value.
func findOrZero[T any](list []T, matches func(T) bool) (found T) {
	if i := slices.IndexFunc(list, matches); i >= 0 {
		found = list[i]
	}
	return found
}
