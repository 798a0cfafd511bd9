package chaos

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/develop/chaos/inject"
)

// A failed test is repeated with fewer faults to find the cause. These constants are the minimum lengths of such a repetition, since a
// fault may take time to have an effect. The long duration is used if the short repetitions find no clear cause.
const shortTrialDuration, longTrialDuration = 6 * time.Second, 20 * time.Second

// likelyCauseByKind maps a kind of fault to the defect that most likely makes a program fail under it. The kinds are tried in the
// order of faultKinds, so each text assumes that the program survived the earlier kinds.
var likelyCauseByKind = map[string]string{
	inject.Repeat:  "a side effect that is not safe to repeat",
	inject.Reorder: "a handler needs events of different keys in order",
	restartFault:   "state kept in memory",
	killFault:      "work is lost or done twice after a crash, or while the node is away",
	freezeFault:    "a timeout is mishandled: work that timed out may still be done",
	cutFault:       "a timeout is mishandled: work that timed out may still be done",
	delayFault:     "something depends on quick calls or events",
}

// failureCauseSearch searches for the smallest set of faults that reproduces a failure.
type failureCauseSearch struct {
	Options
	// runTrial repeats the chaos test on fresh nodes, with the given faults and duration.
	runTrial func(ctx context.Context, faults []fault, total time.Duration) (Report, error)
	// firstReport is the report of the failed test whose cause is being searched for.
	firstReport Report
	// minTrialDuration is the minimum length of each repeated test. It is raised if short tests find no clear cause.
	minTrialDuration time.Duration
}

// reproducedFailure is a repetition of the test with fewer faults, in which the failure occurred again. confirmed is true if a second
// repetition with the same faults failed too.
type reproducedFailure struct {
	faults   []fault
	duration time.Duration
	Report
	confirmed bool
}

// isConclusive reports whether this repeated test has identified the cause. That is the case if it failed without any fault, or failed
// twice with a single fault.
func (t *reproducedFailure) isConclusive() bool {
	return t != nil && (len(t.faults) == 0 || len(t.faults) == 1 && t.confirmed)
}

// unexplainedFailures lists the failures in a report whose cause is unknown: a failed command, a failed check, or events that keep
// failing. Each string identifies one failure, so that two reports can be compared.
func unexplainedFailures(r Report) (out []string) {
	for _, f := range r.Findings {
		if f.Kind == commandFailed || f.Kind == checkFailed || f.Kind == eventsParked {
			out = append(out, f.Kind+f.Subject)
		}
	}
	return out
}

// findCause repeats a failed test with fewer faults, to find the fault that causes the failure. It tries short tests first, and longer
// tests if the result is not clear. The argument selected lists the faults that were enabled in the failed test.
func (s failureCauseSearch) findCause(ctx context.Context, selected []fault) (*FailureCause, error) {
	suspects := s.candidateFaults(selected)
	if len(suspects) == 0 {
		return s.describeCause(&reproducedFailure{duration: s.Duration}), nil
	}
	s.minTrialDuration = shortTrialDuration
	found, err := s.findMinimalFaults(ctx, suspects)
	if err == nil && !found.isConclusive() && s.Duration > shortTrialDuration {
		fmt.Fprintln(s.Log, "the cause is not clear yet; trying longer runs")
		var second *reproducedFailure
		s.minTrialDuration = longTrialDuration
		second, err = s.findMinimalFaults(ctx, suspects)
		found = cmp.Or(second, found)
	}
	if found == nil {
		return &FailureCause{Text: "no kind of fault brings the failure back alone: it needs several kinds or a certain moment, or it comes by chance"}, err
	}
	return s.describeCause(found), err
}

// findMinimalFaults searches for the smallest subset of suspects that reproduces the failure. It first tests without faults, and then
// with each kind of fault alone. It bisects the faults of the kind that fails, and repeats the last test to confirm it. It returns nil
// if no test fails.
func (s failureCauseSearch) findMinimalFaults(ctx context.Context, suspects []fault) (*reproducedFailure, error) {
	found, err := s.tryToReproduce(ctx, nil, s.trialDuration(nil))
	for _, kind := range faultKinds {
		if ofKind := slices.DeleteFunc(slices.Clone(suspects), func(f fault) bool { return f.kind != kind }); found == nil && err == nil && len(ofKind) > 0 {
			found, err = s.tryToReproduce(ctx, ofKind, s.trialDuration(ofKind))
		}
	}
	if found == nil || found.isConclusive() {
		return found, err
	}
	if found, err = s.bisectFaults(ctx, found); err != nil {
		return nil, err
	}
	if found.duration > s.trialDuration(nil) { // the cause may be the length of the run rather than its faults
		if withoutFaults, err := s.tryToReproduce(ctx, nil, found.duration); withoutFaults != nil || err != nil {
			return withoutFaults, err
		}
	}
	again, err := s.tryToReproduce(ctx, found.faults, found.duration)
	found.confirmed = again != nil
	return found, err
}

