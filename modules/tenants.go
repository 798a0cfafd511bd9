package modules

import (
	"context"
	"errors"
	"regexp"
	"slices"

	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/messaging/inlets"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/encoding/payload"
	"holon/transport/runtime/encoding/shape"
	"holon/transport/runtime/tenancy"
)

// tenantNamePattern limits the name of the tenant's value, because it is also the name of a column and of a setting of PostgreSQL.
var tenantNamePattern = regexp.MustCompile(`^[a-z][a-z0-9_]{0,39}$`)

// Tenant declares which context value is the tenant. One module's declaration applies to all modules of the program, except those with
// [SharedByTenants]. Others may repeat it, so that it also applies in their own tests. docs/tenants.md is the guide.
//
// Each tenant then has its own keys for events, timers, runs, signals, stored replies, tallies, caches and feeds. The modules' statements
// run under row-level security, with the tenant in the setting app.NAME. Work without a tenant fails. For a statement on the rows of all
// tenants, use [contract.ContextValue.All]. For keys that belong to no tenant, use [contract.ContextValue.None].
func Tenant[T any](v contract.ContextValue[T]) Option {
	return func(m kernel.Module) kernel.Module {
		if !tenantNamePattern.MatchString(v.Name) || v.MayDiffer {
			return withError(m, "modules.Tenant takes a context value without MayDiffer, whose Name has up to 40 lower-case letters, digits and "+
				"underscores, not %q", v.Name)
		}
		m.Tenants.Declared = append(slices.Clip(m.Tenants.Declared), release.Tenants{Value: v.Info()})
		return m
	}
}

// FirstTenant is like [Tenant], for a program that has run without the value. The events, timers, runs and stored replies that have no
// tenant at the first start then belong to first. On later starts the part is like Tenant, so it can stay.
func FirstTenant[T any](v contract.ContextValue[T], first T) Option {
	return func(m kernel.Module) kernel.Module {
		tenant, err := tenantWithValue(v, first)
		if err != nil {
			return withError(m, "modules.FirstTenant: %w", err)
		}
		m.Tenants.Declared = append(slices.Clip(m.Tenants.Declared), release.Tenants{Value: v.Info(), First: tenant})
		return add(m, Tenant(v))
	}
}

// SharedByTenants exempts a module from [Tenant], because its data belongs to no tenant. All tenants then share its keys, and its statements
// see all rows. The modules that come with holon declare it.
//
// In a module with tenants, the handlers of a shared module's events get no tenant. [TenantOf] and [TenantOfPublisher] give them one, and a
// [contract.Topic] with ConcernsAllTenants lets their statements see all rows.
func SharedByTenants() Option {
	return func(m kernel.Module) kernel.Module { m.Tenants.IsShared = true; return m }
}

// SharedTables names tables of the module whose rows belong to no tenant, such as a list of countries. Every statement sees all their rows,
// also without a tenant. Under [Tenant], each other table needs a policy, or the start is refused. A table's policy applies in any case.
func SharedTables(names ...string) Option {
	return func(m kernel.Module) kernel.Module {
		m.Tenants.SharedTables = slices.Concat(m.Tenants.SharedTables, names)
		return m
	}
}

// TenantOf names the tenant of each event that would have none. The topic is an [Inbound] topic of the module, or a topic that the module
// subscribes to or watches, and whose own module has [SharedByTenants]. v is the value of [Tenant]. An event for which tenant returns the
// empty string is parked, and watchers miss it.
//
// Without the part, the handlers must set a tenant themselves. A [Signal] cannot, so an inbound one is parked, and the start refuses one
// from a shared module.
func TenantOf[E, T any](topic contract.Topic[E], v contract.ContextValue[T], tenant func(E) T) Option {
	tenantOf := func(e E) (tenancy.Tenant, error) { return tenantWithValue(v, tenant(e)) }
	read := func(data []byte) (tenancy.Tenant, error) {
		var e E
		if err := payload.Read(data, &e, shape.Origin{IsForeign: true}); err != nil {
			return tenancy.Tenant{}, err
		}
		return tenantOf(e)
	}
	return func(m kernel.Module) kernel.Module {
		if tenant == nil {
			return withError(m, "modules.TenantOf for %s takes a function that returns the tenant of a message", topic.Name)
		}
		m.Tenants.Sources = append(slices.Clip(m.Tenants.Sources), inlets.TenantSource{Topic: topic.Name, Read: read})
		m.Tenants.OfEvents = append(slices.Clip(m.Tenants.OfEvents), kernel.EventTenant{Topic: topic.Name, Read: delivery.TenantReader(tenantOf)})
		return add(m, Tenant(v))
	}
}

// TenantOfPublisher gives the module's handlers of a shared module's topic the tenant with which each event was published. That is usually
// the tenant of a request, and may be missing. Use it only if the event concerns no other tenant, as for an order that was placed in the
// request. If the event names its tenant, prefer [TenantOf].
func TenantOfPublisher[E any](topic contract.Topic[E]) Option {
	return func(m kernel.Module) kernel.Module {
		m.Tenants.OfEvents = append(slices.Clip(m.Tenants.OfEvents), kernel.EventTenant{Topic: topic.Name})
		return m
	}
}

var errInvalidTenant = errors.New("the tenant is empty, too long or not on one line")

func tenantWithValue[T any](v contract.ContextValue[T], value T) (tenancy.Tenant, error) {
	ctx, err := v.With(context.Background(), value)
	if err != nil {
		return tenancy.Tenant{}, err
	}
	tenant := tenancy.Name(v.Name).Of(ctx)
	if tenant.IsMissing() {
		return tenant, errInvalidTenant
	}
	return tenant, nil
}
