// Package user is the contract of the user module: accounts, sign-in, the public keys of its tokens, and API keys. Begin with [Service];
// [Sessions], [Passwords], [Roles] and [Links] have further methods. A constructor can take any of these interfaces if its module lists
// "user" in Needs. The variables such as [Get] name methods for modules.Module.Allow and Grant. See docs/auth.md.
package user

import (
	"context"
	"time"
)

// User is an account. Its order count and totals are not part of the profile. They follow the order module's events, within moments while
// that module runs.
type User struct {
	ID        string    `json:"id"`
	Name      string    `json:"name"`
	Email     string    `json:"email"`
	Roles     []string  `json:"roles,omitempty"`
	CreatedAt time.Time `json:"created_at"`
	UpdatedAt time.Time `json:"updated_at"`
	// Version counts the changes of the profile, from 1.
	Version int64 `json:"version"`
	// OrderCount and OrderTotals count all orders that are not cancelled. OrderTotals is in minor units by currency, and leaves out
	// currencies without such orders. A total is capped at math.MaxInt64.
	OrderCount  int64            `json:"order_count"`
	OrderTotals map[string]int64 `json:"order_totals"`
	// EmailVerified says that a link sent to Email was used, or that an operator has marked it. See Links.
	EmailVerified bool `json:"email_verified,omitempty"`
}

// Limits of the profile and the password, in characters; that of an address is in bytes, as mail counts.
const (
	MaxName     = 200
	MaxEmail    = 254
	MinPassword = 8
	MaxPassword = 128
)

// Service has the methods for accounts. Every method may also fail with Unavailable (nothing was begun, so a retry is safe),
// DeadlineExceeded and Internal.
type Service interface {
	// Register creates an account. It is not idempotent: a repeat fails with "email_taken". Errors: Invalid, which names the field;
	// Conflict "email_taken" if an account has the address, ignoring case; StorageFull.
	Register(ctx context.Context, r RegisterRequest) (User, error)

	// Login opens a session. Errors: Unauthenticated "wrong_credentials" for an unknown address or a wrong password, which take equally
	// long; PermissionDenied "email_not_verified" after a right password, if user.mail.verify is "require".
	//holon:idempotent
	Login(ctx context.Context, r LoginRequest) (Session, error)

	// Keys returns the public keys that verify tokens: the current, the previous and the next one.
	//holon:idempotent nomiddleware
	Keys(ctx context.Context, r KeysRequest) (KeySet, error)

	// Get returns an account to its owner or to an admin. Errors: PermissionDenied for others, whether it exists or not; NotFound.
	//holon:idempotent
	Get(ctx context.Context, r GetRequest) (User, error)

	// Update changes the given fields of a profile, for its owner or an admin. A new address is not verified. Errors: PermissionDenied;
	// NotFound; Invalid; Conflict "email_taken"; PreconditionFailed if IfVersion is given and is not the profile's version;
	// PermissionDenied "wrong_password" and Exhausted for a CurrentPassword, as in ChangePassword.
	// Exhausted also follows too many addresses that were taken.
	Update(ctx context.Context, r UpdateRequest) (User, error)

	// Delete removes an account with its sessions, API keys and order totals, for its owner or an admin. Errors: PermissionDenied,
	// NotFound, PreconditionFailed.
	Delete(ctx context.Context, r DeleteRequest) (DeleteReply, error)

	// List returns accounts to an admin, oldest first. Errors: PermissionDenied; Invalid for a bad cursor or limit.
	//holon:idempotent
	List(ctx context.Context, r ListRequest) (Page, error)

	// Exists tells a module whether an account exists. An unknown ID is not an error.
	//holon:idempotent callers=order
	Exists(ctx context.Context, r ExistsRequest) (ExistsReply, error)

	// Promote gives the admin role to the account with this address, for the operator of a node. It applies from the next sign-in on, and a
	// repeat has no further effect. Errors: NotFound.
	//holon:idempotent callers=node
	Promote(ctx context.Context, r PromoteRequest) (User, error)

	// RotateKeys makes the next signing key the current one, for the operator of a node. Tokens of the former key stay valid until they
	// expire. Errors: Conflict "next_key_too_young" while gateways may not know the next key yet.
	//holon:callers=node
	RotateKeys(ctx context.Context, r RotateKeysRequest) (KeySet, error)

	APIKeys
}

