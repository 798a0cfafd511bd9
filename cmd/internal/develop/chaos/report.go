package chaos

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"holon/cmd/internal/terminal"
)

// Report is the result of a chaos test. `holon chaos -o json` prints it.
type Report struct {
	Seed uint64 `json:"seed"`
	// Nodes lists the modules of each node, the gateway's node first.
	Nodes [][]string `json:"nodes"`
	// Rounds is how many times the user's load command ran.
	Rounds int `json:"rounds"`
	// InNodeFaults are the faults that made nodes repeat calls, or repeat or reorder events, such as "repeat:order.Place". They are
	// active during the whole test.
	InNodeFaults []string `json:"inside"`
	// Outages are the temporary faults of nodes and the network, in the order in which they happened. FailedBetweenOutages counts the
	// requests that failed while no outage was active.
	Outages              []Outage             `json:"faults"`
	FailedBetweenOutages []FailedRequestGroup `json:"calm"`
	// Incomplete is true if some failed requests may be missing, because the gateway forgot them before they were collected.
	Incomplete bool `json:"incomplete"`
	// Unproved is true if the test passed without proving anything, because no request or event was exposed to a fault.
	Unproved bool `json:"unproved"`
	// UntriedFaults are the selected faults that were never injected, because the test ended first.
	UntriedFaults []string  `json:"untried"`
	Findings      []Finding `json:"findings"`
	// Cause names the faults that trigger the failure. It is nil unless the test failed and was repeated to find them.
	Cause *FailureCause `json:"cause,omitempty"`
	// RepeatCommand is the command line that repeats the run.
	RepeatCommand string `json:"repeat"`
}

// Outage is one temporary fault, with the requests that failed during it.
type Outage struct {
	// Fault is the kind and target of the fault, such as kill:order, in the syntax of --faults.
	Fault string `json:"fault"`
	// StartedAfter is the time from the start of the test's traffic to the start of the outage. Duration is the outage's length,
	// including the time that the nodes took to recover.
	StartedAfter time.Duration `json:"at_ns"`
	Duration     time.Duration `json:"lasted_ns"`
	// Requests is the number of requests that the gateway responded to during the outage.
	Requests uint64               `json:"requests"`
	Failed   []FailedRequestGroup `json:"failed"`
}

// FailedRequestGroup counts the requests of a route that failed in the same way.
type FailedRequestGroup struct {
	// Route is a method and a pattern, such as "POST /orders".
	Route  string `json:"route"`
	Status int    `json:"status"`
	Code   string `json:"code"`
	// Call is the innermost call that failed, and Caller the module that made it.
	Call   string `json:"call,omitempty"`
	Caller string `json:"caller,omitempty"`
	Count  int    `json:"count"`
}

// Finding is a defect that the chaos test has found in the program. Any finding fails the test.
type Finding struct {
	// Kind classifies the defect, such as "check" or "node". Subject is the affected subscriber, node, route, method or module.
	Kind    string `json:"kind"`
	Subject string `json:"subject,omitempty"`
	Text    string `json:"text"`
}

// The kinds of defects that a chaos test reports, as values of Finding.Kind.
const (
	commandFailed      = "command"
	checkFailed        = "check"
	eventsParked       = "parked"
	backlogStuck       = "backlog"
	nodeFailed         = "node"
	routeFailed        = "error"
	callLoop           = "loop"
	callCycle          = "cycle"
	needlessDependency = "dependency"
	unprovedPrincipal  = "principal"
)

// FailureCause is the smallest set of faults that reproduced the failure.
type FailureCause struct {
	// Faults is a value for --faults, such as "none" or "restart:payment". It is empty if no single kind of fault reproduced the
	// failure.
	Faults string `json:"faults"`
	Text   string `json:"text"`
	// RepeatCommand is a command line that reproduces the failure with only these faults.
	RepeatCommand string `json:"repeat,omitempty"`
}

