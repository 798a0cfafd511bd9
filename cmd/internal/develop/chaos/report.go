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
	// Nodes has the modules of each node, the gateway's node first.
	Nodes [][]string `json:"nodes"`
	// Rounds is how often the command ran.
	Rounds int `json:"rounds"`
	// InNodeFaults are the faults that acted inside the nodes for the whole run.
	InNodeFaults []string `json:"inside"`
	// Outages are the other faults, in their order. Calm are the failures of requests that met none of them.
	Outages              []Outage  `json:"faults"`
	FailedBetweenOutages []Failure `json:"calm"`
	// Incomplete says that requests failed faster than they could be collected.
	Incomplete bool `json:"incomplete"`
	// Unproved says that there are no findings, but also that no request or event met a fault.
	Unproved bool `json:"unproved"`
	// UntriedFaults are the faults of the plan for which the run was too short.
	UntriedFaults []string  `json:"untried"`
	Findings      []Finding `json:"findings"`
	// Cause is set if the run was narrowed down.
	Cause *Cause `json:"cause,omitempty"`
	// RepeatCommand is the command line that repeats the run.
	RepeatCommand string `json:"repeat"`
}

// Outage is one fault and the requests that failed under it.
type Outage struct {
	// Fault is as --faults takes it, such as kill:order.
	Fault string `json:"fault"`
	// StartedAfter counts from the start of the command. Lasted includes the time that the nodes took to recover.
	StartedAfter time.Duration `json:"at_ns"`
	Duration     time.Duration `json:"lasted_ns"`
	// Requests is how many the gateway answered in that time.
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
	// Kind is one of the constants below. Subject is the subscriber, node, route, method or module that it is about.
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

// Cause is the smallest set of faults with which the failure came again.
type Cause struct {
	// Faults is as --faults takes it: "none", "restart:payment", or "" if no single kind of fault brought the failure back.
	Faults string `json:"faults"`
	Text   string `json:"text"`
	// RepeatCommand is the command line of that shorter run.
	RepeatCommand string `json:"repeat,omitempty"`
}

// addFinding records a finding, unless there is one of this kind about the subject. A subscriber has one for the events of each module.
func (r *Report) addFinding(kind, subject, format string, args ...any) {
	if kind == eventsParked || !slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Kind == kind && f.Subject == subject }) {
		r.Findings = append(r.Findings, Finding{Kind: kind, Subject: subject, Text: fmt.Sprintf(format, args...)})
	}
}

// Print writes the report for people.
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

// summarizeFaults lists faults, and only counts those of a kind that has many.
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
