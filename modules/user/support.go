package user

import "context"

// Support has the methods with which admins and operators look after customers' accounts.
type Support interface {
	// FindByEmail returns the account with the given email address to an admin. Errors: PermissionDenied, NotFound.
	//holon:idempotent
	FindByEmail(ctx context.Context, r FindRequest) (User, error)

	// SetSuspended lets an admin suspend an account, or end its suspension. A suspended account cannot sign in. Its sessions end and
	// its API keys stop working within five seconds. The API keys work again after the suspension. Errors: PermissionDenied, NotFound.
	//holon:idempotent
	SetSuspended(ctx context.Context, r SetSuspendedRequest) (User, error)

	// Suspend is SetSuspended for an operator, who names the account by its email address. Errors: NotFound.
	//holon:idempotent callers=node
	Suspend(ctx context.Context, r SuspendRequest) (User, error)
}

// SetSuspendedRequest suspends the account with this ID, or ends its suspension if Suspended is false.
type SetSuspendedRequest struct {
	ID        string `json:"id"`
	Suspended bool   `json:"suspended"`
}

// SuspendRequest suspends the account with this email address, or ends its suspension if Undo is true.
type SuspendRequest struct {
	Email string `json:"email"`
	Undo  bool   `json:"undo,omitempty"`
}
