package telemetry

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/lmittmann/tint"
	"go.opentelemetry.io/otel/trace"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/configs"
)

// NewLogger writes text for people and JSON for programs, to standard error either way. The level may change later.
func NewLogger(e program.Environment, l configs.Log) (*slog.Logger, *LogLevel, error) {
	var log *slog.Logger
	w := e.Err
	level := &LogLevel{onRevert: func(restored slog.Level) {
		log.Warn("log level is back to its old value", "level", admin.LogLevelName(restored))
	}}
	if err := level.UnmarshalText([]byte(l.Level)); err != nil {
		return nil, nil, err
	}
	out := &terminal.SafeWriter{To: w, Colours: UseColour(w, e.Env)}
	withProgramName := func(replace attrReplacer) attrReplacer {
		return func(groups []string, a slog.Attr) slog.Attr {
			return replace(groups, replaceProgramName(a, e.Program.Name))
		}
	}
	var h slog.Handler = slog.NewJSONHandler(out, &slog.HandlerOptions{Level: level, ReplaceAttr: withProgramName(formatJSONAttr)})
	if IsTextLog(w, l) {
		h = tint.NewTextHandler(out, &tint.Options{Level: level, TimeFormat: time.TimeOnly, NoColor: !out.Colours, ReplaceAttr: withProgramName(formatTextAttr)})
	}
	log = slog.New(traceIDHandler{h})
	return log, level, nil
}

type attrReplacer = func(groups []string, a slog.Attr) slog.Attr

// replaceProgramName puts the program's name into the attributes that say what to type. All others are data.
func replaceProgramName(a slog.Attr, program string) slog.Attr {
	switch a.Key {
	case slog.MessageKey, "hint", "err", "warning", "what", "why":
		text := attrText(a)
		if renamed := terminal.ReplaceProgramName(text, program); renamed != text {
			a.Value = slog.StringValue(renamed)
		}
	}
	return a
}

// attrText returns the value of a string or an error, and "" for any other.
func attrText(a slog.Attr) string {
	switch a.Value.Kind() {
	case slog.KindString:
		return a.Value.String()
	case slog.KindAny:
		if err, ok := a.Value.Any().(error); ok {
			return fmt.Sprint(err) // which survives a nil pointer
		}
	default:
	}
	return ""
}

// formatJSONAttr writes durations as people and the configuration do: 1.5s, not nanoseconds.
func formatJSONAttr(groups []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindDuration {
		a.Value = slog.StringValue(a.Value.Duration().String())
	}
	return hideSecrets(groups, a)
}

// hideSecrets hides the secrets in texts and errors, such as the key in a URL that could not be fetched.
func hideSecrets(_ []string, a slog.Attr) slog.Attr {
	text := attrText(a)
	if hidden := configs.HideSecrets(text); hidden != text {
		a.Value = slog.StringValue(hidden)
	}
	return a
}

// formatTextAttr is discreet, and takes each ESC out of a value: a log in colour would pass it to the terminal as one of its own.
func formatTextAttr(groups []string, a slog.Attr) slog.Attr {
	a = hideSecrets(groups, a)
	if kind := a.Value.Kind(); kind == slog.KindString || kind == slog.KindAny {
		if text := a.Value.String(); strings.Contains(text, "\x1b") {
			a.Value = slog.StringValue(terminal.Printable(text))
		}
	}
	return a
}

// IsTextLog reports whether the log is for people.
func IsTextLog(w io.Writer, l configs.Log) bool {
	return l.Format == "text" || l.Format == "auto" && terminal.IsTerminal(w)
}

// UseColour follows no-color.org and leaves pipes alone.
func UseColour(w io.Writer, env []string) bool {
	return terminal.IsTerminal(w) && program.Getenv(env, "NO_COLOR") == ""
}

// traceIDHandler adds the trace of the context to every line, so that a problem's trace_id finds its log.
type traceIDHandler struct{ slog.Handler }

func (h traceIDHandler) Handle(ctx context.Context, r slog.Record) error {
	if id := trace.SpanContextFromContext(ctx).TraceID(); id.IsValid() {
		r.AddAttrs(slog.String("trace_id", id.String()))
	}
	return h.Handler.Handle(ctx, r)
}

func (h traceIDHandler) WithAttrs(a []slog.Attr) slog.Handler {
	return traceIDHandler{h.Handler.WithAttrs(a)}
}
func (h traceIDHandler) WithGroup(name string) slog.Handler {
	return traceIDHandler{h.Handler.WithGroup(name)}
}
