package livemap

import (
	"fmt"
	"slices"

	"holon/cmd/internal/admin"
)

// Outlets and inlets lead out of the cluster, so their ends of a line are in no row.

// brokersOf merges the outlets and inlets of all nodes.
func brokersOf(nodes []beat) (all admin.Brokers) {
	for _, n := range nodes {
		if n.now != nil {
			all.Merge(n.now.Brokers)
		}
	}
	return all
}

// brokers draws the lines of the node's outlets, also of idle ones, and those from its inlets. An outlet's counts come with the events.
func (d *drawing) brokers(n *beat) {
	for _, o := range n.now.Outlets {
		d.line(admin.EdgeEvent, d.chip(n.name, o.Module), d.chip("", o.Subscriber()), o.Subscriber()).remote = true
	}
	for _, in := range n.now.Inlets {
		var before admin.InletStatus
		if at := slices.IndexFunc(n.before.Inlets, func(o admin.InletStatus) bool { return o.Name == in.Name }); at >= 0 {
			before = n.before.Inlets[at]
		}
		l := d.line(admin.EdgeEvent, d.chip("", admin.InletPrefix+in.Name), d.chip(n.name, in.Module), "")
		l.remote = true
		l.calls += n.perSecond(uint64(in.AckedCount()), uint64(before.AckedCount()))
	}
}

// brokerTroubles names the outlets that wait or have dropped events, and the inlets that fail.
func brokerTroubles(b admin.Brokers, a Advice) (out []admin.ClusterProblem) {
	for _, o := range b.Outlets {
		waits := admin.ClusterProblem{
			Text: fmt.Sprintf("outlet %s cannot send: %s", o.Name, o.Reason), Since: o.Since, Command: a.Program + " events ls --subscriber " + o.Subscriber(),
		}
		if o.Reason != "" && !slices.ContainsFunc(out, func(t admin.ClusterProblem) bool { return t.Command == waits.Command }) { // once for all its modules
			out = append(out, waits)
		}
		if o.Dropped > 0 {
			what, replay := o.DescribeDropped()
			out = append(out, admin.ClusterProblem{Text: what, Command: a.Program + " " + replay})
		}
	}
	for _, in := range b.Inlets {
		if in.Failing() {
			out = append(out, admin.ClusterProblem{
				Text: fmt.Sprintf("inlet %s cannot receive on node %s: %s", in.Name, in.Node, in.Reason), Since: in.Since, Command: a.Program + " events ls",
			})
		}
	}
	return out
}
