package livemap

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/terminal"
)

// findStuckWork returns the parked and failing work, by the module that must do it. An event belongs to its subscriber, although the
// publisher stores it. The events of an outlet are listed under the name of its subscriber.
func findStuckWork(nodes []nodeSample, edges []admin.LiveMapEdge) map[string]admin.StuckWork {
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

// workProblems returns a problem for the parked and for the failing events of each subscriber, and for such runs of each module.
func workProblems(all map[string]admin.StuckWork, suggester CommandSuggester) (out []admin.ClusterProblem) {
	addEvents := func(counts map[string]int, adjective, state string) {
		for _, subscriber := range slices.Sorted(maps.Keys(counts)) {
			out = append(out, admin.ClusterProblem{
				Text:    fmt.Sprintf("%s %s for %s", terminal.Plural(counts[subscriber], "event is", "events are"), adjective, subscriber),
				Command: suggester.Program + " events ls --state " + state + " --subscriber " + subscriber,
			})
		}
	}
	addRuns := func(module string, count int, status string) {
		if count > 0 {
			text := module + " has " + terminal.Plural(count, status+" run", status+" runs")
			out = append(out, admin.ClusterProblem{Text: text, Command: suggester.Program + " flows ls --status " + status})
		}
	}
	for _, module := range slices.Sorted(maps.Keys(all)) {
		work := all[module]
		addEvents(work.ParkedEvents, "parked", "parked")
		if !strings.HasPrefix(module, admin.OutletPrefix) { // brokerProblems says why an outlet cannot send
			addEvents(work.FailingEvents, "failing", "retrying")
		}
		addRuns(module, work.ParkedRuns, "parked")
		addRuns(module, work.FailingRuns, "failing")
	}
	return out
}
