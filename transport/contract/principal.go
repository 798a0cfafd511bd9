package contract

import (
	"slices"
	"strings"
)

// RoleAdmin is the role that may see and change what belongs to others.
const RoleAdmin = "admin"

// Principal is the user for whom a request is made, as the gateway has authenticated them. It passes unchanged through every call. The zero
// value is anonymous.
type Principal struct {
	// Subject is the user's ID. For a user of an outside issuer it is "<issuer's name>|<subject there>", which never equals the ID of an
	// account.
	Subject string `json:"subject"`
	// Roles are the user's roles when the token was issued.
	Roles []string `json:"roles,omitempty"`
	// Scopes are what the token or the API key was issued for. A token without any may do what its user may.
	Scopes []string `json:"scopes,omitempty"`
	// Key is the ID of the request's API key, or "" for a user who signed in.
	Key string `json:"key,omitempty"`
	// signature is there where the principal has come from another node. It is a pointer so that logs do not show it.
	signature *Signature
}

// Signature is a gateway's signature of a principal, with the certificates of the node that has signed. Only the kernel uses it.
type Signature struct{ Text, By string }

// Signature returns the gateway's signature of the principal, or the zero Word if the principal was made in this process. It is for the kernel.
func (p Principal) Signature() Signature {
	if p.signature == nil {
		return Signature{}
	}
	return *p.signature
}

// WithSignature returns the principal with the gateway's signature, as it has arrived from another node. It is for the kernel.
func (p Principal) WithSignature(signature Signature) Principal {
	p.signature = nil
	if signature != (Signature{}) {
		p.signature = &signature
	}
	return p
}

// Anonymous reports whether the request is anonymous.
func (p Principal) Anonymous() bool { return p.Subject == "" && p.Key == "" && len(p.Roles) == 0 }

// External reports whether the principal is a user of an outside issuer, who has no account.
func (p Principal) External() bool { return strings.Contains(p.Subject, "|") }

// ModulePrincipal is whom a module works for that a program has granted a method (modules.Module.Grant): nobody but itself. It may do
// there what an admin may.
func ModulePrincipal(c Caller) Principal {
	return Principal{Subject: moduleSubjectPrefix + string(c), Roles: []string{RoleAdmin}}
}

// moduleSubjectPrefix begins the subject of a module itself. An account's is a UUID, and that of an outside issuer has a "|".
const moduleSubjectPrefix = "module:"

// Module reports whether the principal is a module that calls with a grant. That holds for one call: the node of the called module makes
// this principal, and no other node accepts it.
func (p Principal) Module() bool {
	return strings.HasPrefix(p.Subject, moduleSubjectPrefix) && !p.External()
}

// Admin reports whether the principal has the admin role.
func (p Principal) Admin() bool { return slices.Contains(p.Roles, RoleAdmin) }

// ScopeAll is the scope of an API key that is for everything its user may do.
const ScopeAll = "*"

// HasScopeKind reports whether the principal is an API key with any scope of this kind.
func (p Principal) HasScopeKind(kind string) bool {
	return p.Key != "" && slices.ContainsFunc(p.Scopes, func(scope string) bool { return strings.HasPrefix(scope, kind+":") })
}

// Covers reports whether the principal may be used for the given kind and name. That is always true without an API key; with one, the key's
// scopes decide. A scope is "<kind>:<name>", such as "module:order". A name that ends in * matches all names with that prefix.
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
