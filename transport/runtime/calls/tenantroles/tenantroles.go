// Package tenantroles writes and reads the entries of contract.Principal.Roles that belong to one tenant. It is holon's machinery: authors
// use contract.ContextValue.HasRole.
//
// The entry "@tenant:org=acme" says that the caller is a member where the context value org is "acme", and "@tenant:org=acme/nurse" that
// the caller has the role nurse there. The parts are escaped as in a URL's query, so an entry also survives in a header. As part of the
// principal, the entries are covered by the gateway's signature.
package tenantroles

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"holon/transport/runtime/calls/callctx"
)

const prefix = "@tenant:"

// membership returns the entry for a member of the context's tenant. It returns "" if the value with that name is not one tenant.
func membership(ctx context.Context, name string) string {
	const quote, allTenants = "%22", "%2A"
	key := url.QueryEscape(name) + "="
	for entry := range strings.SplitSeq(callctx.EncodedValuesOf(ctx), "&") {
		value, isFound := strings.CutPrefix(entry, key)
		if !isFound {
			continue
		}
		if value == "" || value == allTenants {
			return ""
		}
		return prefix + key + strings.TrimSuffix(strings.TrimPrefix(value, quote), quote)
	}
	return ""
}

func roleEntry(membership, role string) string { return membership + "/" + url.QueryEscape(role) }

// Add returns a copy of entries that also has those of a member with the roles. The tenant is the value of ctx with that name.
func Add(ctx context.Context, name string, entries, roles []string) []string {
	member := membership(ctx, name)
	if member == "" {
		return entries
	}
	all := append(make([]string, 0, len(entries)+1+len(roles)), entries...)
	all = append(all, member)
	for _, role := range roles {
		all = append(all, roleEntry(member, role))
	}
	return all
}

// IsMember reports whether entries is from [Add], for the tenant of ctx.
func IsMember(ctx context.Context, name string, entries []string) bool {
	member := membership(ctx, name)
	return member != "" && slices.Contains(entries, member)
}

// HasAny reports whether entries is from [Add], for the tenant of ctx and with one of the roles.
func HasAny(ctx context.Context, name string, entries, roles []string) bool {
	member := membership(ctx, name)
	hasRole := func(role string) bool { return slices.Contains(entries, roleEntry(member, role)) }
	return member != "" && slices.ContainsFunc(roles, hasRole)
}

// Remove returns entries without those of any tenant. It does not modify entries.
func Remove(entries []string) []string {
	// The prefix counts anywhere in an entry, because a handler's node splits an entry that has a comma.
	isOfTenant := func(entry string) bool { return strings.Contains(entry, prefix) }
	if !slices.ContainsFunc(entries, isOfTenant) {
		return entries
	}
	return slices.DeleteFunc(slices.Clone(entries), isOfTenant)
}
