package telemetry

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"holon/cmd/internal/program"
)

// variables reads OTEL variables, and collects one warning for each that cannot be used. The libraries read them too, but they fail or
// panic on some values and log others that may be secrets. So they get options that override what they have read.
type variables struct {
	env []string
	odd []string
}

func (v *variables) warn(format string, args ...any) {
	v.odd = append(v.odd, fmt.Sprintf(format, args...))
}

// first returns the first of some variables that has a value.
func (v *variables) first(names ...string) (name, value string) {
	for _, name := range names {
		if value := strings.TrimSpace(program.Getenv(v.env, name)); value != "" {
			return name, value
		}
	}
	return "", ""
}

// otlp returns the names of an exporter's setting: the variable for traces, which wins, and the one for all signals.
func otlp(setting string) []string {
	return []string{"OTEL_EXPORTER_OTLP_TRACES_" + setting, "OTEL_EXPORTER_OTLP_" + setting}
}

// word returns the allowed word that a variable has, in any case. The first word is the default.
func (v *variables) word(allowed []string, names ...string) string {
	name, value := v.first(names...)
	if word := strings.ToLower(value); slices.Contains(allowed, word) {
		return word
	}
	if value != "" {
		v.warn("%s is %.80q, but must be one of %s: %s is used", name, value, strings.Join(allowed, ", "), allowed[0])
	}
	return allowed[0]
}

// number returns the number that a variable has. It returns most for a greater number, and usual for any other value.
func (v *variables) number(usual, least, most int, names ...string) int {
	name, value := v.first(names...)
	n, err := strconv.Atoi(value)
	used := min(n, most)
	if err != nil && !errors.Is(err, strconv.ErrRange) || n < least {
		used = usual
	}
	if value != "" && (err != nil || used != n) {
		v.warn("%s is %.80q, but must be a number from %d to %d: %d is used", name, value, least, most, used)
	}
	return used
}

// millis is number for a time in milliseconds, of up to a day.
func (v *variables) millis(usual, least int, names ...string) time.Duration {
	return time.Duration(v.number(usual, least, 24*60*60*1000, names...)) * time.Millisecond
}