// candidateFaults returns the faults that may have caused the failure, which are the faults injected in the failed test. For each kill
// of a node, it also adds a graceful restart of that node. A restart also loses the node's memory, but fails no request, so it
// separates these two causes.
func (s failureCauseSearch) candidateFaults(selected []fault) (out []fault) {
	for _, f := range selected {
		if slices.Contains(s.firstReport.UntriedFaults, f.String()) {
			continue
		}
		for _, suspect := range []fault{f, {strings.Replace(f.kind, killFault, restartFault, 1), f.target}} {
			if !slices.Contains(out, suspect) {
				out = append(out, suspect)
			}
		}
	}
	return out
}

// bisectFaults bisects the faults of a failed test, as long as one half alone reproduces the failure.
func (s failureCauseSearch) bisectFaults(ctx context.Context, found *reproducedFailure) (*reproducedFailure, error) {
	if len(found.faults) < 2 {
		return found, nil
	}
	for half := range slices.Chunk(found.faults, (len(found.faults)+1)/2) {
		fewer, err := s.tryToReproduce(ctx, half, s.trialDuration(half))
		if err != nil {
			return nil, err
		}
		if fewer != nil {
			return s.bisectFaults(ctx, fewer)
		}
	}
	return found, nil
}

// trialDuration returns how long a repeated test with these faults should last. The result 0 means that the load command runs once, as
// it did in the original test.
func (s failureCauseSearch) trialDuration(faults []fault) time.Duration {
	if s.Duration == 0 {
		return 0
	}
	return max(min(s.Duration, s.minTrialDuration), testDurationForFaults(faults))
}

// tryToReproduce repeats the test with the given faults. It returns nil if none of the original failures occurs again.
func (s failureCauseSearch) tryToReproduce(ctx context.Context, faults []fault, testDuration time.Duration) (*reproducedFailure, error) {
	r, err := s.runTrial(ctx, faults, testDuration)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(unexplainedFailures(r), func(symptom string) bool { return slices.Contains(unexplainedFailures(s.firstReport), symptom) }) {
		fmt.Fprintf(s.Log, "  passes with %s\n", summarizeFaults(faultNames(faults)))
		return nil, nil
	}
	fmt.Fprintf(s.Log, "  fails with %s\n", summarizeFaults(faultNames(faults)))
	return &reproducedFailure{faults: faults, duration: testDuration, Report: r}, nil
}

// describeCause explains for the report which faults reproduced the failure, and which defect is likely.
func (s failureCauseSearch) describeCause(t *reproducedFailure) *FailureCause {
	c := &FailureCause{Faults: faultsFlagValue(t.faults)}
	s.Faults, s.Duration = []string{c.Faults}, t.duration
	c.RepeatCommand = s.commandLine()
	if len(t.faults) == 0 {
		c.Text = "fails without any fault: the split itself is the cause if --apart none passes; otherwise the program, the command or the check is wrong"
		return c
	}
	likelyCause := likelyCauseByKind[t.faults[0].kind]
	if slices.Contains(unexplainedFailures(t.Report), commandFailed) && slices.ContainsFunc(t.Outages, func(o Outage) bool { return len(o.Failed) > 0 }) {
		likelyCause = "the command does not retry a request after 502, 503 or 504; or " + likelyCause
	}
	format := "fails with %s alone, but in only one of two runs; either chance, or %s"
	if t.confirmed {
		format = "fails with %s alone, in two of two runs; likely cause: %s"
	}
	c.Text = fmt.Sprintf(format, summarizeFaults(faultNames(t.faults)), likelyCause)
	return c
}

// faultsFlagValue returns the value of --faults that selects these faults.
func faultsFlagValue(faults []fault) string {
	return cmp.Or(strings.Join(faultNames(faults), ","), noFaults)
}
