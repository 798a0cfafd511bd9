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

// drawing is a map whose lines are being drawn.
type drawing struct {
	nodes []beat
	// rows are those of the nodes, by name.
	rows  map[string]string
	lines map[lineKey]*line
	// backlogs are those that a line shows already, by module and subscriber. Each replica of a module reports the whole backlog.
	backlogs map[[2]string]bool
}

// kinds are in the order in which lines are listed.
var kinds = []string{admin.EdgeHTTP, admin.EdgeCall, admin.EdgeEvent}

type lineKey struct{ kind, from, to, subscriber string }

// line sums up what goes from one chip to another.
type line struct {
	remote bool
	// calls, failed and took are of one second.
	calls, failed, took float64
	waiting             int
	open, parked        int
	oldest              time.Time
}

// linesOf draws the lines between the chips.
func linesOf(nodes []beat, rows map[string]string, now time.Time) []admin.MapEdge {
	d := drawing{nodes: nodes, rows: rows, lines: make(map[lineKey]*line), backlogs: make(map[[2]string]bool)}
	for i := range nodes {
		if n := &nodes[i]; n.now != nil && n.state != admin.StateLost {
			d.requests(n)
			d.calls(n)
			d.events(n)
			d.brokers(n)
		}
	}
	out := make([]admin.MapEdge, 0, len(d.lines))
	for key, l := range d.lines {
		out = append(out, l.told(key, now))
	}
	slices.SortFunc(out, func(a, b admin.MapEdge) int {
		return cmp.Or(cmp.Compare(slices.Index(kinds, a.Kind), slices.Index(kinds, b.Kind)), strings.Compare(a.From, b.From), strings.Compare(a.To, b.To), strings.Compare(a.Subscriber, b.Subscriber))
	})
	return out
}

func (l *line) told(key lineKey, now time.Time) admin.MapEdge {
	out := admin.MapEdge{
		Kind: key.kind, From: key.from, To: key.to, Subscriber: key.subscriber, PerSecond: tenths(l.calls), FailedPerSecond: tenths(l.failed),
		Waiting: l.waiting, Open: l.open, Parked: l.parked,
	}
	if key.kind != admin.EdgeHTTP {
		if out.Place = "local"; l.remote {
			out.Place = "remote"
		}
	}
	if l.calls > 0 {
		out.MeanMS = math.Round(100*l.took/l.calls*1e3) / 100
	}
	if !l.oldest.IsZero() {
		out.OldestSeconds = max(math.Round(now.Sub(l.oldest).Seconds()), 0)
	}
	return out
}

// tenths keeps one digit behind the point. What is rare is not nothing.
func tenths(rate float64) float64 {
	if rate > 0 && rate < 0.1 {
		return 0.1
	}
	return math.Round(10*rate) / 10
}

// line returns the one between two chips.
func (d *drawing) line(kind, from, to, subscriber string) *line {
	key := lineKey{kind, from, to, subscriber}
	if d.lines[key] == nil {
		d.lines[key] = &line{}
	}
	return d.lines[key]
}

func (d *drawing) chip(node, module string) string { return d.rows[node] + "/" + module }

// requests is the line from the clients to the node's gateway.
func (d *drawing) requests(n *beat) {
	gateway := string(contract.Gateway)
	if !n.runs(gateway) {
		return
	}
	l := d.line(admin.EdgeHTTP, "", d.chip(n.name, gateway), "")
	l.calls += n.perSecond(n.now.Requests, n.before.Requests)
	l.failed += n.perSecond(n.now.Errors, n.before.Errors)
}

// calls are the lines from the node's modules to those that they call. It is known how many calls a module made, and how many went to
// which node from all of them: each has its part of both.
func (d *drawing) calls(n *beat) {
	for _, c := range n.now.Calls {
		if !n.runs(c.Caller) {
			continue // it has moved away, and its counts stay
		}
		before := findOrZero(n.before.Calls, func(o admin.CallCount) bool {
			return o.Caller == c.Caller && o.Module == c.Module && o.Remote == c.Remote
		})
		shares := []share{{n.name, 1}}
		if c.Remote || !n.runs(c.Module) {
			shares = d.shares(n, c.Module)
		}
		waiting := c.Waiting
		for i, s := range shares {
			l := d.line(admin.EdgeCall, d.chip(n.name, c.Caller), d.chip(s.node, c.Module), "")
			l.remote = l.remote || s.node != n.name
			calls, failed := n.perSecond(c.Calls, before.Calls), n.perSecond(c.Failed, before.Failed)
			if !d.answers(s.node) {
				calls = min(calls, failed) // what went well was before
			}
			l.calls += s.part * calls
			l.failed += s.part * failed
			l.took += s.part * n.perSecond(uint64(c.Took), uint64(before.Took)) * 1e-9
			part := waiting / (len(shares) - i)
			l.waiting += part
			waiting -= part
		}
	}
}

