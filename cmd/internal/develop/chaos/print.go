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

// Print writes the report for people.
func (r Report) Print(w io.Writer) error {
	var b strings.Builder
	section := func(lines ...string) { b.WriteString("\n" + strings.Join(lines, "\n") + "\n") }
	if len(r.Faults)+len(r.Calm) > 0 {
		table := terminal.NewTable("AT", "FAULT", "FOR", "REQUESTS", "FAILED", "ROUTE", "ANSWER", "CALL")
		for _, o := range r.Faults {
			failureRows(table, []string{seconds(o.At), o.Fault, seconds(o.Lasted), fmt.Sprint(o.Requests)}, o.Failed)
		}
		if len(r.Calm) > 0 {
			failureRows(table, []string{terminal.Dash, "between faults", terminal.Dash, terminal.Dash}, r.Calm)
		}
		section(table.Lines()...)
	}
	if r.Incomplete {
		section("too many requests failed at once: the counts are too low, and a finding may be missing; use a lighter load")
	}
	if len(r.Inside) > 0 {
		section("for the whole run: " + brief(r.Inside))
	}
	if len(r.Untried) > 0 {
		section("not tried, because the run ended first: " + brief(r.Untried))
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
		section(strings.TrimSpace("cause: " + r.Cause.Text + "\n  " + r.Cause.Repeat))
	}
	section("repeat the run with:", "  "+r.Repeat)
	if strings.Contains(r.Repeat, "***") {
		b.WriteString("put each secret in the place of its ***\n")
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func failureRows(table *terminal.Table, head []string, failed []Failure) {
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

func seconds(d time.Duration) string { return fmt.Sprintf("%.1fs", d.Seconds()) }

// brief lists faults, and only counts those of a kind that has many.
func brief(faults []string) string {
	var parts []string
	for _, kind := range kinds {
		some := slices.DeleteFunc(slices.Clone(faults), func(f string) bool { return !strings.HasPrefix(f, kind+":") })
		if len(some) > 3 {
			some = []string{fmt.Sprintf("%s (%d targets)", kind, len(some))}
		}
		parts = append(parts, some...)
	}
	return cmp.Or(strings.Join(parts, ", "), "no fault")
}
