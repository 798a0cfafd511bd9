package telemetry

import (
	"context"
	"log/slog"
	"slices"

	"holon/transport/runtime/tenancy"
)

// tenantHandler adds the context's tenant to every log entry that does not name a tenant itself.
type tenantHandler struct {
	slog.Handler
	name tenancy.Name
	// hasTenant is true once WithAttrs has added the attribute.
	hasTenant bool
}

func (h tenantHandler) Handle(ctx context.Context, r slog.Record) error {
	if id := h.name.Of(ctx).ID; id != "" && !h.hasTenant && !namesTenant(r) {
		r = r.Clone() // the caller may pass the record to other handlers too
		r.AddAttrs(slog.String(tenancy.LogKey, id))
	}
	return h.Handler.Handle(ctx, r)
}

func (h tenantHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.Handler = h.Handler.WithAttrs(attrs)
	h.hasTenant = h.hasTenant || slices.ContainsFunc(attrs, isTenantAttr)
	return h
}

func (h tenantHandler) WithGroup(name string) slog.Handler {
	h.Handler = h.Handler.WithGroup(name)
	return h
}

func namesTenant(r slog.Record) bool {
	for a := range r.Attrs {
		if isTenantAttr(a) {
			return true
		}
	}
	return false
}

func isTenantAttr(a slog.Attr) bool { return a.Key == tenancy.LogKey }
