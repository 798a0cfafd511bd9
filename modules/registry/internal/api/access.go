package api

import (
	"context"
	"errors"
	"slices"

	"holon/modules/registry"
	"holon/modules/registry/internal/core"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/web"
)

// ReadPolicy decides who may read the registry over HTTP. The gateway's node and the registry's node each have their own setting.
// Anonymous reading works only if both allow it.
type ReadPolicy struct {
	// Closed limits reading to admins and to API keys for the registry. Being signed in is not enough, because anybody can create an
	// account.
	Closed bool
}

// readRouteIDs lists the read-only routes. An API key with a scope for any of them may read the registry even if anonymous reading is
// off.
var readRouteIDs = []string{"list-services", "get-service", "list-nodes", "get-graph", "list-targets", "watch-services"}

// hasReadPermission reports whether a caller may read the registry when anonymous reading is off. Admins may, and so may API keys
// whose scopes name the registry. The wildcard scope * is not enough, because it grants only the permissions of the key's owner.
func hasReadPermission(principal contract.Principal) bool {
	if principal.Key == "" {
		return principal.Admin()
	}
	return !slices.Contains(principal.Scopes, contract.ScopeAll) && (principal.HasScopeKind(core.Scope) || principal.Covers("module", "registry") ||
		slices.ContainsFunc(readRouteIDs, func(id string) bool { return principal.Covers("route", id) }))
}

var (
	errMayNotRead = status.New(status.PermissionDenied, "out_of_scope", "only admins and API keys for the registry may read it").
			With(status.DetailHint, "use an API key with the scope module:registry")
	errClosedOnRegistryNode = status.New(status.PermissionDenied, "out_of_scope", "the registry is closed to anonymous readers").
				With(status.DetailHint, "give registry.anonymous_read the same value on the nodes of the gateway and of the registry")
)

// withAccess returns a read-only route with the access level that the policy requires.
func (policy ReadPolicy) withAccess(r web.Route) web.Route {
	r.Access = web.Public
	if policy.Closed {
		r.Access, r.Knows, r.Scope = web.SignedIn, false, core.Scope
	}
	return r
}

// checkReadAccessAtGateway wraps an HTTP handler with the gateway's check of who may read the registry. The handler's argument public
// is true if the client has no read permission. The handler must pass that flag on to the registry's node, which may forbid anonymous
// reading even if the gateway allows it.
func checkReadAccessAtGateway[In, Out any](policy ReadPolicy, read func(ctx context.Context, in In, public bool) (Out, error)) func(context.Context, In) (Out, error) {
	return func(ctx context.Context, in In) (out Out, err error) {
		public := !hasReadPermission(contract.PrincipalOf(ctx))
		if public && policy.Closed {
			return out, errMayNotRead
		}
		return read(ctx, in, public)
	}
}

// checkReadAccessAtRegistry wraps a method with the read permission check of the registry's node. It matters when the gateway allows
// anonymous reading and the registry's node does not.
func checkReadAccessAtRegistry[Q, R any](policy ReadPolicy, isPublic func(Q) bool, read func(context.Context, Q) (R, error)) func(context.Context, Q) (R, error) {
	return func(ctx context.Context, req Q) (reply R, err error) {
		if policy.Closed && isPublic(req) {
			return reply, errClosedOnRegistryNode
		}
		return read(ctx, req)
	}
}

// rejectOwnPort refuses a registration whose address is a port of this node. Clients of such a service would reach the admin API, or
// the gateway would call itself in a loop.
//
// The check is skipped for a caller that may not register the service. That caller is rejected later, with an error that reveals
// nothing about the node's ports.
func rejectOwnPort(ctx context.Context, ports *kernel.Ports, r registry.PutRequest) error {
	if !core.MayRegister(contract.PrincipalOf(ctx), r.Service) {
		return nil
	}
	own, is := errors.AsType[*kernel.OwnPortError](ports.Check(ctx, r.Registration.Address))
	if !is {
		return nil
	}
	return status.New(status.Invalid, "own_port", "address %s, and requests to a service must not end there", own.Error()).
		With(status.DetailHint, "give the host:port where the service itself takes requests")
}

// hideHealthReasons removes the texts that explain failed health checks, unless the caller may register instances of the service. The
// health status stays visible.
func hideHealthReasons(ctx context.Context, l *registry.Listing) {
	if core.MayRegister(contract.PrincipalOf(ctx), l.Name) {
		return
	}
	for i := range l.Instances {
		l.Instances[i].Health.Reason = ""
	}
}
