package web

import (
	"context"

	"holon/transport/contract"
	"holon/transport/status"
)

// TenantDirectory tells the gateway which tenants exist and who their members are, for the routes with a [contract.TenantRule]. T is the
// type of the tenant's context value. A program declares it with modules.TenantDirectory.
//
// The methods are called concurrently, and must return when their context ends. They are called for each request, and each second for an
// open stream, so they should use a cache. If its entries are at most 3 s old, a removal takes effect everywhere within 5 s.
type TenantDirectory[T any] interface {
	// Roles returns all roles that a rule may name. It is called once, before the gateway starts.
	Roles() []string
	// Find returns status.NotFound for an unknown tenant. After any other error, the request gets 503.
	Find(ctx context.Context, q TenantQuery) (Membership[T], error)
	// IsKey reports whether a bearer token has the form of the directory's own API keys. It must need no lookup.
	IsKey(token string) bool
	// AuthenticateKey checks a token for which IsKey is true. An invalid key gets status.Unauthenticated.
	//
	// p needs a Subject, a Key, and Scopes such as [contract.ScopeAll]. Its Roles are ignored, because Find supplies those in the tenant.
	AuthenticateKey(ctx context.Context, token string) (p contract.Principal, err error)
}

// TenantQuery is what a request says about its tenant.
type TenantQuery struct {
	// Name is the value of the rule's path parameter. With ByHost, Host is set instead, in lower case and without a port. A client can
	// send any text in either.
	Name, Host string
	// Caller is anonymous on a public route, unless that has identified a user.
	Caller contract.Principal
	Rule   contract.TenantRule
}

// Membership is a tenant, and what the caller is there. Roles and Refusal count only if IsMember is true.
type Membership[T any] struct {
	Tenant   T
	IsMember bool
	Roles    []string
	// Refusal is the response to a member who does not meet a demand of the tenant, such as a second factor. Give it the code
	// status.PermissionDenied. An open rule treats that member as an outsider instead.
	Refusal *status.Error
}
