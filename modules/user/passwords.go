package user

import "context"

// Passwords changes the passwords of accounts. A new password ends the account's sessions, but not its API keys.
type Passwords interface {
	// ChangePassword replaces the password for the account's owner, ends all sessions of the account and returns a new one. Errors:
	// PermissionDenied "wrong_password" for a wrong current password, which counts as a wrong attempt as in Login; Exhausted after too
	// many of those; Invalid; NotFound.
	ChangePassword(ctx context.Context, r ChangePasswordRequest) (Session, error)

	// SetPassword replaces the password without the current one, for a granted module. That module must make sure that the user may do
	// this, for example by rejecting API keys. Under Module.Allow, it works only on the signed-in user's own account. Errors:
	// PermissionDenied, Invalid, NotFound.
	//holon:callers=none
	SetPassword(ctx context.Context, r SetPasswordRequest) (User, error)
}

// ChangePasswordRequest replaces the password of the account with this ID.
type ChangePasswordRequest struct {
	ID string `json:"id"`
	// Current is the password that the account has now, and Password is the new one.
	Current  string `json:"current"`
	Password string `json:"password"`
	// Client is the client's IP address, or "" if it is not known. Wrong passwords are limited for each client.
	Client string `json:"client,omitempty"`
}

// SetPasswordRequest gives the account with this ID a new password.
type SetPasswordRequest struct {
	ID       string `json:"id"`
	Password string `json:"password"`
	// Keep is the ID of one session that stays open, while the new password ends all others. It is usually the user's current session,
	// from SessionID. It may be empty.
	Keep string `json:"keep,omitempty"`
}
