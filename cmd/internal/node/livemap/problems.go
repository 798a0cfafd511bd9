package livemap

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/terminal"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
)

// CommandSuggester holds what is needed to suggest a command line that fixes a problem of the cluster.
type CommandSuggester struct {
	// Program is the program's name, with which each command begins.
	Program string
	// Start returns the command that starts a module.
	Start func(module string) string
}

// findProblems lists missing modules, unresponsive nodes, full disks and failing health checks.
func findProblems(all []kernel.Module, missingSince map[string]time.Time, nodes []nodeSample, edges []admin.LiveMapEdge, suggester CommandSuggester) []admin.ClusterProblem {
	out := missingModuleProblems(all, missingSince, nodes, edges, suggester)
	for _, n := range nodes {
		if n.state == admin.StateUnresponsive {
			out = append(out, admin.ClusterProblem{Text: "node " + n.name + " does not answer", Since: n.since, Command: suggester.Program + " members"})
			continue
		}
		for _, problem := range cmp.Or(n.counters, new(admin.NodeCounters)).DiskProblems {
			out = append(out, admin.ClusterProblem{Text: "node " + n.name + ": " + problem, Command: suggester.Program + " describe --cluster"})
		}
		for _, m := range n.modules {
			if m.State == "failing" {
				out = append(out, admin.ClusterProblem{Text: m.Name + " is failing on node " + n.name, Command: suggester.Program + " describe --cluster"})
			}
		}
	}
	return out
}

// runsNowhereSuffix ends the message about a module that no node runs. SuggestMoveCommands recognizes such messages by this suffix.
const runsNowhereSuffix = " runs nowhere"

// missingModuleProblems returns a problem for each module that should run but runs on no node. missingSince has the modules that ran before,
// each with the time when it went missing.
func missingModuleProblems(all []kernel.Module, missingSince map[string]time.Time, nodes []nodeSample, edges []admin.LiveMapEdge, suggester CommandSuggester) (out []admin.ClusterProblem) {
	for _, m := range all {
		if since, missed := isModuleMissing(m.Name, all, missingSince, nodes, edges); missed {
			out = append(out, admin.ClusterProblem{Text: m.Name + runsNowhereSuffix, Since: since, Command: suggester.Start(m.Name)})
		}
	}
	return out
}

// dependsOn reports whether m needs the named module for some of its work. A module with HTTP routes also needs the gateway.
func dependsOn(m kernel.Module, module string) bool {
	return slices.Contains(m.Needs, module) || module == string(contract.Gateway) && (m.Routes != nil || m.HTTP != nil)
}

// isModuleMissing reports whether a module should run but runs on no node. since is when it went missing, if known.
//
// A module should run in any of these cases:
//   - It ran before, or a node that has left the cluster had it.
//   - A running module depends on it.
//   - Calls or events are waiting for it.
func isModuleMissing(module string, all []kernel.Module, missingSince map[string]time.Time, nodes []nodeSample, edges []admin.LiveMapEdge) (since time.Time, missing bool) {
	since, missing = missingSince[module]
	for _, n := range nodes {
		switch {
		case n.runsModule(module) && n.state != admin.StateLost:
			return time.Time{}, false
		case n.runsModule(module):
			missing = true
			if since.Before(n.since) {
				since = n.since // the time at which its last node was lost
			}
		}
	}
	missing = missing || slices.ContainsFunc(all, func(m kernel.Module) bool {
		return dependsOn(m, module) && slices.ContainsFunc(nodes, func(n nodeSample) bool { return n.state != admin.StateLost && n.runsModule(m.Name) })
	})
	return since, missing || slices.ContainsFunc(edges, func(l admin.LiveMapEdge) bool {
		return strings.HasSuffix(l.To, "/"+module) && cmp.Or(l.Waiting, l.Open) > 0
	})
}

// unfinishedMoves lists the module moves between nodes that are still in progress. It ignores unresponsive nodes, whose last report
// may be outdated.
func unfinishedMoves(nodes []nodeSample) (all []admin.Move) {
	for _, n := range nodes {
		if n.counters != nil && stateSeverity(n.state) < stateSeverity(admin.StateUnresponsive) {
			all = admin.MergeUnfinishedMoves(all, n.name, n.counters.Moves)
		}
	}
	return all
}

// describeActiveMoves returns a sentence for each module that is moving to another node without errors.
func describeActiveMoves(moves []admin.Move) (out []string) {
	for _, m := range moves {
		if m.Error == "" {
			out = append(out, m.Describe())
		}
	}
	return out
}

