package user

import "context"

// Roles manages the roles that a program declares in userfx.Options.Roles. They appear in User.Roles, in access tokens and in
// contract.Principal.Roles.
type Roles interface {
	// SetRoles replaces the declared roles of an account, for an admin with an account or a granted module. A new role applies from
	// the next sign-in or refresh on, and a removed one ends within five seconds. It never changes the role admin. Errors:
	// PermissionDenied; Invalid "unknown_role"; NotFound.
	//holon:idempotent
	SetRoles(ctx context.Context, r SetRolesRequest) (User, error)
}

// SetRolesRequest replaces the program's own roles of the account with this ID.
type SetRolesRequest struct {
	ID    string   `json:"id"`
	Roles []string `json:"roles"`
}
