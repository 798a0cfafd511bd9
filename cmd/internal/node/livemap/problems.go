package livemap

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/terminal"
	"holon/modules"
	"holon/transport/contract"
)

// Advice is what to type against a trouble.
type Advice struct {
	Program string
	// Start is the command that starts a module.
	Start func(module string) string
}

// troublesOf says what somebody should mend: modules that are missed, nodes that do not answer, modules whose own checks fail, and events
// that are parked.
func troublesOf(all []modules.Module, had map[string]time.Time, nodes []beat, lines []admin.MapEdge, a Advice) []admin.ClusterProblem {
	out := nowhere(all, had, nodes, lines, a)
	for _, n := range nodes {
		if n.state == admin.StateUnresponsive {
			out = append(out, admin.ClusterProblem{Text: "node " + n.name + " does not answer", Since: n.since, Command: a.Program + " members"})
			continue
		}
		for _, m := range n.modules {
			if m.State == "failing" {
				out = append(out, admin.ClusterProblem{Text: m.Name + " is failing on node " + n.name, Command: a.Program + " describe --cluster"})
			}
		}
	}
	for _, l := range lines {
		if l.Parked > 0 {
			out = append(out, admin.ClusterProblem{
				Text:    fmt.Sprintf("%s parked for %s", terminal.Plural(l.Parked, "event is", "events are"), l.Subscriber),
				Command: a.Program + " events ls --state parked --subscriber " + l.Subscriber,
			})
		}
	}
	return slices.CompactFunc(out, func(x, y admin.ClusterProblem) bool { return x.Text == y.Text })
}

const runsNowhere = " runs nowhere"

// nowhere lists the modules that are missing. had is the roster.
func nowhere(all []modules.Module, had map[string]time.Time, nodes []beat, lines []admin.MapEdge, a Advice) (out []admin.ClusterProblem) {
	for _, m := range all {
		if since, missed := missing(m.Name, all, had, nodes, lines); missed {
			out = append(out, admin.ClusterProblem{Text: m.Name + runsNowhere, Since: since, Command: a.Start(m.Name)})
		}
	}
	return out
}

// needs reports whether m cannot do all of its work without a module. Only a gateway serves the routes of modules.
func needs(m modules.Module, module string) bool {
	return slices.Contains(m.Needs, module) || module == string(contract.Gateway) && (m.Surface != nil || m.HTTP != nil)
}

// missing reports whether a module runs nowhere although it ran before, has data somewhere, somebody needs it, or something waits for it,
// and since when, as far as that is known.
func missing(module string, all []modules.Module, had map[string]time.Time, nodes []beat, lines []admin.MapEdge) (since time.Time, missed bool) {
	since, missed = had[module]
	for _, n := range nodes {
		switch {
		case n.runs(module) && n.state != admin.StateLost:
			return time.Time{}, false
		case n.runs(module):
			missed = true
			if since.Before(n.since) {
				since = n.since // the last one to go
			}
		}
	}
	missed = missed || slices.ContainsFunc(all, func(m modules.Module) bool {
		return needs(m, module) && slices.ContainsFunc(nodes, func(n beat) bool { return n.state != admin.StateLost && n.runs(m.Name) })
	})
	return since, missed || slices.ContainsFunc(lines, func(l admin.MapEdge) bool {
		return strings.HasSuffix(l.To, "/"+module) && cmp.Or(l.Waiting, l.Open) > 0
	})
}

// movesOf returns the moves that the nodes report and that have not ended. What a silent node said last may be out of date.
func movesOf(nodes []beat) (all []admin.Move) {
	for _, n := range nodes {
		if n.now != nil && badness(n.state) < badness(admin.StateUnresponsive) {
			all = admin.MergeOpenMoves(all, n.name, n.now.Moves)
		}
	}
	return all
}

// underWay returns a sentence for each move that goes on.
func underWay(moves []admin.Move) (out []string) {
	for _, m := range moves {
		if m.Error == "" {
			out = append(out, m.Describe())
		}
	}
	return out
}

// moveTroubles are the moves that cannot go on.
func moveTroubles(moves []admin.Move, a Advice) (out []admin.ClusterProblem) {
	for _, m := range moves {
		if m.Error != "" {
			out = append(out, admin.ClusterProblem{Text: terminal.ReplaceProgramName(m.DescribeWithHint(), a.Program)})
		}
	}
	return out
}

// AdviseMoving changes the command for a module that runs nowhere in the middle of a move: starting it by hand would not help.
func AdviseMoving(troubles []admin.ClusterProblem, moves []admin.Move, a Advice) {
	for _, m := range moves {
		for i, t := range troubles {
			if t.Text == m.Module+runsNowhere {
				troubles[i].Command = a.Program + " move " + m.Module + " --to " + terminal.ShellQuote(m.To)
			}
		}
	}
}

// pullTroubles has one trouble for each pulled version, with the reason of the first node that has pulled it.
func pullTroubles(nodes []beat, a Advice) (out []admin.ClusterProblem) {
	var first admin.PulledVersions
	by := make(map[string][]string)
	for _, n := range nodes {
		for _, p := range cmp.Or(n.now, new(admin.NodeCounters)).Pulled {
			what := admin.DescribePulledVersion(p)
			if by[what] = append(by[what], n.name); len(by[what]) == 1 {
				first = append(first, p)
			}
		}
	}
	for _, p := range first {
		what := admin.DescribePulledVersion(p)
		where := by[what][0]
		if more := len(by[what]) - 1; more > 0 {
			where += " and " + terminal.Plural(more, "other", "others")
		}
		out = append(out, admin.ClusterProblem{
			Text: fmt.Sprintf("%s is pulled on node %s (%s)", what, where, p.Why), Since: p.At, Command: admin.RetryCommand(a.Program, p),
		})
	}
	return out
}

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
