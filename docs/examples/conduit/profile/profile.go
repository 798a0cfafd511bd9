// Package profile is the contract of the profile module: sign-up, sign-in, public profiles and followers.
package profile

import (
	"context"

	"holon/transport/contract"
)

//go:generate go run holon/cmd/generate

// Contract lists the module's methods.
var Contract = contract.Contract{Module: "profile", Major: 1, Methods: methods}

// Service has the module's methods.
type Service interface {
	// SignUp creates an account and its profile, and starts a session.
	SignUp(ctx context.Context, r Credentials) (User, error)
	// SignIn starts a session.
	SignIn(ctx context.Context, r Credentials) (User, error)
	// Current returns the signed-in user.
	//holon:idempotent
	Current(ctx context.Context, r Session) (User, error)
	// Update changes the account and profile of the signed-in user. Fields that are nil stay unchanged.
	Update(ctx context.Context, r Changes) (User, error)
	// Get returns a user's public profile.
	//holon:idempotent
	Get(ctx context.Context, r GetRequest) (Profile, error)
	// Follow makes the signed-in user follow or unfollow another user.
	//holon:idempotent
	Follow(ctx context.Context, r FollowRequest) (Profile, error)
	// Find returns the profiles that a query selects.
	//holon:idempotent callers=article
	Find(ctx context.Context, r Query) (FindResult, error)
}

// User is the signed-in user's own account, with its access token.
type User struct {
	Email    string  `json:"email"`
	Token    string  `json:"token"`
	Username string  `json:"username"`
	Bio      *string `json:"bio"`
	Image    *string `json:"image"`
}

// Profile is the public part of an account. Following is true if the signed-in user follows that account.
type Profile struct {
	Username  string  `json:"username"`
	Bio       *string `json:"bio"`
	Image     *string `json:"image"`
	Following bool    `json:"following"`
}

// Credentials is a request to sign up or sign in. Client is the IP address of the HTTP client. SignIn ignores Username.
type Credentials struct {
	Username, Email, Password, Client string
}

// Session is the request of Current. Token is the access token that the client sent; Current copies it into the reply.
type Session struct{ Token string }

// Changes has the new values for Update, and the access token that the client sent. An empty Bio or Image clears that field.
type Changes struct {
	Username, Email, Password, Bio, Image *string
	Token                                 string
}

// GetRequest identifies a profile by its username.
type GetRequest struct{ Username string }

// FollowRequest is a request to follow a user, or to unfollow the user if Follow is false.
type FollowRequest struct {
	Username string
	Follow   bool
}

// Query selects profiles by account ID or by username. If Followed is true, it instead selects the profiles that the signed-in user
// follows.
type Query struct {
	IDs      []string
	Username string
	Followed bool
}

// FindResult maps account IDs to the profiles that Find selected.
type FindResult struct{ ByID map[string]Profile }
