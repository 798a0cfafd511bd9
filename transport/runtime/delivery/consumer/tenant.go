package consumer

import (
	"context"
	"errors"
	"fmt"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
	"holon/transport/status"
)

// TenantRule gives the handlers of a shared module's topic their tenant. The publisher's tenant is only that of the request which happened
// to cause the event, so they do not get it. If neither Read nor IsForAll is set, they get no tenant.
//
// The event keeps its stored values. So a retry of a parked event follows the rule of the release that runs then.
type TenantRule struct {
	Name tenancy.Name
	// Read returns the tenant that an event names. It may be nil.
	Read func(context.Context, *model.Event) (tenancy.Tenant, error)
	// IsForAll lets the handlers' statements see the rows of all tenants.
	IsForAll bool
}

// contextOf returns the context for an event's handlers. After an error, that context has no tenant.
func (h *subscriberHandler) contextOf(ctx context.Context, e *model.Event) (context.Context, error) {
	ctx = model.ContextOf(ctx, e)
	rule, hasRule := h.cfg.TenantRules[e.Topic]
	if !hasRule {
		return ctx, nil
	}
	withoutTenant := callctx.WithEncodedValues(ctx, rule.Name.RemoveFrom(callctx.EncodedValuesOf(ctx)))
	switch {
	case rule.Read != nil:
		tenant, err := rule.Read(ctx, e)
		return tenant.With(withoutTenant), err
	case rule.Name.Of(ctx).IsAll: // release 0.6 has stored the event for all tenants
		return ctx, nil
	case rule.IsForAll:
		return rule.Name.All().With(withoutTenant), nil
	}
	return withoutTenant, nil
}

// explainMissingTenant says why a handler has no tenant, if it has failed for that reason. It returns other errors unchanged.
func (h *subscriberHandler) explainMissingTenant(e *model.Event, err error) error {
	rule, hasRule := h.cfg.TenantRules[e.Topic]
	if !hasRule || rule.Read != nil || !errors.Is(err, status.New(status.Internal, tenancy.MissingReason, "")) {
		return err
	}
	if rule.IsForAll {
		return fmt.Errorf("%s concerns all tenants: %w", e.Topic, err)
	}
	return fmt.Errorf("%s is from a shared module, so it has no tenant without modules.TenantOf or modules.TenantOfPublisher: %w", e.Topic, err)
}

// widenForget lets the subscriber's Forget handler see the rows of all tenants, if each of its other handlers does.
func (h *subscriberHandler) widenForget() {
	forget := h.forget
	if forget == nil {
		return
	}
	var name tenancy.Name
	for topic := range h.byTopic {
		rule := h.cfg.TenantRules[topic]
		if !rule.IsForAll {
			return
		}
		name = rule.Name
	}
	h.forget = func(ctx context.Context, keys []string) error { return forget(name.All().With(ctx), keys) }
}
