package telemetry

import (
	"context"
	"log/slog"
)

// forwardingHandler passes a node's log to the handler of the application around the node. The node's own level decides which entries
// pass, so that an operator can change it.
type forwardingHandler struct {
	to      slog.Handler
	level   slog.Leveler
	replace attrReplacer
}

func (h forwardingHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= h.level.Level()
}

func (h forwardingHandler) Handle(ctx context.Context, r slog.Record) error {
	out := slog.NewRecord(r.Time, r.Level, h.replace(nil, slog.String(slog.MessageKey, r.Message)).Value.String(), r.PC)
	r.Attrs(func(a slog.Attr) bool {
		out.AddAttrs(h.replace(nil, a))
		return true
	})
	return h.to.Handle(ctx, out)
}

func (h forwardingHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	for i, a := range attrs { // the handler owns the slice
		attrs[i] = h.replace(nil, a)
	}
	h.to = h.to.WithAttrs(attrs)
	return h
}

func (h forwardingHandler) WithGroup(name string) slog.Handler {
	h.to = h.to.WithGroup(name)
	return h
}
