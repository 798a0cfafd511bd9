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
	level := &LogLevel{ended: func(own slog.Level) { log.Warn("log level is back to its old value", "level", admin.LogLevelName(own)) }}
	if err := level.UnmarshalText([]byte(l.Level)); err != nil {
		return nil, nil, err
	}
	shown := &terminal.SafeWriter{To: w, Colours: Colour(w, e.Env)}
	renamed := func(replace replacer) replacer {
		return func(groups []string, a slog.Attr) slog.Attr { return replace(groups, advising(a, e.Program.Name)) }
	}
	var h slog.Handler = slog.NewJSONHandler(shown, &slog.HandlerOptions{Level: level, ReplaceAttr: renamed(readable)})
	if TextLog(w, l) {
		h = tint.NewTextHandler(shown, &tint.Options{Level: level, TimeFormat: time.TimeOnly, NoColor: !shown.Colours, ReplaceAttr: renamed(inert)})
	}
	log = slog.New(traced{h})
	return log, level, nil
}

type replacer = func(groups []string, a slog.Attr) slog.Attr

// advising puts the program's name into the attributes that say what to type. All others are data.
func advising(a slog.Attr, program string) slog.Attr {
	switch a.Key {
	case slog.MessageKey, "hint", "err", "warning", "what", "why":
		said := textOf(a)
		if renamed := terminal.ReplaceProgramName(said, program); renamed != said {
			a.Value = slog.StringValue(renamed)
		}
	}
	return a
}

// textOf returns the value of a string or an error, and "" for any other.
func textOf(a slog.Attr) string {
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

// readable writes durations as people and the configuration do: 1.5s, not nanoseconds.
func readable(groups []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindDuration {
		a.Value = slog.StringValue(a.Value.Duration().String())
	}
	return discreet(groups, a)
}

// discreet hides the secrets in texts and errors, such as the key in a URL that could not be fetched.
func discreet(_ []string, a slog.Attr) slog.Attr {
	text := textOf(a)
	if hidden := configs.HideSecrets(text); hidden != text {
		a.Value = slog.StringValue(hidden)
	}
	return a
}

// inert is discreet, and takes each ESC out of a value: a log in colour would pass it to the terminal as one of its own.
func inert(groups []string, a slog.Attr) slog.Attr {
	a = discreet(groups, a)
	if kind := a.Value.Kind(); kind == slog.KindString || kind == slog.KindAny {
		if said := a.Value.String(); strings.Contains(said, "\x1b") {
			a.Value = slog.StringValue(terminal.Printable(said))
		}
	}
	return a
}

// TextLog reports whether the log is for people.
func TextLog(w io.Writer, l configs.Log) bool {
	return l.Format == "text" || l.Format == "auto" && terminal.IsTerminal(w)
}

// Colour follows no-color.org and leaves pipes alone.
func Colour(w io.Writer, env []string) bool {
	return terminal.IsTerminal(w) && program.Getenv(env, "NO_COLOR") == ""
}

// traced adds the trace of the context to every line, so that a problem's trace_id finds its log.
type traced struct{ slog.Handler }

func (t traced) Handle(ctx context.Context, r slog.Record) error {
	if id := trace.SpanContextFromContext(ctx).TraceID(); id.IsValid() {
		r.AddAttrs(slog.String("trace_id", id.String()))
	}
	return t.Handler.Handle(ctx, r)
}

func (t traced) WithAttrs(a []slog.Attr) slog.Handler { return traced{t.Handler.WithAttrs(a)} }
func (t traced) WithGroup(name string) slog.Handler   { return traced{t.Handler.WithGroup(name)} }
