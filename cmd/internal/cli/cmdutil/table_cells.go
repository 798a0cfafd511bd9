package cmdutil

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"holon/cmd/internal/terminal"
	"holon/modules/runtime/work/scheduler"
)

// FormatShortDuration formats a duration, rounded to a precision that is easy to compare in a table.
func FormatShortDuration(d time.Duration) string {
	switch {
	case d >= time.Second:
		return d.Round(10 * time.Millisecond).String()
	case d >= time.Millisecond:
		return d.Round(100 * time.Microsecond).String()
	default:
		return d.Round(time.Microsecond).String()
	}
}

// OrDash returns s, or a dash if s is empty.
func OrDash(s string) string { return cmp.Or(s, terminal.Dash) }

// TextIf returns text if the condition is true, and "" otherwise.
func TextIf(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

// TimeOrDash formats a time in UTC, or returns a dash for the zero time.
func TimeOrDash(at time.Time) string {
	if at.IsZero() {
		return terminal.Dash
	}
	return at.UTC().Format(time.RFC3339)
}

// FormatRatePerSecond formats a rate such as "12.5/s". It returns "0" for zero.
func FormatRatePerSecond(rate float64) string {
	if rate == 0 {
		return "0"
	}
	return FormatRate(rate) + "/s"
}

// FormatRate formats a rate with four significant digits, or without decimals from 1000 on.
func FormatRate(rate float64) string {
	if rate >= 1000 {
		return fmt.Sprintf("%.0f", rate)
	}
	return fmt.Sprintf("%.4g", rate)
}

// FormatBreakerState formats the state of a circuit breaker, with the remaining time if it is open.
func FormatBreakerState[S ~string](state S, openUntil, now time.Time) string {
	if openUntil.After(now) {
		return fmt.Sprintf("%s, %s more", state, openUntil.Sub(now).Round(time.Second))
	}
	return string(state)
}

// FormatScheduleOutcome formats the result of a schedule's last run.
func FormatScheduleOutcome(s scheduler.State) string {
	switch {
	case s.Began.IsZero():
		return terminal.Dash
	case s.Ended.IsZero():
		return "running"
	case s.Retry.IsPaused:
		return "paused until " + TimeOrDash(s.Retry.At) + ": " + terminal.TruncateForCell(s.Fault)
	case !s.Retry.At.IsZero():
		return "failed: " + terminal.TruncateForCell(s.Fault) + " (retry at " + TimeOrDash(s.Due()) + ")"
	case s.Fault != "":
		return "failed: " + terminal.TruncateForCell(s.Fault)
	default:
		return "done in " + s.Ended.Sub(s.Began).Round(time.Millisecond).String()
	}
}

// ModuleOfEndpoint returns the module's name from a "node/module" string, such as "order" from "node1/order". Traffic statistics name
// their senders and receivers in that form.
func ModuleOfEndpoint(endpoint string) string { return endpoint[strings.LastIndex(endpoint, "/")+1:] }
