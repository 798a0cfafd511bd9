package org

import (
	"slices"

	"holon/transport/contract"
)

// Current is the program's tenant: the ID of the organisation for which the work is done. The ID is a random UUID.
var Current = contract.ContextValue[string]{Name: "org"}

// The roles that every program has. An admin manages members, invitations and keys. An owner is an admin too, and may also change owners
// and delete the organisation.
const (
	Owner = "owner"
	Admin = "admin"
)

// Anyone, as the role of [InPath] or [ByHost], also admits callers who are no members.
const Anyone = "*"

// InPath returns the rule for a route whose path parameter {org} names the organisation. The caller needs one of the roles there. Without
// roles, every member may call.
func InPath(roles ...string) contract.TenantRule {
	rule := newRule(roles)
	rule.Param = "org"
	return rule
}

// ByHost is like [InPath], for a route whose host name names the organisation.
func ByHost(roles ...string) contract.TenantRule {
	rule := newRule(roles)
	rule.ByHost = true
	return rule
}

func newRule(roles []string) contract.TenantRule {
	if slices.Contains(roles, Anyone) {
		return contract.TenantRule{IsOpen: true}
	}
	return contract.TenantRule{Roles: roles}
}
