package api

import (
	"context"
	"errors"
	"slices"

	"holon/modules"
	"holon/modules/registry"
	"holon/modules/registry/internal/core"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/web"
)

// ReadPolicy says who may read the registry over HTTP. The node of the gateway and that of the registry each have the setting, and one
// that is closed is enough.
type ReadPolicy struct {
	// Closed lets only those read whom an operator has chosen. To be signed in is not enough, as anybody can make an account.
	Closed bool
}

// readRouteIDs are the ids of the routes that read.
var readRouteIDs = []string{"list-services", "get-service", "list-nodes", "get-graph", "list-targets", "watch-services"}

// mayReadClosed reports whether a principal may read a closed registry: an admin, or an API key that names the registry. The scope * does
// not, as it stands for what the key's owner may do.
func mayReadClosed(principal contract.Principal) bool {
	if principal.Key == "" {
		return principal.Admin()
	}
	return !slices.Contains(principal.Scopes, contract.ScopeAll) && (principal.Holds(core.Scope) || principal.Covers("module", "registry") ||
		slices.ContainsFunc(readRouteIDs, func(id string) bool { return principal.Covers("route", id) }))
}

var (
	errMayNotRead = status.New(status.PermissionDenied, "out_of_scope", "only admins and API keys for the registry may read it").
			With(status.DetailHint, "use an API key with the scope module:registry")
	errClosedOnRegistryNode = status.New(status.PermissionDenied, "out_of_scope", "the registry is closed to anonymous readers").
				With(status.DetailHint, "set registry.anonymous_read to false on the gateway's node too, so that it asks for credentials")
)

// withAccess gives a route that reads its access.
func (policy ReadPolicy) withAccess(r web.Route) web.Route {
	r.Access = web.Public
	if policy.Closed {
		r.Access, r.Knows, r.Scope = web.SignedIn, false, core.Scope
	}
	return r
}

// checkAtGateway is the gateway's check. It reports whether the client may read only a registry that is open.
func checkAtGateway[In, Out any](policy ReadPolicy, read func(ctx context.Context, in In, public bool) (Out, error)) func(context.Context, In) (Out, error) {
	return func(ctx context.Context, in In) (out Out, err error) {
		public := !mayReadClosed(contract.PrincipalOf(ctx))
		if public && policy.Closed {
			return out, errMayNotRead
		}
		return read(ctx, in, public)
	}
}

// checkAtRegistry is the registry's check, for a gateway that has admitted everybody.
func checkAtRegistry[Q, R any](policy ReadPolicy, isPublic func(Q) bool, read func(context.Context, Q) (R, error)) func(context.Context, Q) (R, error) {
	return func(ctx context.Context, req Q) (reply R, err error) {
		if policy.Closed && isPublic(req) {
			return reply, errClosedOnRegistryNode
		}
		return read(ctx, req)
	}
}

// rejectOwnPort refuses to register a port of this node: whoever may ask the service would reach what is for operators, or the gateway
// itself in a circle. Who may not register anything is told that by the core, and nothing of our ports.
func rejectOwnPort(ctx context.Context, ports *modules.Ports, r registry.PutRequest) error {
	if !core.MayLease(contract.PrincipalOf(ctx), r.Service) {
		return nil
	}
	own, is := errors.AsType[*modules.OwnPortError](ports.Check(ctx, r.Registration.Address))
	if !is {
		return nil
	}
	return status.New(status.Invalid, "own_port", "address %s, and requests to a service must not end there", own.Error()).
		With(status.DetailHint, "give the host:port where the service itself takes requests")
}

// hideReasons leaves of a service's health whether it is good, for those who may not register it.
func hideReasons(ctx context.Context, l *registry.Listing) {
	if core.MayLease(contract.PrincipalOf(ctx), l.Name) {
		return
	}
	for i := range l.Instances {
		l.Instances[i].Health.Reason = ""
	}
}
