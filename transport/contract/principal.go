package contract

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/status"
)

// RoleAdmin is the role of users who may read and change the data of other users.
const RoleAdmin = "admin"

// Principal is the user on whose behalf a request is made, as the gateway has authenticated them. It is passed unchanged through every
// call. The zero value is an anonymous user.
type Principal struct {
	// Subject is the user's ID. For a user of an external token issuer it is "<issuer's name>|<subject at the issuer>", which never
	// equals the ID of an account.
	Subject string `json:"subject"`
	// Roles are the roles that the user had when the token was issued. A [TenantRule] adds entries that begin with "@tenant:", which
	// [ContextValue.HasRole] reads.
	Roles []string `json:"roles,omitempty"`
	// Scopes are the scopes for which the token or the API key was issued. A token without scopes may do everything that its user may
	// do.
	Scopes []string `json:"scopes,omitempty"`
	// Key is the ID of the request's API key. It is empty for a user who has signed in.
	Key string `json:"key,omitempty"`
	// SignedInAt is when the user last proved who they are, to the second. Refreshing a token does not change it. It is zero if the time
	// is unknown, as for an API key.
	SignedInAt time.Time `json:"signed_in_at,omitzero"`
	// HasSecondFactor reports whether the user proved a second factor in that sign-in.
	HasSecondFactor bool `json:"has_second_factor,omitempty"`
	// signature is the gateway's proof that it has authenticated this user. It is set only if the user's identity came from another
	// node. The field is a pointer so that logs do not print the signature.
	signature *Signature
	seal      *seal
}

// WithPrincipal returns a context in which work is done on behalf of the user p. Modules on other nodes accept p only if it is the
// unchanged result of [PrincipalOf] for an incoming request, because they require a gateway's signature. So does --strict.
func WithPrincipal(ctx context.Context, p Principal) context.Context { return callctx.WithUser(ctx, p) }

// PrincipalOf returns the user on whose behalf the context's request is made. For an anonymous request it returns the zero Principal.
func PrincipalOf(ctx context.Context) Principal { return callctx.UserOf[Principal](ctx) }

// seal holds the fields of a principal as Sealed has found them.
type seal struct {
	fields string
	until  time.Time
}

// Signature proves to other nodes that a gateway has authenticated a request's user. Only holon itself uses this type.
type Signature struct {
	// Text is the signature of the principal without SignedInAt and HasSecondFactor.
	Text string
	// WithSignIn is the signature of the whole principal. It is empty if those two fields are zero.
	WithSignIn string
	// By holds the certificates of the node that has signed.
	By string
}

// Signature returns the gateway's proof that it has authenticated the user. The result is zero if the user's identity was created in
// this process. Only holon itself calls this method.
func (p Principal) Signature() Signature {
	if p.signature == nil {
		return Signature{}
	}
	return *p.signature
}

// WithSignature returns a copy of p with the gateway's proof of authentication that has arrived from another node. Only holon itself
// calls this method.
func (p Principal) WithSignature(signature Signature) Principal {
	p.signature = nil
	if signature != (Signature{}) {
		p.signature = &signature
	}
	return p
}

// Sealed returns a copy of p for which IsSealed is true until a field changes, or until the given time. Under --strict, that takes the place
// of the gateway's signature. It proves nothing to another node. Only holon itself calls this method.
func (p Principal) Sealed(until time.Time) Principal {
	p.seal = &seal{fmt.Sprintf("%q%q%q%q%d%t", p.Subject, p.Roles, p.Scopes, p.Key, p.SignedInAt.Unix(), p.HasSecondFactor), until}
	return p
}

// IsSealed reports whether p is an unchanged and unexpired result of [Principal.Sealed]. Only holon itself calls this method.
func (p Principal) IsSealed() bool {
	return p.seal != nil && *p.seal == *p.Sealed(p.seal.until).seal && time.Now().Before(p.seal.until)
}

// Anonymous reports whether the request was made without a user or an API key.
func (p Principal) Anonymous() bool { return p.Subject == "" && p.Key == "" && len(p.Roles) == 0 }

// External reports whether the user was authenticated by an external token issuer. Such a user has no account in this program.
func (p Principal) External() bool { return strings.Contains(p.Subject, "|") }

// ModulePrincipal returns the identity under which module c calls a method on its own behalf, and not for a user. The identity has the
// admin role. A program permits such calls with modules.Module.Grant.
func ModulePrincipal(c Caller) Principal {
	return Principal{Subject: moduleSubjectPrefix + string(c), Roles: []string{RoleAdmin}}
}

// moduleSubjectPrefix begins Principal.Subject if the caller is a module that acts on its own behalf. The prefix cannot clash with a
// user's ID: an account's ID has no colon, and an external user's ID contains "|".
const moduleSubjectPrefix = "module:"

// Module reports whether p identifies a module that calls on its own behalf, and not a user; see modules.Module.Grant. Such an
// identity is valid for one call only. The called module's node creates it, and no other node accepts it.
func (p Principal) Module() bool {
	return strings.HasPrefix(p.Subject, moduleSubjectPrefix) && !p.External()
}

// ErrSignInNotRecent refuses a change for which the user must sign in again; see [Principal.HasSignedInSince]. It is no Unauthenticated
// error, because a client would then refresh or discard its valid token.
var ErrSignInNotRecent = status.New(status.PermissionDenied, "recent_sign_in_required", "this change needs a recent sign-in").
	With(status.DetailHint, "sign in again, and repeat the request; an API key cannot make this change")

// HasSignedInSince reports whether the user's sign-in is no older than t. It is false for an API key, and true for a module with a Grant.
func (p Principal) HasSignedInSince(t time.Time) bool {
	return p.Module() || p.Key == "" && !p.SignedInAt.Before(t)
}

// Admin reports whether the caller has the admin role.
func (p Principal) Admin() bool { return slices.Contains(p.Roles, RoleAdmin) }

// ScopeAll is the scope of an API key that may do everything that its user may do.
const ScopeAll = "*"

// HasScopeKind reports whether the caller uses an API key with at least one scope of the form "<kind>:<name>". The wildcard [ScopeAll]
// does not count.
func (p Principal) HasScopeKind(kind string) bool {
	return p.Key != "" && slices.ContainsFunc(p.Scopes, func(scope string) bool { return strings.HasPrefix(scope, kind+":") })
}

// Covers reports whether the caller's API key permits access to the resource with the given kind and name. It returns true if the
// caller uses no API key.
//
// A key's scopes have the form "<kind>:<name>", such as "module:order". A name that ends in * matches all names with that prefix, and
// [ScopeAll] matches everything.
func (p Principal) Covers(kind, name string) bool {
	if p.Key == "" {
		return true
	}
	return slices.ContainsFunc(p.Scopes, func(scope string) bool {
		scopeKind, pattern, _ := strings.Cut(scope, ":")
		prefix, isWildcard := strings.CutSuffix(pattern, "*")
		return scope == ScopeAll || scopeKind == kind && (pattern == name || isWildcard && strings.HasPrefix(name, prefix))
	})
}
