// Package user is the contract of the user module: accounts, sign-in, the public keys of access tokens, and API keys. It is for the
// authors of modules that call the user module.
//
// Begin with [Service]. [Sessions], [Passwords], [Roles], [Links], [Support] and [Operators] have further methods. A constructor can take
// any of these interfaces as a parameter. The program then permits each call with modules.Module.Allow or Grant, for which the variables
// such as [Get] name the methods. See docs/accounts.md.
//
// The module publishes the topics [WasCreated], [WasUpdated] and [WasDeleted], whose event is [Changed]. A program can deliver each [Mail]
// with its own [Sender].
package user

import (
	"context"
	"time"
)

// User is an account. The version and the change events cover the user's profile, such as the name and the email address.
type User struct {
	ID        string    `json:"id"`
	Name      string    `json:"name"`
	Email     string    `json:"email"`
	Roles     []string  `json:"roles,omitempty"`
	CreatedAt time.Time `json:"created_at"`
	UpdatedAt time.Time `json:"updated_at"`
	// Version starts at 1 and grows with each change of the profile.
	Version int64 `json:"version"`
	// OrderCount and OrderTotals are only for a program with the example shop, and are empty in any other. They count all orders that are
	// not cancelled, usually moments after an order changes, and are no part of the profile. OrderTotals is in minor units by currency, and
	// leaves out currencies without such orders. A total is capped at math.MaxInt64.
	OrderCount  int64            `json:"order_count"`
	OrderTotals map[string]int64 `json:"order_totals"`
	// EmailVerified is true if the user has opened a link that was mailed to Email, or if an operator has marked the address verified.
	EmailVerified bool `json:"email_verified,omitempty"`
	// PendingEmail is the address that replaces Email when the link that was mailed to it is used.
	PendingEmail string `json:"pending_email,omitempty"`
	// Suspended is true while an admin or an operator has suspended the account; see Support.
	Suspended bool `json:"suspended,omitempty"`
	// HasSecondFactor is true if each sign-in needs a second factor. HasNoPassword is true if no password signs in to the account.
	HasSecondFactor bool `json:"has_second_factor,omitempty"`
	HasNoPassword   bool `json:"has_no_password,omitempty"`
	// MailLimited is set only in the reply of Register. It is true if a rate limit has prevented the mail with the verification link.
	MailLimited bool `json:"mail_limited,omitempty"`
}

// Limits of the profile and the password. MaxEmail is in bytes, as in the mail standards, and the others are in characters.
const (
	MaxName     = 200
	MaxEmail    = 254
	MinPassword = 8
	MaxPassword = 128
)

