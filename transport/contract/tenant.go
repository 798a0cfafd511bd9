package contract

import (
	"context"

	"holon/transport/runtime/calls/tenantroles"
)

// TenantRule says how the requests of a route name their tenant, and who may send them. The gateway looks the tenant up in the program's
// modules.TenantDirectory, checks the caller, and sets the tenant in the context. The zero value is no rule.
type TenantRule struct {
	// Param is the path parameter that names the tenant, such as "org". With ByHost, the request's host name does. Set one of the two.
	Param  string
	ByHost bool
	// Roles restricts the route to members who have at least one of them in that tenant. If it is empty, every member passes.
	Roles []string
	// IsOpen also admits callers who are no members, and anonymous ones on a public route.
	IsOpen bool
	// IgnoresRefusal also admits a member for whom the directory has a web.Membership.Refusal. It is for a route by which they can leave.
	IgnoresRefusal bool
}

// HasRole reports whether the caller has one of the roles in the context's tenant. v must be the value of modules.TenantDirectory.
//
// A caller has roles only in the tenant that the [TenantRule] of the request's route has set. They count in the methods that serve the
// request, on any node, but not in the handlers of events.
func (v ContextValue[T]) HasRole(ctx context.Context, anyOf ...string) bool {
	return tenantroles.HasAny(ctx, v.Name, PrincipalOf(ctx).Roles, anyOf)
}

// IsMember is like [ContextValue.HasRole], and reports whether the caller is a member of the context's tenant.
func (v ContextValue[T]) IsMember(ctx context.Context) bool {
	return tenantroles.IsMember(ctx, v.Name, PrincipalOf(ctx).Roles)
}