// Demoter takes the admin role from accounts.
type Demoter interface {
	// Demote takes the admin role from the account with this address, for the operator of a node. It holds everywhere within five
	// seconds, for tokens that were issued before as well. NotFound; repeating it does nothing more.
	//holon:idempotent callers=node
	Demote(ctx context.Context, r DemoteRequest) (User, error)
}

// RegisterRequest asks for an account.
type RegisterRequest struct {
	Name     string `json:"name"`
	Email    string `json:"email"`
	Password string `json:"password"`
	// Client is the client's IP address, or "" if it is not known.
	Client string `json:"client,omitempty"`
}

// LoginRequest asks for a token.
type LoginRequest struct {
	Email    string `json:"email"`
	Password string `json:"password"`
	// Client is the client's IP address, or "" if it is not known.
	Client string `json:"client,omitempty"`
}

// Session holds the tokens of a sign-in. ExpiresIn is how long the access token is valid, in seconds.
type Session struct {
	AccessToken string `json:"access_token"`
	TokenType   string `json:"token_type"`
	ExpiresIn   int64  `json:"expires_in"`
	// RefreshToken gets the next access token, once. It and SessionID are empty if the disk was too full to store a session.
	RefreshToken string `json:"refresh_token,omitempty"`
	SessionID    string `json:"session_id,omitempty"`
	UserID       string `json:"user_id,omitempty"`
}

// KeysRequest asks for the public keys.
type KeysRequest struct{}

// Key is a public Ed25519 key. State is "current", "previous" or "next".
type Key struct {
	ID        string    `json:"id"`
	State     string    `json:"state"`
	Public    []byte    `json:"public"`
	CreatedAt time.Time `json:"created_at"`
}

// KeySet is every public key whose tokens are or will be good.
type KeySet struct {
	Keys []Key `json:"keys"`
}

// GetRequest asks for an account.
type GetRequest struct {
	ID string `json:"id"`
}

// UpdateRequest changes what is not nil. IfVersion 0 asks for no particular version.
type UpdateRequest struct {
	ID        string  `json:"id"`
	Name      *string `json:"name,omitempty"`
	Email     *string `json:"email,omitempty"`
	IfVersion int64   `json:"if_version,omitempty"`
	// CurrentPassword is optional. An address that is set without it gets no reset link until the owner has signed in with it.
	CurrentPassword string `json:"current_password,omitempty"`
	// Client is the IP address of who asks, or "" if it is not known. It counts wrong passwords.
	Client string `json:"client,omitempty"`
}

// DeleteRequest removes an account. IfVersion 0 asks for no particular version.
type DeleteRequest struct {
	ID        string `json:"id"`
	IfVersion int64  `json:"if_version,omitempty"`
}

// DeleteReply says that it is done.
type DeleteReply struct{}

// ListRequest asks for a page. Limit 0 means contract.DefaultPageLimit.
type ListRequest struct {
	Cursor string `json:"cursor,omitempty"`
	Limit  int    `json:"limit,omitempty"`
}

// Page is a part of the list; NextCursor is empty on the last one.
type Page struct {
	Items      []User `json:"items"`
	NextCursor string `json:"next_cursor,omitempty"`
}

// ExistsRequest names an account.
type ExistsRequest struct {
	ID string `json:"id"`
}

// ExistsReply tells whether there is one.
type ExistsReply struct {
	Exists bool `json:"exists"`
}

// PromoteRequest names an account by its address.
type PromoteRequest struct {
	Email string `json:"email"`
}

// DemoteRequest names an account by its address.
type DemoteRequest struct {
	Email string `json:"email"`
}

// RotateKeysRequest asks for the next key to be used.
type RotateKeysRequest struct{}

// Issuer and Audience are what the module writes into every token and gateways insist on.
const (
	Issuer   = "holon"
	Audience = "holon"
)