// runs reports whether a node has a module now.
func (d *drawing) runs(node, module string) bool {
	return slices.ContainsFunc(d.nodes, func(b beat) bool { return b.name == node && b.runs(module) })
}

// answers reports whether a node is one that answers.
func (d *drawing) answers(node string) bool {
	at := slices.IndexFunc(d.nodes, func(b beat) bool { return b.name == node })
	return at >= 0 && badness(d.nodes[at].state) < badness(admin.StateUnresponsive)
}

// events are the lines from the node's modules to those that listen to them.
func (d *drawing) events(n *beat) {
	for _, e := range n.now.Events {
		if !n.runs(e.Module) {
			continue
		}
		before := findOrZero(n.before.Events, func(o admin.EventCount) bool { return o.Module == e.Module && o.Subscriber == e.Subscriber })
		module, _, _ := strings.Cut(e.Subscriber, ".")
		shares, remote := []share{{n.name, 1}}, !n.runs(module)
		switch {
		case strings.HasPrefix(e.Subscriber, admin.OutletPrefix):
			module, shares = e.Subscriber, []share{{"", 1}}
		case remote:
			shares = d.shares(n, module)
		}
		backlog := [2]string{e.Module, e.Subscriber}
		for _, s := range shares {
			l := d.line(admin.EdgeEvent, d.chip(n.name, e.Module), d.chip(s.node, module), e.Subscriber)
			l.remote = l.remote || remote
			l.calls += s.part * n.perSecond(e.Delivered, before.Delivered)
			if d.backlogs[backlog] || e.Open+e.Parked == 0 {
				continue // what waits has nowhere to go yet, and is shown once
			}
			d.backlogs[backlog] = true
			l.open, l.parked = l.open+e.Open, l.parked+e.Parked
			if !e.Oldest.IsZero() && (l.oldest.IsZero() || e.Oldest.Before(l.oldest)) {
				l.oldest = e.Oldest
			}
		}
	}
}

// share is the part of what a node asks of a module that goes to one node.
type share struct {
	node string
	part float64
}

// shares divides what a node asks of a module elsewhere by the calls that went to each of its nodes of late, else by all calls. Where there
// were none it goes where the module is, or was last; and to a row without a name where that is nowhere.
func (d *drawing) shares(n *beat, module string) []share {
	lately, ever := make(map[string]float64), make(map[string]float64)
	for _, r := range n.now.RemoteCalls {
		if r.Module != module || !d.runs(r.Node, module) {
			continue
		}
		before := findOrZero(n.before.RemoteCalls, func(o admin.InstanceCount) bool { return o.Module == r.Module && o.Node == r.Node }).Calls
		ever[r.Node] += float64(r.Calls)
		if r.Calls > before {
			lately[r.Node] += float64(r.Calls - before)
		}
	}
	if len(lately) == 0 {
		lately = ever
	}
	if len(lately) > 0 {
		return parts(lately)
	}
	if n.runs(module) { // it has moved here
		return []share{{n.name, 1}}
	}
	for _, wanted := range []func(state string) bool{
		func(state string) bool { return state == stateReady },
		func(state string) bool { return state != admin.StateLost },
		func(string) bool { return true },
	} {
		for _, o := range d.nodes {
			if o.name != n.name && o.runs(module) && wanted(o.state) {
				return []share{{o.name, 1}}
			}
		}
	}
	return []share{{"", 1}}
}

// parts makes numbers add up to 1.
func parts(of map[string]float64) []share {
	sum, out := 0.0, make([]share, 0, len(of))
	for node, count := range of {
		sum += count
		out = append(out, share{node, count})
	}
	for i := range out {
		out[i].part /= sum
	}
	slices.SortFunc(out, func(a, b share) int { return strings.Compare(a.node, b.node) })
	return out
}

// brokers draws the lines of the node's outlets, also of idle ones, and those from its inlets. An outlet's counts come with the events.
func (d *drawing) brokers(n *beat) {
	for _, o := range n.now.Outlets {
		d.line(admin.EdgeEvent, d.chip(n.name, o.Module), d.chip("", o.Subscriber()), o.Subscriber()).remote = true
	}
	for _, in := range n.now.Inlets {
		before := findOrZero(n.before.Inlets, func(o admin.InletStatus) bool { return o.Name == in.Name })
		l := d.line(admin.EdgeEvent, d.chip("", admin.InletPrefix+in.Name), d.chip(n.name, in.Module), "")
		l.remote = true
		l.calls += n.perSecond(uint64(in.AckedCount()), uint64(before.AckedCount()))
	}
}

// findOrZero returns the first element that matches, or the zero value.
func findOrZero[T any](list []T, matches func(T) bool) (found T) {
	if i := slices.IndexFunc(list, matches); i >= 0 {
		found = list[i]
	}
	return found
}
