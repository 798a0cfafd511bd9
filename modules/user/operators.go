package user

import "context"

// Operators has the methods that the command "holon user" calls. Each method finds an account by its email address, and fails with
// NotFound if there is no such account.
type Operators interface {
	// Find returns the account with the given email address. A module that implements its own sign-in by email address needs
	// permission (Module.Grant) for both Find and IssueSession.
	//holon:idempotent callers=node
	Find(ctx context.Context, r FindRequest) (User, error)

	// FindSessions returns the sessions of an account.
	//holon:idempotent callers=node
	FindSessions(ctx context.Context, r FindRequest) (SessionList, error)

	// SignOut ends one session, all sessions of an account, or all sessions of all accounts.
	//holon:callers=node
	SignOut(ctx context.Context, r SignOutRequest) (EndSessionsReply, error)

	// AssignPassword replaces the password and ends all sessions of the account. Errors: Invalid for a password that breaks a rule.
	//holon:callers=node
	AssignPassword(ctx context.Context, r AssignPasswordRequest) (User, error)

	// AssignRoles adds and removes roles that the program declares. Errors: Invalid "unknown_role".
	//holon:idempotent callers=node
	AssignRoles(ctx context.Context, r AssignRolesRequest) (User, error)
}

// Directory lists all accounts for an operator. The command "holon user ls" calls it.
type Directory interface {
	// ListAccounts returns a page of all accounts to an operator, in the order of Service.List.
	//holon:idempotent callers=node
	ListAccounts(ctx context.Context, r ListRequest) (Page, error)
}

// FindRequest names an account by its email address.
type FindRequest struct {
	Email string `json:"email"`
}

// SignOutRequest ends the sessions of the account with this email address, or of all accounts.
type SignOutRequest struct {
	Email string `json:"email,omitempty"`
	// Session is the ID of the session to end. If it is empty, all sessions of the account end.
	Session string `json:"session,omitempty"`
	// Everybody ends all sessions of all accounts. The other fields must be empty then.
	Everybody bool `json:"everybody,omitempty"`
}

// AssignPasswordRequest gives the account with this email address a new password.
type AssignPasswordRequest struct {
	Email    string `json:"email"`
	Password string `json:"password"`
}

// AssignRolesRequest adds and removes roles of the account with this email address.
type AssignRolesRequest struct {
	Email  string   `json:"email"`
	Add    []string `json:"add,omitempty"`
	Remove []string `json:"remove,omitempty"`
}
