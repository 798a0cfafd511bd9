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
	"holon/configs/runtime/loader"
	"holon/configs/runtime/redact"
)

// NewLogger returns a logger that writes text or JSON to standard error or passes its entries to e.Log, and the level that controls it.
// The logger hides secrets. In commands that a message suggests, it replaces "holon" with the program's own name.
func NewLogger(e program.CommandEnvironment, l loader.Log) (*slog.Logger, *LogLevel, error) {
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
			return replace(groups, replaceProgramName(a, e.Program))
		}
	}
	var h slog.Handler = slog.NewJSONHandler(out, &slog.HandlerOptions{Level: level, ReplaceAttr: withProgramName(formatJSONAttr)})
	if e.Log != nil {
		h = forwardingHandler{e.Log.Handler(), level, withProgramName(hideSecrets)}
	} else if IsTextLog(w, l) {
		h = tint.NewTextHandler(out, &tint.Options{Level: level, TimeFormat: time.TimeOnly, NoColor: !out.Colours, ReplaceAttr: withProgramName(formatTextAttr)})
	}
	if tenant := e.Program.Tenant(); tenant != "" {
		h = tenantHandler{Handler: h, name: tenant}
	}
	log = slog.New(traceIDHandler{h})
	return log, level, nil
}

type attrReplacer = func(groups []string, a slog.Attr) slog.Attr

// replaceProgramName rewrites a command such as "holon restore" in a log attribute to use the program's own name. It changes only
// attributes with prose, such as messages, hints and errors. In an embedded node, it explains the flags instead.
func replaceProgramName(a slog.Attr, p program.Program) slog.Attr {
	switch a.Key {
	case slog.MessageKey, "hint", "err", "warning", "what", "why":
		text := attrText(a)
		if renamed := terminal.AdaptAdvice(text, p.Name, p.ExplainFlags); renamed != text {
			a.Value = slog.StringValue(renamed)
		}
	}
	return a
}

// attrText returns the text of a string or error attribute, and "" for any other kind.
func attrText(a slog.Attr) string {
	switch a.Value.Kind() {
	case slog.KindString:
		return a.Value.String()
	case slog.KindAny:
		if err, ok := a.Value.Any().(error); ok {
			return fmt.Sprint(err) // unlike err.Error, Sprint does not panic on a nil pointer
		}
	default:
	}
	return ""
}

// formatJSONAttr hides secrets, and formats durations as in the configuration: 1.5s instead of nanoseconds.
func formatJSONAttr(groups []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindDuration {
		a.Value = slog.StringValue(a.Value.Duration().String())
	}
	return hideSecrets(groups, a)
}

// hideSecrets hides the secrets in texts and errors, such as the key in a URL that could not be fetched.
func hideSecrets(_ []string, a slog.Attr) slog.Attr {
	text := attrText(a)
	if hidden := redact.Secrets(text); hidden != text {
		a.Value = slog.StringValue(hidden)
	}
	return a
}

// formatTextAttr hides secrets in an attribute of the text log, and removes escape characters. A coloured log is written to the
// terminal with its escape sequences, so a logged value could otherwise control the terminal.
func formatTextAttr(groups []string, a slog.Attr) slog.Attr {
	a = hideSecrets(groups, a)
	if kind := a.Value.Kind(); kind == slog.KindString || kind == slog.KindAny {
		if text := a.Value.String(); strings.Contains(text, "\x1b") {
			a.Value = slog.StringValue(terminal.Printable(text))
		}
	}
	return a
}

// IsTextLog reports whether the log format is text, and not JSON. The format auto is text on a terminal.
func IsTextLog(w io.Writer, l loader.Log) bool {
	return l.Format == "text" || l.Format == "auto" && terminal.IsTerminal(w)
}

// UseColour reports whether to write colours to w. It is true for a terminal, unless NO_COLOR is set (no-color.org).
func UseColour(w io.Writer, env []string) bool {
	return terminal.IsTerminal(w) && program.Getenv(env, "NO_COLOR") == ""
}

// traceIDHandler adds the context's trace ID to every log entry. An operator can then find the entries for the trace_id of an HTTP
// error.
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
