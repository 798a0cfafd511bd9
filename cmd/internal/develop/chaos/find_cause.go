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

// The least lengths of a trial give the load time to meet a fault that does not strike at once. The long one is for a second search.
const shortTrial, longTrial = 6 * time.Second, 20 * time.Second

// meanings say what it tells about a program if it fails with one kind of fault, and with none of the kinds before it.
var meanings = map[string]string{
	inject.Repeat:  "a side effect that is not safe to repeat",
	inject.Reorder: "a handler needs events of different keys in order",
	restart:        "state kept in memory",
	kill:           "work is lost or done twice after a crash, or while the node is away",
	freeze:         "a timeout is mishandled: work that timed out may still be done",
	cut:            "a timeout is mishandled: work that timed out may still be done",
	delay:          "something depends on quick calls or events",
}

// narrowing looks for the fewest faults with which a failure comes again.
type narrowing struct {
	Options
	// try makes a run on fresh nodes.
	try func(ctx context.Context, faults []fault, total time.Duration) (Report, error)
	// first is the run that failed.
	first Report
	// least is shortTrial or longTrial.
	least time.Duration
}

// trial is a run that failed like the first. twice says that it did so again.
type trial struct {
	faults []fault
	total  time.Duration
	Report
	twice bool
}

// clear reports whether a search has ended with no fault, or with one that is confirmed.
func (t *trial) clear() bool {
	return t != nil && (len(t.faults) == 0 || len(t.faults) == 1 && t.twice)
}

// symptoms are the kinds and subjects of a report's findings that do not name their cause.
func symptoms(r Report) (out []string) {
	for _, f := range r.Findings {
		if f.Kind == commandFailed || f.Kind == checkFailed || f.Kind == eventsParked {
			out = append(out, f.Kind+f.Subject)
		}
	}
	return out
}

// cause searches with short trials, and with longer ones if the result is not clear. chosen are the faults that the first run could have.
func (n narrowing) cause(ctx context.Context, chosen []fault) (*Cause, error) {
	suspects := n.suspects(chosen)
	if len(suspects) == 0 {
		return n.name(&trial{total: n.For}), nil
	}
	n.least = shortTrial
	found, err := n.search(ctx, suspects)
	if err == nil && !found.clear() && n.For > shortTrial {
		fmt.Fprintln(n.Log, "the cause is not clear yet; trying longer runs")
		var second *trial
		n.least = longTrial
		second, err = n.search(ctx, suspects)
		found = cmp.Or(second, found)
	}
	if found == nil {
		return &Cause{Text: "no kind of fault brings the failure back alone: it needs several kinds or a certain moment, or it comes by chance"}, err
	}
	return n.name(found), err
}

// search tries no fault, then each kind alone, then halves of the kind that fails, and then the result again.
func (n narrowing) search(ctx context.Context, suspects []fault) (*trial, error) {
	found, err := n.fails(ctx, nil, n.timeFor(nil))
	for _, kind := range kinds {
		if some := slices.DeleteFunc(slices.Clone(suspects), func(f fault) bool { return f.kind != kind }); found == nil && err == nil && len(some) > 0 {
			found, err = n.fails(ctx, some, n.timeFor(some))
		}
	}
	if found == nil || found.clear() {
		return found, err
	}
	if found, err = n.halve(ctx, found); err != nil {
		return nil, err
	}
	if found.total > n.timeFor(nil) { // the length of the run may be the cause, and not its faults
		if calm, err := n.fails(ctx, nil, found.total); calm != nil || err != nil {
			return calm, err
		}
	}
	again, err := n.fails(ctx, found.faults, found.total)
	found.twice = again != nil
	return found, err
}

// suspects are the faults that happened, and a restart for each kill: it loses memory too, but fails no request.
func (n narrowing) suspects(chosen []fault) (out []fault) {
	for _, f := range chosen {
		if slices.Contains(n.first.Untried, f.String()) {
			continue
		}
		for _, suspect := range []fault{f, {strings.Replace(f.kind, kill, restart, 1), f.target}} {
			if !slices.Contains(out, suspect) {
				out = append(out, suspect)
			}
		}
	}
	return out
}

// halve drops half of the faults for as long as the other half fails alone.
func (n narrowing) halve(ctx context.Context, found *trial) (*trial, error) {
	if len(found.faults) < 2 {
		return found, nil
	}
	for half := range slices.Chunk(found.faults, (len(found.faults)+1)/2) {
		fewer, err := n.fails(ctx, half, n.timeFor(half))
		if err != nil {
			return nil, err
		}
		if fewer != nil {
			return n.halve(ctx, fewer)
		}
	}
	return found, nil
}

// timeFor is the length of a trial. A command that ran once runs once again.
func (n narrowing) timeFor(faults []fault) time.Duration {
	if n.For == 0 {
		return 0
	}
	return max(min(n.For, n.least), timeFor(faults))
}

// fails returns nil if a run with these faults has no symptom of the first run.
func (n narrowing) fails(ctx context.Context, faults []fault, total time.Duration) (*trial, error) {
	r, err := n.try(ctx, faults, total)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(symptoms(r), func(s string) bool { return slices.Contains(symptoms(n.first), s) }) {
		fmt.Fprintf(n.Log, "  passes with %s\n", brief(names(faults)))
		return nil, nil
	}
	fmt.Fprintf(n.Log, "  fails with %s\n", brief(names(faults)))
	return &trial{faults: faults, total: total, Report: r}, nil
}

func (n narrowing) name(t *trial) *Cause {
	c := &Cause{Faults: flagOf(t.faults)}
	n.Faults, n.For = []string{c.Faults}, t.total
	c.Repeat = n.commandLine()
	if len(t.faults) == 0 {
		c.Text = "fails without any fault: the split itself is the cause if --apart none passes; otherwise the program, the command or the check is wrong"
		return c
	}
	meaning := meanings[t.faults[0].kind]
	if slices.Contains(symptoms(t.Report), commandFailed) && slices.ContainsFunc(t.Faults, func(o Outage) bool { return len(o.Failed) > 0 }) {
		meaning = "the command does not retry a request after 502, 503 or 504; or " + meaning
	}
	format := "fails with %s alone, but in only one of two runs; either chance, or %s"
	if t.twice {
		format = "fails with %s alone, in two of two runs; likely cause: %s"
	}
	c.Text = fmt.Sprintf(format, brief(names(t.faults)), meaning)
	return c
}

// flagOf is the value of --faults for these faults.
func flagOf(faults []fault) string { return cmp.Or(strings.Join(names(faults), ","), none) }
