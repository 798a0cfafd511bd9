package user

import "context"

// Passwords changes the passwords of accounts. A new password ends the account's sessions, but not its API keys.
type Passwords interface {
	// ChangePassword lets the account's owner replace the password. It ends all sessions of the account and returns a new session.
	// An account with a second factor or without a password needs its owner's recent sign-in (PermissionDenied "recent_sign_in_required").
	//
	// Errors: PermissionDenied "wrong_password" for a wrong current password; Exhausted after too many wrong passwords, counted
	// together with failed sign-ins; Invalid; NotFound.
	ChangePassword(ctx context.Context, r ChangePasswordRequest) (Session, error)

	// SetPassword lets another module replace a password without knowing the current password. The program must permit the call in one
	// of two ways:
	//   - With Module.Grant, the calling module can change any account. It must check that the user may do this, for example by
	//     rejecting API keys.
	//   - With Module.Allow, the calling module can change only the signed-in user's own account, after a recent sign-in.
	//
	// Errors: PermissionDenied, Invalid, NotFound.
	//holon:callers=none
	SetPassword(ctx context.Context, r SetPasswordRequest) (User, error)
}

// ChangePasswordRequest replaces the password of the account with this ID.
type ChangePasswordRequest struct {
	ID string `json:"id"`
	// Current is the password that the account has now, if any, and Password is the new one.
	Current  string `json:"current"`
	Password string `json:"password"`
	// Client is the client's IP address, or "" if it is not known. Wrong passwords are limited for each client.
	Client string `json:"client,omitempty"`
	// DeviceToken is as in LoginRequest.
	DeviceToken string `json:"device_token,omitempty"`
}

// SetPasswordRequest gives the account with this ID a new password.
type SetPasswordRequest struct {
	ID       string `json:"id"`
	Password string `json:"password"`
	// Keep is the ID of a session that stays open when the new password ends the account's other sessions. It may be empty. To keep
	// the user's current session, use the result of SessionID.
	Keep string `json:"keep,omitempty"`
}
