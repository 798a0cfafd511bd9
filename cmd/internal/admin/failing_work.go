package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/terminal"
	"holon/modules/runtime/work/failingwork"
	"holon/transport/runtime/delivery"
)

// ListFailingWork returns a node's failing work, sorted by name: that of its workers, and the events of its backlog. It omits outlets,
// which report their own failures, and the postponed events of a flow whose runs tell more.
func ListFailingWork(ofWorkers []failingwork.Work, backlog []BacklogStatus) []failingwork.Work {
	all := slices.Clone(ofWorkers)
	for _, b := range backlog {
		if strings.HasPrefix(b.Subscriber, OutletPrefix) {
			continue
		}
		if b.Failing > 0 {
			all = append(all, failingwork.Work{Kind: failingwork.RetriedEvents, Module: b.Module, Name: b.Subscriber, Count: b.Failing, Reason: b.RetryReason})
		}
		hasFailingRuns := slices.ContainsFunc(ofWorkers, func(w failingwork.Work) bool { return w.Kind == failingwork.Runs && w.Name == b.Subscriber })
		if b.Postponed > 0 && !hasFailingRuns {
			all = append(all, failingwork.Work{
				Kind: failingwork.PostponedEvents, Module: b.Module, Name: b.Subscriber, Count: b.Postponed, Reason: b.PostponeReason, At: b.PostponedSince,
			})
		}
	}
	slices.SortFunc(all, CompareFailingWork)
	return all
}

// CompareFailingWork returns 0 for two counts of the same work, as from the replicas of a module.
func CompareFailingWork(a, b failingwork.Work) int {
	return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Module, b.Module))
}

// maxWorkReasonLength limits the reason in a sentence about failing work, in characters.
const maxWorkReasonLength = 300

// DescribeFailingWork returns a sentence with the name, the count and the reason of failing work. The command lists that work, and lacks
// the program's name.
func DescribeFailingWork(w failingwork.Work) (text, command string) {
	events := terminal.Plural(w.Count, "event is", "events are")
	runs := terminal.Plural(w.Count, "run of "+w.Name+" was", "runs of "+w.Name+" were")
	switch w.Kind {
	case failingwork.RetriedEvents:
		text = events + " failing for " + w.Name
		command = "events ls --state retrying --subscriber " + w.Name
	case failingwork.PostponedEvents:
		text = events + " postponed for " + w.Name
		command = "events ls --state waiting --subscriber " + w.Name
	case failingwork.Runs:
		text = w.Name + " has " + terminal.Plural(w.Count, "failing run", "failing runs")
		command = "flows ls --status failing"
	case failingwork.Mails:
		text = w.Name + " cannot send " + terminal.Plural(w.Count, "mail", "mails")
		command = "user mail"
	case failingwork.Erasures:
		text = w.Name + " cannot finish " + terminal.Plural(w.Count, "erasure", "erasures")
		command = "tenants erasures"
	case failingwork.UndoneRuns:
		text = runs + " undone after a failure"
		command = "flows ls --status undone"
	case failingwork.RefusedRuns:
		text = runs + " undone after a refusal"
		command = "flows ls --status undone"
	default: // from a later release
		text = fmt.Sprintf("%s has %d %s", w.Name, w.Count, w.Kind)
		command = "describe --cluster"
	}
	if w.Reason != "" {
		text += ": " + terminal.TruncateToWidth(w.Reason, maxWorkReasonLength)
	}
	return text, command
}

// DescribeDiskProblems returns a sentence for each way in which a module's disk keeps it from working.
func DescribeDiskProblems(d delivery.DiskState) (problems []string) {
	if !d.SilentSince.IsZero() {
		problems = append(problems, "the disk has not responded since "+d.SilentSince.UTC().Format(time.RFC3339))
	}
	if d.Low {
		problems = append(problems, fmt.Sprintf("business writes have been refused since %s: %s of the disk are free, and %s are needed (data.min_free)",
			d.Since.UTC().Format(time.RFC3339), terminal.FormatBytes(d.Free), terminal.FormatBytes(d.Need)))
	}
	return problems
}