// addFinding adds a defect to the report, unless the report already has a defect of that kind and subject. Defects about undeliverable
// (parked) events are always added, because one subscriber can have such events from several modules.
func (r *Report) addFinding(kind, subject, format string, args ...any) {
	if kind == eventsParked || !slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Kind == kind && f.Subject == subject }) {
		r.Findings = append(r.Findings, Finding{Kind: kind, Subject: subject, Text: fmt.Sprintf(format, args...)})
	}
}

// Print writes the report as text.
func (r Report) Print(w io.Writer) error {
	var b strings.Builder
	section := func(lines ...string) { b.WriteString("\n" + strings.Join(lines, "\n") + "\n") }
	if len(r.Outages)+len(r.FailedBetweenOutages) > 0 {
		table := terminal.NewTable("AT", "FAULT", "FOR", "REQUESTS", "FAILED", "ROUTE", "ANSWER", "CALL")
		for _, o := range r.Outages {
			addFailureRows(table, []string{formatSeconds(o.StartedAfter), o.Fault, formatSeconds(o.Duration), fmt.Sprint(o.Requests)}, o.Failed)
		}
		if len(r.FailedBetweenOutages) > 0 {
			addFailureRows(table, []string{terminal.Dash, "between faults", terminal.Dash, terminal.Dash}, r.FailedBetweenOutages)
		}
		section(table.Lines()...)
	}
	if r.Incomplete {
		section("too many requests failed at once: the counts are too low, and a finding may be missing; use a lighter load")
	}
	if len(r.InNodeFaults) > 0 {
		section("for the whole run: " + summarizeFaults(r.InNodeFaults))
	}
	if len(r.UntriedFaults) > 0 {
		section("not tried, because the run ended first: " + summarizeFaults(r.UntriedFaults))
	}
	findings := []string{"no findings"}
	if len(r.Findings) > 0 {
		findings[0] = terminal.Plural(len(r.Findings), "finding:", "findings:")
	} else if r.Unproved {
		findings[0] = "no result"
	}
	for _, f := range r.Findings {
		findings = append(findings, "  "+f.Kind+": "+strings.ReplaceAll(f.Text, "\n", "\n    "))
	}
	section(findings...)
	if r.Cause != nil {
		section(strings.TrimSpace("cause: " + r.Cause.Text + "\n  " + r.Cause.RepeatCommand))
	}
	section("repeat the run with:", "  "+r.RepeatCommand)
	if strings.Contains(r.RepeatCommand, "***") {
		b.WriteString("replace each *** with its secret\n")
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// addFailureRows adds a table row for each group of failed requests, or a row of dashes if no request failed. The leadingCells are
// put in front of the first row.
func addFailureRows(table *terminal.Table, leadingCells []string, failed []FailedRequestGroup) {
	if len(failed) == 0 {
		table.Row(append(leadingCells, "0", terminal.Dash, terminal.Dash, terminal.Dash)...)
	}
	for _, f := range failed {
		call := f.Call
		if f.Caller != "" {
			call = f.Caller + " → " + call
		}
		table.Row(append(leadingCells, strconv.Itoa(f.Count), f.Route, fmt.Sprintf("%d %s", f.Status, f.Code), cmp.Or(call, terminal.Dash))...)
		leadingCells = make([]string, len(leadingCells))
	}
}

func formatSeconds(d time.Duration) string { return fmt.Sprintf("%.1fs", d.Seconds()) }

// summarizeFaults lists faults for a message. More than three faults of one kind are abbreviated, as in "kill (4 targets)".
func summarizeFaults(faults []string) string {
	var parts []string
	for _, kind := range faultKinds {
		ofKind := slices.DeleteFunc(slices.Clone(faults), func(f string) bool { return !strings.HasPrefix(f, kind+":") })
		if len(ofKind) > 3 {
			ofKind = []string{fmt.Sprintf("%s (%d targets)", kind, len(ofKind))}
		}
		parts = append(parts, ofKind...)
	}
	return cmp.Or(strings.Join(parts, ", "), "no fault")
}
