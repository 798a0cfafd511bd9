// Package roles names the roles of a foundation's staff. Every account may apply for a grant, and needs no role for that.
//
// All foundations share the accounts, so an account's role includes the foundation, as in "north:officer". A route's field Roles cannot
// depend on the request's foundation. The methods call [Require] instead.
package roles

import (
	"context"
	"slices"
	"strings"

	"holon/transport/contract"
	"holon/transport/status"

	"grants/foundation"
)

const (
	// Reviewer may read and score submitted applications.
	Reviewer = "reviewer"
	// Officer may read submitted applications, decide on them, and manage the funds.
	Officer = "officer"
)

// Staff lists all roles.
var Staff = []string{Reviewer, Officer}

// OfAllFoundations returns all roles that an account can have.
func OfAllFoundations() (all []string) {
	for _, name := range foundation.Names {
		for _, role := range Staff {
			all = append(all, name+":"+role)
		}
	}
	return all
}

// Has reports whether the user has one of the roles at the context's foundation.
func Has(ctx context.Context, anyOf ...string) bool {
	return slices.ContainsFunc(anyOf, func(role string) bool {
		return slices.Contains(contract.PrincipalOf(ctx).Roles, foundation.Of(ctx)+":"+role)
	})
}

// Require fails with "missing_role" unless the user has one of the roles at the context's foundation.
func Require(ctx context.Context, anyOf ...string) error {
	if !Has(ctx, anyOf...) {
		return status.New(status.PermissionDenied, "missing_role", "this needs the role %s at the foundation %s",
			strings.Join(anyOf, " or "), foundation.Of(ctx))
	}
	return nil
}
