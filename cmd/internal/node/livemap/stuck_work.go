package livemap

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/terminal"
	"holon/modules/runtime/work/failingwork"
)

// findStuckWork returns the parked and failing work, by the module that must do it. An event belongs to its subscriber, although the
// publisher stores it. The events of an outlet are listed under the name of its subscriber.
func findStuckWork(nodes []nodeSample, edges []admin.LiveMapEdge, failingWork []failingwork.Work) map[string]admin.StuckWork {
	all := make(map[string]admin.StuckWork)
	edit := func(module string, change func(*admin.StuckWork)) {
		work := all[module]
		change(&work)
		all[module] = work
	}
	for _, e := range edges {
		if e.Parked+e.Failing > 0 {
			edit(e.To[strings.LastIndex(e.To, "/")+1:], func(w *admin.StuckWork) {
				w.ParkedEvents = addCount(w.ParkedEvents, e.Subscriber, e.Parked)
				w.FailingEvents = addCount(w.FailingEvents, e.Subscriber, e.Failing)
			})
		}
	}
	for _, f := range failingWork {
		if f.Kind == failingwork.PostponedEvents {
			edit(ownerOf(f), func(w *admin.StuckWork) { w.PostponedEvents = addCount(w.PostponedEvents, f.Name, f.Count) })
		}
		if f.Kind == failingwork.Mails {
			edit(f.Module, func(w *admin.StuckWork) { w.FailingMails = f.Count })
		}
	}
	for _, n := range nodes {
		if n.counters == nil || n.state == admin.StateUnresponsive {
			continue
		}
		// The replicas of a module count the same runs, and have the same schedules.
		for module, count := range n.counters.ParkedRuns {
			edit(module, func(w *admin.StuckWork) { w.ParkedRuns = max(w.ParkedRuns, count) })
		}
		for module, count := range n.counters.FailingRuns {
			edit(module, func(w *admin.StuckWork) { w.FailingRuns = max(w.FailingRuns, count) })
		}
		for _, s := range n.counters.FailedSchedules {
			module, _, _ := strings.Cut(s.Name, ".")
			if !slices.Contains(all[module].FailedSchedules, s.Name) {
				edit(module, func(w *admin.StuckWork) { w.FailedSchedules = append(w.FailedSchedules, s.Name) })
			}
		}
	}
	return all
}

// ownerOf returns the module that must do the work.
func ownerOf(w failingwork.Work) string {
	module, _, _ := strings.Cut(w.Name, ".")
	return module
}

// mergeFailingWork returns the work that is failing now, on all nodes. The replicas of a module count the same work, so the highest count
// stands. It omits the events that wait for a module which runs nowhere, because that is a problem already.
func mergeFailingWork(nodes []nodeSample) (all []failingwork.Work) {
	for _, n := range nodes {
		if n.counters != nil && n.state != admin.StateUnresponsive {
			all = append(all, n.counters.FailingWork...)
		}
	}
	all = slices.DeleteFunc(all, func(w failingwork.Work) bool {
		hasNode := slices.ContainsFunc(nodes, func(n nodeSample) bool { return n.state != admin.StateLost && n.runsModule(ownerOf(w)) })
		awaitsNode := w.Kind == failingwork.PostponedEvents && !hasNode
		return w.Kind.HasEnded() || awaitsNode
	})
	slices.SortFunc(all, func(a, b failingwork.Work) int { // only a node that delivers knows the reason
		return cmp.Or(admin.CompareFailingWork(a, b), cmp.Compare(b.Count, a.Count), cmp.Compare(b.Reason, a.Reason))
	})
	return slices.CompactFunc(all, func(a, b failingwork.Work) bool { return admin.CompareFailingWork(a, b) == 0 })
}

// addCount adds n to the count of a name, and returns the map. It makes no entry for zero.
func addCount(counts map[string]int, name string, n int) map[string]int {
	if n == 0 {
		return counts
	}
	if counts == nil {
		counts = make(map[string]int)
	}
	counts[name] += n
	return counts
}

// parkedProblems returns a problem for the parked events of each subscriber, and for the parked runs of each module.
func parkedProblems(all map[string]admin.StuckWork, suggester CommandSuggester) (out []admin.ClusterProblem) {
	for _, module := range slices.Sorted(maps.Keys(all)) {
		work := all[module]
		for _, subscriber := range slices.Sorted(maps.Keys(work.ParkedEvents)) {
			out = append(out, admin.ClusterProblem{
				Text:    terminal.Plural(work.ParkedEvents[subscriber], "event is", "events are") + " parked for " + subscriber,
				Command: suggester.Program + " events ls --state parked --subscriber " + subscriber,
			})
		}
		if work.ParkedRuns > 0 {
			text := module + " has " + terminal.Plural(work.ParkedRuns, "parked run", "parked runs")
			out = append(out, admin.ClusterProblem{Text: text, Command: suggester.Program + " flows ls --status parked"})
		}
	}
	return out
}

func failingProblems(all []failingwork.Work, suggester CommandSuggester) (out []admin.ClusterProblem) {
	for _, w := range all {
		text, command := admin.DescribeFailingWork(w)
		out = append(out, admin.ClusterProblem{Text: text, Since: w.At, Command: suggester.Program + " " + command})
	}
	return out
}
