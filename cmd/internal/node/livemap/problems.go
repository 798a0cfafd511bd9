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

// findProblems says what somebody should mend: modules that are missed, nodes that do not answer, modules whose own checks fail, and events
// that are parked.
func findProblems(all []modules.Module, known map[string]time.Time, nodes []nodeSample, edges []admin.MapEdge, a Advice) []admin.ClusterProblem {
	out := missingModuleProblems(all, known, nodes, edges, a)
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
	for _, l := range edges {
		if l.Parked > 0 {
			out = append(out, admin.ClusterProblem{
				Text:    fmt.Sprintf("%s parked for %s", terminal.Plural(l.Parked, "event is", "events are"), l.Subscriber),
				Command: a.Program + " events ls --state parked --subscriber " + l.Subscriber,
			})
		}
	}
	return slices.CompactFunc(out, func(x, y admin.ClusterProblem) bool { return x.Text == y.Text })
}

const runsNowhereSuffix = " runs nowhere"

// missingModuleProblems lists the modules that are missing. had is the roster.
func missingModuleProblems(all []modules.Module, known map[string]time.Time, nodes []nodeSample, edges []admin.MapEdge, a Advice) (out []admin.ClusterProblem) {
	for _, m := range all {
		if since, missed := isMissing(m.Name, all, known, nodes, edges); missed {
			out = append(out, admin.ClusterProblem{Text: m.Name + runsNowhereSuffix, Since: since, Command: a.Start(m.Name)})
		}
	}
	return out
}

// dependsOn reports whether m cannot do all of its work without a module. Only a gateway serves the routes of modules.
func dependsOn(m modules.Module, module string) bool {
	return slices.Contains(m.Needs, module) || module == string(contract.Gateway) && (m.Surface != nil || m.HTTP != nil)
}

// isMissing reports whether a module runs nowhere although it ran before, has data somewhere, somebody needs it, or something waits for it,
// and since when, as far as that is known.
func isMissing(module string, all []modules.Module, known map[string]time.Time, nodes []nodeSample, edges []admin.MapEdge) (since time.Time, missed bool) {
	since, missed = known[module]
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
		return dependsOn(m, module) && slices.ContainsFunc(nodes, func(n nodeSample) bool { return n.state != admin.StateLost && n.runs(m.Name) })
	})
	return since, missed || slices.ContainsFunc(edges, func(l admin.MapEdge) bool {
		return strings.HasSuffix(l.To, "/"+module) && cmp.Or(l.Waiting, l.Open) > 0
	})
}

// unfinishedMoves returns the moves that the nodes report and that have not ended. What a silent node said last may be out of date.
func unfinishedMoves(nodes []nodeSample) (all []admin.Move) {
	for _, n := range nodes {
		if n.counters != nil && severity(n.state) < severity(admin.StateUnresponsive) {
			all = admin.MergeOpenMoves(all, n.name, n.counters.Moves)
		}
	}
	return all
}

// describeActiveMoves returns a sentence for each move that goes on.
func describeActiveMoves(moves []admin.Move) (out []string) {
	for _, m := range moves {
		if m.Error == "" {
			out = append(out, m.Describe())
		}
	}
	return out
}

// moveProblems are the moves that cannot go on.
func moveProblems(moves []admin.Move, a Advice) (out []admin.ClusterProblem) {
	for _, m := range moves {
		if m.Error != "" {
			out = append(out, admin.ClusterProblem{Text: terminal.ReplaceProgramName(m.DescribeWithHint(), a.Program)})
		}
	}
	return out
}

// AdviseForMoves changes the command for a module that runs nowhere in the middle of a move: starting it by hand would not help.
func AdviseForMoves(problems []admin.ClusterProblem, moves []admin.Move, a Advice) {
	for _, m := range moves {
		for i, t := range problems {
			if t.Text == m.Module+runsNowhereSuffix {
				problems[i].Command = a.Program + " move " + m.Module + " --to " + terminal.ShellQuote(m.To)
			}
		}
	}
}

// canaryProblems has one trouble for each pulled version, with the reason of the first node that has pulled it.
func canaryProblems(nodes []nodeSample, a Advice) (out []admin.ClusterProblem) {
	var first admin.PulledVersions
	nodesByVersion := make(map[string][]string)
	for _, n := range nodes {
		for _, p := range cmp.Or(n.counters, new(admin.NodeCounters)).Pulled {
			version := admin.DescribePulledVersion(p)
			if nodesByVersion[version] = append(nodesByVersion[version], n.name); len(nodesByVersion[version]) == 1 {
				first = append(first, p)
			}
		}
	}
	for _, p := range first {
		version := admin.DescribePulledVersion(p)
		where := nodesByVersion[version][0]
		if more := len(nodesByVersion[version]) - 1; more > 0 {
			where += " and " + terminal.Plural(more, "other", "others")
		}
		out = append(out, admin.ClusterProblem{
			Text: fmt.Sprintf("%s is pulled on node %s (%s)", version, where, p.Why), Since: p.At, Command: admin.RetryCommand(a.Program, p),
		})
	}
	return out
}

// Outlets and inlets lead out of the cluster, so their ends of a line are in no row.

// mergeBrokers merges the outlets and inlets of all nodes.
func mergeBrokers(nodes []nodeSample) (all admin.Brokers) {
	for _, n := range nodes {
		if n.counters != nil {
			all.Merge(n.counters.Brokers)
		}
	}
	return all
}

// brokerProblems names the outlets that wait or have dropped events, and the inlets that fail.
func brokerProblems(b admin.Brokers, a Advice) (out []admin.ClusterProblem) {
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
