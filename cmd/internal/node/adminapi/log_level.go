package adminapi

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/telemetry"
	"holon/transport/status"
)

// LogLevelHandler shows and changes the node's log level.
type LogLevelHandler struct{ Level *telemetry.LogLevel }

// maxLevelDuration limits how long a temporary log level can last.
const maxLevelDuration = 24 * time.Hour

// changeLevel sets the node's log level, permanently or for a limited time. It serves POST /log-level.
func (h *LogLevelHandler) changeLevel(_ context.Context, r admin.LogLevelRequest) (any, error) {
	var level slog.Level
	duration := time.Duration(r.Seconds * float64(time.Second))
	if r.Seconds > 0 {
		duration = max(duration, time.Millisecond) // rounding down to 0 would make the change permanent
	}
	switch err := level.UnmarshalText([]byte(r.Level)); {
	case err != nil || !admin.IsLogLevel(r.Level):
		return nil, status.New(status.Invalid, "", "unknown log level %q: use debug, info, warn or error", r.Level)
	case duration < 0 || duration > maxLevelDuration:
		return nil, status.New(status.Invalid, "", "the duration of a log level must be from 0s up to %s", maxLevelDuration)
	}
	h.Level.Change(level, duration)
	return h.Level.State(), nil
}

func (h *LogLevelHandler) showLevel(*http.Request) (any, error) { return h.Level.State(), nil }
