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

// LevelHandler shows and changes the level of the log.
type LevelHandler struct{ Level *telemetry.LogLevel }

// maxLoan bounds for how long a level can be borrowed.
const maxLoan = 24 * time.Hour

// changeLevel is the verb.
func (h *LevelHandler) changeLevel(_ context.Context, r admin.LogLevelRequest) (any, error) {
	var level slog.Level
	loan := time.Duration(r.Seconds * float64(time.Second))
	if r.Seconds > 0 {
		loan = max(loan, time.Millisecond) // 0 would be for good
	}
	switch err := level.UnmarshalText([]byte(r.Level)); {
	case err != nil || !admin.IsLogLevel(r.Level):
		return nil, status.New(status.Invalid, "", "unknown log level %q: use debug, info, warn or error", r.Level)
	case loan < 0 || loan > maxLoan:
		return nil, status.New(status.Invalid, "", "a level can be set for up to %s", maxLoan)
	}
	h.Level.Change(level, loan)
	return h.Level.State(), nil
}

func (h *LevelHandler) showLevel(*http.Request) (any, error) { return h.Level.State(), nil }
