package cmdutil

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"holon/cmd/internal/terminal"
	"holon/modules/storage/schedule"
)

// ShortDuration rounds a duration to what people compare.
func ShortDuration(d time.Duration) string {
	switch {
	case d >= time.Second:
		return d.Round(10 * time.Millisecond).String()
	case d >= time.Millisecond:
		return d.Round(100 * time.Microsecond).String()
	default:
		return d.Round(time.Microsecond).String()
	}
}

func OrDash(s string) string { return cmp.Or(s, terminal.Dash) }

func TextIf(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

func TimeOrDash(at time.Time) string {
	if at.IsZero() {
		return terminal.Dash
	}
	return at.UTC().Format(time.RFC3339)
}

func PerSecond(rate float64) string {
	if rate == 0 {
		return "0"
	}
	return FormatRate(rate) + "/s"
}

// FormatRate has four digits, or all that stand before the point.
func FormatRate(rate float64) string {
	if rate >= 1000 {
		return fmt.Sprintf("%.0f", rate)
	}
	return fmt.Sprintf("%.4g", rate)
}

func BreakerText[S ~string](state S, until, now time.Time) string {
	if until.After(now) {
		return fmt.Sprintf("%s, %s more", state, until.Sub(now).Round(time.Second))
	}
	return string(state)
}

func ScheduleOutcome(s schedule.State) string {
	switch {
	case s.Began.IsZero():
		return terminal.Dash
	case s.Ended.IsZero():
		return "running"
	case s.Fault != "":
		return "failed: " + terminal.Abbreviate(s.Fault)
	default:
		return "done in " + s.Ended.Sub(s.Began).Round(time.Millisecond).String()
	}
}

// ModuleOfEndpoint is that of the end of a line.
func ModuleOfEndpoint(endpoint string) string { return endpoint[strings.LastIndex(endpoint, "/")+1:] }
