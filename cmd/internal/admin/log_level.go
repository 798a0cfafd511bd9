package admin

import (
	"log/slog"
	"slices"
	"strings"
	"time"
)

// LogLevelRequest is the body of POST /log-level.
type LogLevelRequest struct {
	Level string `json:"level"`
	// Seconds is the time after which the previous level returns. 0 means never.
	Seconds float64 `json:"seconds,omitempty"`
}

// LogLevelStatus is a node's log level. For a temporary level, Until is when it ends, and RevertsTo is the level after that.
type LogLevelStatus struct {
	Level     string     `json:"level"`
	Until     *time.Time `json:"until,omitempty"`
	RevertsTo string     `json:"then,omitempty"`
}

// LogLevelName returns the name that commands and configuration files use for a level.
func LogLevelName(l slog.Level) string { return strings.ToLower(l.String()) }

// LogLevels lists the names of the log levels, least severe first.
var LogLevels = []string{"debug", "info", "warn", "error"}

// IsLogLevel reports whether name is in LogLevels.
func IsLogLevel(name string) bool { return slices.Contains(LogLevels, name) }
