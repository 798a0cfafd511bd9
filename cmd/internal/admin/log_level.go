package admin

import (
	"log/slog"
	"slices"
	"strings"
	"time"
)

// LogLevelRequest is what the verb log-level asks for.
type LogLevelRequest struct {
	Level string `json:"level"`
	// Seconds is after how long the level is again what it was; 0 means never.
	Seconds float64 `json:"seconds,omitempty"`
}

// LogLevelStatus is a level as /status shows it. Until and Then tell when it ends and what follows.
type LogLevelStatus struct {
	Level     string     `json:"level"`
	Until     *time.Time `json:"until,omitempty"`
	RevertsTo string     `json:"then,omitempty"`
}

// LogLevelName is a level as verbs and files write it.
func LogLevelName(l slog.Level) string { return strings.ToLower(l.String()) }

// LogLevels are the names of log levels, least severe first.
var LogLevels = []string{"debug", "info", "warn", "error"}

// IsLogLevel reports whether a text names a log level.
func IsLogLevel(name string) bool { return slices.Contains(LogLevels, name) }