// Service has the methods for accounts. Every method may also fail with Unavailable (nothing was begun, so a retry is safe),
// DeadlineExceeded and Internal.
type Service interface {
	// Register creates an account. It is not idempotent: a repeat fails with "email_taken".
	//
	// Errors:
	//   - Invalid, which names the field, and StorageFull.
	//   - Conflict "email_taken" if an account has the address in any spelling.
	//   - PermissionDenied "sign_up_closed" if the sign-up is closed, unless the caller is an admin or has a Grant.
	//   - Exhausted "too_many_mails" if user.mail.verify is "require" and a rate limit prevents the verification mail.
	Register(ctx context.Context, r RegisterRequest) (User, error)

	// Login checks an email address and a password, and opens a session.
	//
	// Errors:
	//   - Unauthenticated "wrong_credentials" for an unknown address or a wrong password. Both cases take equally long.
	//   - PermissionDenied "email_not_verified" if the password is correct but the address is not verified. This applies only if the
	//     setting user.mail.verify is "require".
	//   - PermissionDenied "account_suspended" if the password is correct but the account is suspended.
	//   - Unauthenticated "second_factor_required" or "second_factor_setup_required" if the password is correct but not enough. The
	//     error's detail "sign_in_token" lets the client take the second step.
	//holon:idempotent
	Login(ctx context.Context, r LoginRequest) (Session, error)

	// Keys returns the public keys that verify access tokens. They are the key that signs now, its predecessor and its successor.
	//holon:idempotent nomiddleware
	Keys(ctx context.Context, r KeysRequest) (KeySet, error)

	// Get returns an account to its owner or to an admin. Errors: PermissionDenied for others, whether it exists or not; NotFound.
	//holon:idempotent
	Get(ctx context.Context, r GetRequest) (User, error)

	// Update changes the given fields of a profile. The caller must be the account's owner or an admin. A new email address starts out
	// unverified. If the setting user.mail.verify is "send" or "require", it only becomes User.PendingEmail until its link is used.
	//
	// Errors:
	//   - PermissionDenied, NotFound and Invalid.
	//   - PermissionDenied "recent_sign_in_required" for a new address, unless the caller has just signed in; see CurrentPassword.
	//   - Conflict "email_taken" if another account has the address. After too many such conflicts, the error is Exhausted.
	//   - Exhausted "too_many_mails" if a rate limit prevents the mail to a pending address.
	//   - PreconditionFailed if IfVersion is given and is not the profile's version.
	//   - PermissionDenied "wrong_password" for a wrong CurrentPassword. After too many wrong passwords, the error is Exhausted.
	Update(ctx context.Context, r UpdateRequest) (User, error)

	// Delete removes an account with its sessions, API keys and order totals, for its owner or an admin. Errors: PermissionDenied,
	// with "recent_sign_in_required" unless the caller has just signed in; NotFound; PreconditionFailed; Conflict "last_owner" if an
	// organisation of the org module has no other owner.
	Delete(ctx context.Context, r DeleteRequest) (DeleteReply, error)

	// List returns accounts to an admin, sorted by ID: the oldest come first, apart from imported IDs.
	// Errors: PermissionDenied; Invalid for a bad cursor or limit.
	//holon:idempotent
	List(ctx context.Context, r ListRequest) (Page, error)

	// Exists reports to another module whether an account exists. An unknown ID is not an error.
	//holon:idempotent callers=order
	Exists(ctx context.Context, r ExistsRequest) (ExistsReply, error)

	// Promote lets an operator give the admin role to the account with the given email address. The role applies from the next sign-in
	// on. Repeating the call has no further effect. Errors: NotFound.
	//holon:idempotent callers=node
	Promote(ctx context.Context, r PromoteRequest) (User, error)

	// RotateKeys lets an operator replace the key that signs access tokens. The new key is the one that was published in advance, in
	// the state "next". Tokens signed with the former key stay valid until they expire. Errors: Conflict "next_key_too_young" while
	// gateways may not have fetched the new key yet.
	//holon:callers=node
	RotateKeys(ctx context.Context, r RotateKeysRequest) (KeySet, error)

	APIKeys
}

// Demoter takes the admin role from accounts.
type Demoter interface {
	// Demote lets an operator take the admin role from the account with the given email address. Within five seconds, even the
	// account's existing tokens lose the role. Repeating the call has no further effect. Errors: NotFound.
	//holon:idempotent callers=node
	Demote(ctx context.Context, r DemoteRequest) (User, error)
}

// RegisterRequest describes a new account.
type RegisterRequest struct {
	Name     string `json:"name"`
	Email    string `json:"email"`
	Password string `json:"password"`
	// Client is the client's IP address, or "" if it is not known.
	Client string `json:"client,omitempty"`
	// Host is as in LinkRequest.
	Host string `json:"host,omitempty"`
	// ClosedByDefault closes the sign-up for this request, unless the setting user.sign_up_closed is false. The route POST /users sets it
	// if the gateway has other users than this module's. The gateway's settings may be unknown on this module's node.
	ClosedByDefault bool `json:"closed_by_default,omitempty"`
}

// LoginRequest holds the credentials of a sign-in.
type LoginRequest struct {
	Email    string `json:"email"`
	Password string `json:"password"`
	// Client is the client's IP address, or "" if it is not known.
	Client string `json:"client,omitempty"`
	// DeviceToken is the Session.DeviceToken of the client's last sign-in, if any. It may hold up to four tokens, separated by spaces, as
	// web.DeviceTokenOf returns them. Tokens that are not valid for the account are ignored.
	DeviceToken string `json:"device_token,omitempty"`
	// Replaces is the refresh token that the client has had until now, as web.RefreshTokenOf returns it. Its session ends if it is one of
	// the same account.
	Replaces string `json:"replaces,omitempty"`
}

