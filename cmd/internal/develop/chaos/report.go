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

// Report is the result of a run. `holon chaos -o json` prints it.
type Report struct {
	Seed uint64 `json:"seed"`
	// Nodes lists the modules of each node, the gateway's node first.
	Nodes [][]string `json:"nodes"`
	// Rounds is how often the command ran.
	Rounds int `json:"rounds"`
	// InNodeFaults are the faults that acted inside the nodes for the whole run.
	InNodeFaults []string `json:"inside"`
	// Outages are the other faults, in the order in which they happened. FailedBetweenOutages counts the failed requests that
	// overlapped no outage.
	Outages              []Outage  `json:"faults"`
	FailedBetweenOutages []Failure `json:"calm"`
	// Incomplete is true if requests failed faster than chaos could collect them.
	Incomplete bool `json:"incomplete"`
	// Unproved is true if there are no findings, but also no request or event during any fault.
	Unproved bool `json:"unproved"`
	// UntriedFaults are the selected outages that did not happen, because the run ended first.
	UntriedFaults []string  `json:"untried"`
	Findings      []Finding `json:"findings"`
	// Cause is set if chaos has searched for the cause of a failure.
	Cause *Cause `json:"cause,omitempty"`
	// RepeatCommand is the command line that repeats the run.
	RepeatCommand string `json:"repeat"`
}

// Outage is one temporary fault, with the requests that failed during it.
type Outage struct {
	// Fault has the form of a value of --faults, such as kill:order.
	Fault string `json:"fault"`
	// StartedAfter is measured from the start of the load. Duration includes the time that the nodes took to recover.
	StartedAfter time.Duration `json:"at_ns"`
	Duration     time.Duration `json:"lasted_ns"`
	// Requests is the number of requests that the gateway responded to during the outage.
	Requests uint64    `json:"requests"`
	Failed   []Failure `json:"failed"`
}

// Failure counts the requests of a route that failed in the same way.
type Failure struct {
	// Route is a method and a pattern, such as "POST /orders".
	Route  string `json:"route"`
	Status int    `json:"status"`
	Code   string `json:"code"`
	// Call is the innermost call that failed, and Caller the module that made it.
	Call   string `json:"call,omitempty"`
	Caller string `json:"caller,omitempty"`
	Count  int    `json:"count"`
}

// Finding is a defect of the program. Any finding fails the run.
type Finding struct {
	// Kind is one of the constants below. Subject is the affected subscriber, node, route, method or module.
	Kind    string `json:"kind"`
	Subject string `json:"subject,omitempty"`
	Text    string `json:"text"`
}

// The kinds of findings.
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
)

// Cause is the smallest set of faults that reproduced the failure.
type Cause struct {
	// Faults is a value for --faults, such as "none" or "restart:payment". It is empty if no single kind of fault reproduced the
	// failure.
	Faults string `json:"faults"`
	Text   string `json:"text"`
	// RepeatCommand is the command line of the shorter run with only these faults.
	RepeatCommand string `json:"repeat,omitempty"`
}

// addFinding adds a finding, unless the report has one of the same kind and subject. Parked events are the exception: a subscriber
// gets one finding for each publishing module.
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

// addFailureRows adds a row for each failure, or one row if there is none. head fills the first columns of the first row.
func addFailureRows(table *terminal.Table, head []string, failed []Failure) {
	if len(failed) == 0 {
		table.Row(append(head, "0", terminal.Dash, terminal.Dash, terminal.Dash)...)
	}
	for _, f := range failed {
		call := f.Call
		if f.Caller != "" {
			call = f.Caller + " → " + call
		}
		table.Row(append(head, strconv.Itoa(f.Count), f.Route, fmt.Sprintf("%d %s", f.Status, f.Code), cmp.Or(call, terminal.Dash))...)
		head = make([]string, len(head))
	}
}

func formatSeconds(d time.Duration) string { return fmt.Sprintf("%.1fs", d.Seconds()) }

// summarizeFaults joins the names of faults for a message. For a kind with more than three faults it gives only their number.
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