// moveProblems returns a problem for each module whose move to another node is stuck on an error.
func moveProblems(moves []admin.Move, suggester CommandSuggester) (out []admin.ClusterProblem) {
	for _, m := range moves {
		if m.Error != "" {
			out = append(out, admin.ClusterProblem{Text: terminal.ReplaceProgramName(m.DescribeWithHint(), suggester.Program)})
		}
	}
	return out
}

// SuggestMoveCommands suggests `holon move` as the fix for each module that is down in the middle of a move. It replaces the usual
// suggestion to start the module, which would not help.
func SuggestMoveCommands(problems []admin.ClusterProblem, moves []admin.Move, suggester CommandSuggester) {
	for _, m := range moves {
		for i, t := range problems {
			if t.Text == m.Module+runsNowhereSuffix {
				problems[i].Command = suggester.Program + " move " + m.Module + " --to " + terminal.ShellQuote(m.To)
			}
		}
	}
}

// scheduleProblems returns a problem for each schedule whose last run failed. A successful run ends the problem.
func scheduleProblems(nodes []nodeSample, suggester CommandSuggester) (out []admin.ClusterProblem) {
	for _, n := range nodes {
		for _, s := range cmp.Or(n.counters, new(admin.NodeCounters)).FailedSchedules {
			out = append(out, admin.ClusterProblem{
				Text: s.Describe(n.name), Command: suggester.Program + " schedules run " + terminal.ShellQuote(s.Name) + " --node " + terminal.ShellQuote(n.name),
			})
		}
	}
	return out
}

// canaryProblems returns a problem for each canary version that gets no traffic because it failed too often. If several nodes report
// the version, the problem shows the first node's reason.
func canaryProblems(nodes []nodeSample, suggester CommandSuggester) (out []admin.ClusterProblem) {
	var first admin.PulledCanaryVersions
	nodesByVersion := make(map[string][]string)
	for _, n := range nodes {
		for _, p := range cmp.Or(n.counters, new(admin.NodeCounters)).Pulled {
			version := admin.DescribeCanaryVersion(p)
			if nodesByVersion[version] = append(nodesByVersion[version], n.name); len(nodesByVersion[version]) == 1 {
				first = append(first, p)
			}
		}
	}
	for _, p := range first {
		version := admin.DescribeCanaryVersion(p)
		where := nodesByVersion[version][0]
		if more := len(nodesByVersion[version]) - 1; more > 0 {
			where += " and " + terminal.Plural(more, "other", "others")
		}
		out = append(out, admin.ClusterProblem{
			Text: fmt.Sprintf("%s is pulled on node %s (%s)", version, where, p.Why), Since: p.At, Command: admin.CanaryRetryCommand(suggester.Program, p),
		})
	}
	return out
}

// mergeBrokerStatuses combines the broker connections of all nodes into one list.
func mergeBrokerStatuses(nodes []nodeSample) (all admin.Brokers) {
	for _, n := range nodes {
		if n.counters != nil {
			all.Merge(n.counters.Brokers)
		}
	}
	return all
}

// brokerProblems returns a problem for each broker connection that cannot send, cannot receive, or has too many events waiting.
func brokerProblems(b admin.Brokers, suggester CommandSuggester) (out []admin.ClusterProblem) {
	for _, o := range b.Outlets {
		waits := admin.ClusterProblem{
			Text: fmt.Sprintf("outlet %s cannot send: %s", o.Name, o.Reason), Since: o.Since, Command: suggester.Program + " events ls --subscriber " + o.SubscriberName(),
		}
		// A broker connection is listed once for each module whose events it sends. Report its failure only once.
		if o.Reason != "" && !slices.ContainsFunc(out, func(t admin.ClusterProblem) bool { return t.Command == waits.Command }) {
			out = append(out, waits)
		}
		if overflow := o.DescribeOverflow(); overflow != "" {
			out = append(out, admin.ClusterProblem{Text: overflow, Command: suggester.Program + " events ls"})
		}
	}
	for _, in := range b.Inlets {
		if in.Failing() {
			out = append(out, admin.ClusterProblem{
				Text: fmt.Sprintf("inlet %s cannot receive on node %s: %s", in.Name, in.Node, in.Reason), Since: in.Since, Command: suggester.Program + " events ls",
			})
		}
	}
	return out
}
