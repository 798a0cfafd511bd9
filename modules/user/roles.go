package user

import "context"

// Roles manages the roles that a program declares in userfx.Options.Roles. They appear in User.Roles, in access tokens and in
// contract.Principal.Roles.
type Roles interface {
	// SetRoles replaces an account's custom roles, which the program defines in userfx.Options.Roles. It never changes the admin role.
	// The caller must be a signed-in admin, or a module that the program has permitted with Module.Grant.
	//
	// An added role applies from the next sign-in or token refresh on. A removed role ends within five seconds.
	//
	// Errors: PermissionDenied; Invalid "unknown_role"; NotFound.
	//holon:idempotent
	SetRoles(ctx context.Context, r SetRolesRequest) (User, error)
}

// SetRolesRequest replaces the program's own roles of the account with this ID.
type SetRolesRequest struct {
	ID    string   `json:"id"`
	Roles []string `json:"roles"`
}