// Session holds the tokens of a sign-in. ExpiresIn is how long the access token is valid, in seconds.
type Session struct {
	AccessToken string `json:"access_token"`
	TokenType   string `json:"token_type"`
	ExpiresIn   int64  `json:"expires_in"`
	// RefreshToken can be exchanged once for the next access token. RefreshToken and SessionID are empty if the disk was too full to
	// store a session.
	RefreshToken string `json:"refresh_token,omitempty"`
	SessionID    string `json:"session_id,omitempty"`
	UserID       string `json:"user_id,omitempty"`
	// DeviceToken is set if the client has entered the password. When the client sends it with a later password, strangers' wrong passwords
	// do not count against that client. web.SetDeviceToken gives it to the client.
	DeviceToken string `json:"device_token,omitempty" doc:"Absent if the response has the header Device-Token."`
}

// KeysRequest is the empty request of Service.Keys.
type KeysRequest struct{}

// Key is a public Ed25519 key that verifies access tokens. State is "current" for the key that signs now, "previous" for a retired
// key, and "next" for the key that will sign after the next rotation.
type Key struct {
	ID        string    `json:"id"`
	State     string    `json:"state"`
	Public    []byte    `json:"public"`
	CreatedAt time.Time `json:"created_at"`
}

// KeySet holds the public keys of all tokens that are valid now, and the key that will sign next.
type KeySet struct {
	Keys []Key `json:"keys"`
}

// GetRequest names an account by its ID.
type GetRequest struct {
	ID string `json:"id"`
}

// UpdateRequest changes the fields that are not nil. An IfVersion of 0 accepts any version.
type UpdateRequest struct {
	ID        string  `json:"id"`
	Name      *string `json:"name,omitempty"`
	Email     *string `json:"email,omitempty"`
	IfVersion int64   `json:"if_version,omitempty"`
	// CurrentPassword is optional. For a change of Email, it takes the place of a recent sign-in, unless the account has a second factor.
	CurrentPassword string `json:"current_password,omitempty"`
	// Client is the client's IP address, or "" if it is not known. Wrong passwords are limited for each client.
	Client string `json:"client,omitempty"`
	// Host is as in LinkRequest.
	Host string `json:"host,omitempty"`
	// DeviceToken is as in LoginRequest.
	DeviceToken string `json:"device_token,omitempty"`
}

// DeleteRequest names the account to delete. An IfVersion of 0 accepts any version.
type DeleteRequest struct {
	ID        string `json:"id"`
	IfVersion int64  `json:"if_version,omitempty"`
}

// DeleteReply confirms that the account was deleted.
type DeleteReply struct{}

// ListRequest selects a page of accounts. A Limit of 0 means contract.DefaultPageLimit.
type ListRequest struct {
	Cursor string `json:"cursor,omitempty"`
	Limit  int    `json:"limit,omitempty"`
}

// Page is one page of accounts. NextCursor is empty on the last page.
type Page struct {
	Items      []User `json:"items"`
	NextCursor string `json:"next_cursor,omitempty"`
}

// ExistsRequest names an account by its ID.
type ExistsRequest struct {
	ID string `json:"id"`
}

// ExistsReply reports whether the account exists.
type ExistsReply struct {
	Exists bool `json:"exists"`
}

// PromoteRequest names the account that becomes an admin, by its email address.
type PromoteRequest struct {
	Email string `json:"email"`
}

// DemoteRequest names the account that loses the admin role, by its email address.
type DemoteRequest struct {
	Email string `json:"email"`
}

// RotateKeysRequest is the empty request of Service.RotateKeys.
type RotateKeysRequest struct{}

// Issuer and Audience are the claims "iss" and "aud" of every access token that the module issues. Gateways require them.
const (
	Issuer   = "holon"
	Audience = "holon"
)
