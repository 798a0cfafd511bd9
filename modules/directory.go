package modules

import (
	"context"
	"fmt"

	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/tenancy"
	"holon/transport/web"
)

// TenantDirectory declares who knows the program's tenants and their members, so that the routes of all modules can have a
// [contract.TenantRule]. A program has at most one. The part includes [Tenant] for v.
//
// The constructor returns a [web.TenantDirectory] of T, and may also return an error. It runs on the gateway's node, so it can take only
// what a function of [Routes] can, and a *slog.Logger. If its result is also a [Runner], that starts and stops with the gateway. The
// module's own routes can take the result as a web.TenantDirectory[T].
func TenantDirectory[T any](v contract.ContextValue[T], constructor any) Option {
	return func(m kernel.Module) kernel.Module {
		parts, err := kernel.Directory(constructor, func(d web.TenantDirectory[T]) *httpapi.TenantDirectory { return adaptDirectory(v, d) })
		if err != nil {
			return withError(m, "%w", err)
		}
		m.Routes = wiring.List(m.Routes, parts)
		m.Tenants.Directories++
		return add(m, Tenant(v))
	}
}

// adaptDirectory returns d as the gateway needs it.
func adaptDirectory[T any](v contract.ContextValue[T], d web.TenantDirectory[T]) *httpapi.TenantDirectory {
	find := func(ctx context.Context, q httpapi.TenantQuery) (httpapi.Membership, error) {
		m, err := d.Find(ctx, web.TenantQuery(q))
		if err != nil {
			return httpapi.Membership{}, err
		}
		tenant, err := tenantWithValue(v, m.Tenant)
		if err != nil {
			return httpapi.Membership{}, fmt.Errorf("the result of Find: %w", err)
		}
		return httpapi.Membership{Tenant: tenant, IsMember: m.IsMember, Roles: m.Roles, Refusal: m.Refusal}, nil
	}
	return &httpapi.TenantDirectory{
		Name: tenancy.Name(v.Name), Roles: d.Roles(), Find: find, IsKey: d.IsKey, AuthenticateKey: d.AuthenticateKey,
	}
}
