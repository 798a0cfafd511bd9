package inspect

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/terminal"
	"holon/transport/runtime/tracedetail"
)

// timelineWidth is the width of a request's time line in characters. It leaves room for SQL statements.
const timelineWidth = 24

// instantKinds are the kinds of steps that have no duration.
var instantKinds = []string{admin.StepLog, tracedetail.Event, tracedetail.Timer, tracedetail.Wait, tracedetail.Run}

// writeTimeline prints what the nodes have kept of a trace: the causes of its failures, its bodies and its steps. hint says how to see
// what the nodes have withheld.
func writeTimeline(w io.Writer, l admin.RequestList, allSQL bool, hint string) error {
	trace := l.Timeline
	shown := slices.DeleteFunc(slices.Clone(trace.Steps), func(s admin.TimelineStep) bool { return (s.Folded || s.InTrial) && !allSQL })
	for _, c := range trace.Causes {
		fmt.Fprintf(w, "\nfailed in %s on node %s: %s\n", cmp.Or(c.In, "the gateway"), c.Node, terminal.Printable(c.Error))
		if c.Site != "" {
			fmt.Fprintf(w, "  at %s\n", c.Site)
		}
	}
	for _, x := range trace.Exchanges {
		for _, part := range [][2]string{{"query", x.Query}, {"request body", x.Request.Text}, {"response body", x.Response.Text}} {
			if part[1] != "" {
				fmt.Fprintf(w, "\n%s: %s\n", part[0], terminal.Printable(part[1]))
			}
		}
	}
	if len(trace.Steps) > 0 {
		fmt.Fprintln(w)
		t := terminal.NewTable("AFTER", "TOOK", "WHEN", "NODE", "STEP")
		for _, s := range shown {
			took := terminal.Dash
			if !slices.Contains(instantKinds, s.Kind) {
				took = cmdutil.FormatShortDuration(s.Took)
			}
			t.Row(cmdutil.FormatShortDuration(s.Start), took, timelineBar(s.From, s.To, timelineWidth), cmdutil.OrDash(s.Node), describeStep(s))
		}
		if err := t.Print(w); err != nil {
			return err
		}
	}
	footers := trace.Missing
	if hidden := describeHidden(trace.Steps); hidden != "" && !allSQL {
		footers = append(footers, hidden+" not shown\n  → add --all-sql")
	}
	if trace.Dropped > 0 {
		footers = append(footers, terminal.Plural(trace.Dropped, "further step was", "further steps were")+" not kept")
	}
	if trace.Withheld {
		footers = append(footers, "bodies and log lines are left out\n  → "+hint)
	}
	if !trace.Complete && l.KeepsAll {
		footers = append(footers, "the steps of the request itself are no longer kept, or no request has started this work")
	} else if !trace.Complete {
		footers = append(footers, "the request's SQL, log lines and events are not kept\n  → to keep them, start every node with --keep-requests 500")
	}
	for _, footer := range footers {
		fmt.Fprintf(w, "\n%s\n", footer)
	}
	return nil
}

// describeHidden names what only --all-sql shows. The count leaves out the statements of trial runs, which are made again.
func describeHidden(steps []admin.TimelineStep) string {
	var hidden []string
	if slices.ContainsFunc(steps, func(s admin.TimelineStep) bool { return s.InTrial && !s.Folded }) {
		hidden = append(hidden, "the steps of trial runs")
	}
	own := 0
	for _, s := range steps {
		if s.Kind == tracedetail.SQL && s.Folded && !s.InTrial {
			own++
		}
	}
	if own > 0 {
		hidden = append(hidden, terminal.Plural(own, "SQL statement", "SQL statements")+" of holon's own")
	}
	return strings.Join(hidden, " and ")
}

// describeStep returns one line for a step, indented by its depth.
func describeStep(s admin.TimelineStep) string {
	text, _, _ := strings.Cut(s.Name, "\n") // a stack would break the table
	remarks := []string{s.Remark, s.Site}
	switch {
	case s.Flow != "":
		text = "flow " + s.Flow
		remarks = []string{"key " + s.Key, s.Remark}
		if s.Remark == "attempt 1" { // the steps count their own attempts
			remarks = remarks[:1]
		}
	case s.Kind == admin.StepRequest, s.Kind == admin.StepAttempt:
	case s.Kind == admin.StepLog, s.Kind == tracedetail.Step, s.Kind == tracedetail.Undo, !strings.HasPrefix(text, s.Kind+" "):
		text = s.Kind + " " + text
	}
	if s.Kind == tracedetail.Event {
		remarks = append(remarks, s.Event)
	}
	if s.Key != "" && s.Kind != admin.StepAttempt {
		remarks = append(remarks, "key "+s.Key)
	}
	if s.Tenant != "" && s.Kind != admin.StepAttempt {
		remarks = append(remarks, "tenant "+s.Tenant)
	}
	if s.Parked {
		remarks = append(remarks, "parked")
	}
	if s.Remote {
		remarks = append(remarks, "over the network")
	}
	if s.Longest {
		remarks = append(remarks, "the longest self time in the request")
	}
	if s.Failure != "" {
		remarks = append(remarks, "FAILED: "+s.Failure)
	}
	for _, remark := range remarks {
		if remark != "" {
			text += "  [" + remark + "]"
		}
	}
	return strings.Repeat("· ", s.Depth) + text
}

// timelineBar draws the part of a time line between from and to, which are numbers from 0 to 1. width is in characters.
func timelineBar(from, to float64, width int) string {
	column := func(at float64) int { return int(min(max(at, 0), 1) * float64(width)) }
	first := min(column(from), width-1)
	end := max(column(to), first+1)
	return strings.Repeat("·", first) + strings.Repeat("█", end-first) + strings.Repeat("·", width-end)
}
