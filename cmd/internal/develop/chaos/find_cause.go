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

// A trial is a further run that tries to reproduce a failure with fewer faults. Its minimum duration gives the load time to hit a
// fault that has no immediate effect. The long duration is for the second search.
const shortTrialDuration, longTrialDuration = 6 * time.Second, 20 * time.Second

// likelyCauseByKind is the likely defect if a program fails with one kind of fault, but with no earlier kind in faultKinds.
var likelyCauseByKind = map[string]string{
	inject.Repeat:  "a side effect that is not safe to repeat",
	inject.Reorder: "a handler needs events of different keys in order",
	restartFault:   "state kept in memory",
	killFault:      "work is lost or done twice after a crash, or while the node is away",
	freezeFault:    "a timeout is mishandled: work that timed out may still be done",
	cutFault:       "a timeout is mishandled: work that timed out may still be done",
	delayFault:     "something depends on quick calls or events",
}

// causeSearch searches for the smallest set of faults that reproduces a failure.
type causeSearch struct {
	Options
	// runTrial carries out one run on fresh nodes.
	runTrial func(ctx context.Context, faults []fault, total time.Duration) (Report, error)
	// firstReport is the report of the original run, which has failed.
	firstReport Report
	// minTrialDuration is shortTrialDuration or longTrialDuration.
	minTrialDuration time.Duration
}

// failedTrial is a trial that reproduced the failure. confirmed is true if a second trial with the same faults failed too.
type failedTrial struct {
	faults   []fault
	duration time.Duration
	Report
	confirmed bool
}

// isConclusive reports whether the trial failed without any fault, or failed twice with a single fault.
func (t *failedTrial) isConclusive() bool {
	return t != nil && (len(t.faults) == 0 || len(t.faults) == 1 && t.confirmed)
}

// symptoms returns the kind and subject of each finding whose text does not name its cause. Only these findings need a search.
func symptoms(r Report) (out []string) {
	for _, f := range r.Findings {
		if f.Kind == commandFailed || f.Kind == checkFailed || f.Kind == eventsParked {
			out = append(out, f.Kind+f.Subject)
		}
	}
	return out
}

// findCause searches with short trials, and then with longer ones if the result is not conclusive. selected are the faults that were
// enabled in the first run.
func (s causeSearch) findCause(ctx context.Context, selected []fault) (*Cause, error) {
	suspects := s.suspects(selected)
	if len(suspects) == 0 {
		return s.describeCause(&failedTrial{duration: s.Duration}), nil
	}
	s.minTrialDuration = shortTrialDuration
	found, err := s.narrow(ctx, suspects)
	if err == nil && !found.isConclusive() && s.Duration > shortTrialDuration {
		fmt.Fprintln(s.Log, "the cause is not clear yet; trying longer runs")
		var second *failedTrial
		s.minTrialDuration = longTrialDuration
		second, err = s.narrow(ctx, suspects)
		found = cmp.Or(second, found)
	}
	if found == nil {
		return &Cause{Text: "no kind of fault brings the failure back alone: it needs several kinds or a certain moment, or it comes by chance"}, err
	}
	return s.describeCause(found), err
}

// narrow carries out one search. It tries a run without faults, then each kind alone, and then halves of the kind that fails. At last
// it repeats the result to confirm it. It returns nil if no trial fails.
func (s causeSearch) narrow(ctx context.Context, suspects []fault) (*failedTrial, error) {
	found, err := s.reproduce(ctx, nil, s.trialDuration(nil))
	for _, kind := range faultKinds {
		if ofKind := slices.DeleteFunc(slices.Clone(suspects), func(f fault) bool { return f.kind != kind }); found == nil && err == nil && len(ofKind) > 0 {
			found, err = s.reproduce(ctx, ofKind, s.trialDuration(ofKind))
		}
	}
	if found == nil || found.isConclusive() {
		return found, err
	}
	if found, err = s.halve(ctx, found); err != nil {
		return nil, err
	}
	if found.duration > s.trialDuration(nil) { // the cause may be the length of the run rather than its faults
		if withoutFaults, err := s.reproduce(ctx, nil, found.duration); withoutFaults != nil || err != nil {
			return withoutFaults, err
		}
	}
	again, err := s.reproduce(ctx, found.faults, found.duration)
	found.confirmed = again != nil
	return found, err
}

// suspects returns the faults that happened in the first run. For each kill it adds a restart, which also loses the node's memory but
// fails no request.
func (s causeSearch) suspects(selected []fault) (out []fault) {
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

// halve keeps halving the faults of a trial, as long as one half alone reproduces the failure.
func (s causeSearch) halve(ctx context.Context, found *failedTrial) (*failedTrial, error) {
	if len(found.faults) < 2 {
		return found, nil
	}
	for half := range slices.Chunk(found.faults, (len(found.faults)+1)/2) {
		fewer, err := s.reproduce(ctx, half, s.trialDuration(half))
		if err != nil {
			return nil, err
		}
		if fewer != nil {
			return s.halve(ctx, fewer)
		}
	}
	return found, nil
}

// trialDuration returns the length of a trial with these faults. It is 0 if the first run ran its command only once, so that the trial
// does the same.
func (s causeSearch) trialDuration(faults []fault) time.Duration {
	if s.Duration == 0 {
		return 0
	}
	return max(min(s.Duration, s.minTrialDuration), durationForAll(faults))
}

// reproduce runs a trial with these faults. It returns nil if the trial has no symptom of the first run.
func (s causeSearch) reproduce(ctx context.Context, faults []fault, total time.Duration) (*failedTrial, error) {
	r, err := s.runTrial(ctx, faults, total)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(symptoms(r), func(symptom string) bool { return slices.Contains(symptoms(s.firstReport), symptom) }) {
		fmt.Fprintf(s.Log, "  passes with %s\n", summarizeFaults(faultNames(faults)))
		return nil, nil
	}
	fmt.Fprintf(s.Log, "  fails with %s\n", summarizeFaults(faultNames(faults)))
	return &failedTrial{faults: faults, duration: total, Report: r}, nil
}

// describeCause turns the result of the search into a Cause for the report.
func (s causeSearch) describeCause(t *failedTrial) *Cause {
	c := &Cause{Faults: faultsFlagValue(t.faults)}
	s.Faults, s.Duration = []string{c.Faults}, t.duration
	c.RepeatCommand = s.commandLine()
	if len(t.faults) == 0 {
		c.Text = "fails without any fault: the split itself is the cause if --apart none passes; otherwise the program, the command or the check is wrong"
		return c
	}
	likelyCause := likelyCauseByKind[t.faults[0].kind]
	if slices.Contains(symptoms(t.Report), commandFailed) && slices.ContainsFunc(t.Outages, func(o Outage) bool { return len(o.Failed) > 0 }) {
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
