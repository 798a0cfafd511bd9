package timeline

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/trace"

	"holon/cmd/internal/admin"
	"holon/transport/runtime/tracedetail"
)

// LogHandler returns a handler that passes all lines to next, and adds the lines of a trace to the store.
func (s *Store) LogHandler(next slog.Handler) slog.Handler {
	return logHandler{Handler: next, store: s}
}

type logHandler struct {
	slog.Handler
	store *Store
	// attrs come from WithAttrs. group is the prefix of further attributes, from WithGroup.
	attrs []slog.Attr
	group string
}

func (h logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.Handler, h.attrs = h.Handler.WithAttrs(attrs), slices.Clip(h.attrs)
	for _, a := range attrs {
		h.attrs = appendFlattened(h.attrs, h.group, a)
	}
	return h
}

func (h logHandler) WithGroup(name string) slog.Handler {
	h.Handler, h.group = h.Handler.WithGroup(name), h.group+name+"."
	return h
}

func (h logHandler) Handle(ctx context.Context, r slog.Record) error {
	if h.store.keepsAll || r.Level >= slog.LevelError {
		if span := trace.SpanContextFromContext(ctx); span.HasTraceID() {
			h.keep(span, r, tracedetail.IsCause(ctx))
		}
	}
	return h.Handler.Handle(ctx, r)
}

func (h logHandler) keep(span trace.SpanContext, r slog.Record, isCause bool) {
	attrs := slices.Clip(h.attrs)
	for a := range r.Attrs {
		attrs = appendFlattened(attrs, h.group, a)
	}
	traceID, spanID := span.TraceID().String(), span.SpanID().String()
	if isCause {
		cause := causeOf(attrs)
		cause.Time, cause.Span = r.Time, spanID
		h.store.addCause(traceID, cause)
	}
	if h.store.keepsAll {
		text := redactText(r.Message)
		isAboutDelivery := slices.ContainsFunc(attrs, func(a slog.Attr) bool { return a.Key == "subscriber" }) &&
			slices.ContainsFunc(attrs, func(a slog.Attr) bool { return a.Key == "event" })
		for _, a := range attrs {
			value := redactAttr(a)
			if a.Key == "key" && isAboutDelivery { // an event key is no secret, but any other key may be
				value = redactText(a.Value.String())
			}
			text += " " + a.Key + "=" + value
		}
		h.store.addSpan(traceID, Span{Parent: spanID, Began: r.Time, TimelineStep: admin.TimelineStep{
			Kind: admin.StepLog, Name: truncate(text), Remark: admin.LogLevelName(r.Level),
		}})
	}
}

// appendFlattened appends an attribute, or the attributes of a group under names such as "group.name".
func appendFlattened(to []slog.Attr, prefix string, a slog.Attr) []slog.Attr {
	if a.Value = a.Value.Resolve(); a.Value.Kind() != slog.KindGroup {
		return append(to, slog.Attr{Key: prefix + a.Key, Value: a.Value})
	}
	for _, member := range a.Value.Group() {
		to = appendFlattened(to, prefix+a.Key+".", member)
	}
	return to
}

// redactAttr returns the value of a log attribute without its secrets. A struct or a map is written as JSON, so that its members have
// names.
func redactAttr(a slog.Attr) string {
	if isSecretName(a.Key) {
		return mask
	}
	switch value := a.Value.Any().(type) {
	case string, error, fmt.Stringer:
		text := fmt.Sprint(value)
		looksLikeLink := strings.HasPrefix(text, "/") && strings.Contains(text, "?")
		isNamedLikeLink := a.Key == "path" || a.Key == "uri" || a.Key == "url"
		if looksLikeLink || isNamedLikeLink { // as in an access log
			text = redactLink(maskSecrets(text))
		}
		return redactText(text)
	case []byte:
		return fmt.Sprintf("(%d bytes)", len(value))
	default:
		encoded, _ := json.Marshal(value) // after an error, the value is left out
		return redactJSON(string(encoded), isSecretName)
	}
}

// causeOf reads the attributes of a log line that tracedetail.AsCause has marked.
func causeOf(attrs []slog.Attr) admin.FailureCause {
	text := make(map[string]string, len(attrs))
	for _, a := range attrs {
		text[a.Key] = a.Value.String()
	}
	message, _, _ := strings.Cut(text["err"], "\ngoroutine ")
	if text["stack"] != "" {
		message = "panic: " + message
	}
	c := admin.FailureCause{
		In:    cmp.Or(text["subscriber"], text["module"]),
		Error: redactText(strings.TrimPrefix(message, "internal: internal error: ")),
		Site:  cmp.Or(text["at"], tracedetail.PanicSite(text["err"]+text["stack"])),
	}
	if text["caller"] != "" { // otherwise "method" is an HTTP method
		c.In = text["method"]
	}
	return c
}
