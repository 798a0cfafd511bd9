// Package profile is the contract of the profile module: sign-up and sign-in, what users show of themselves, and who follows whom.
package profile

import (
	"context"

	"holon/transport/contract"
)

//go:generate go run holon/cmd/generate

// Contract is all that the module promises.
var Contract = contract.Contract{Module: "profile", Major: 1, Methods: methods}

// Service is what the module answers.
type Service interface {
	// SignUp makes an account and its profile, and signs it in.
	SignUp(ctx context.Context, r Credentials) (User, error)
	// SignIn starts a session.
	SignIn(ctx context.Context, r Credentials) (User, error)
	// Current returns the user of the request.
	//holon:idempotent
	Current(ctx context.Context, r Session) (User, error)
	// Update changes the fields that are not nil, for the user of the request.
	Update(ctx context.Context, r Changes) (User, error)
	// Get returns a profile as the user of the request sees it.
	//holon:idempotent
	Get(ctx context.Context, r GetRequest) (Profile, error)
	// Follow has the user of the request follow a profile, or stop that.
	//holon:idempotent
	Follow(ctx context.Context, r FollowRequest) (Profile, error)
	// Find returns the profiles that a query selects.
	//holon:idempotent callers=article
	Find(ctx context.Context, r Query) (FindResult, error)
}

// User is what users see of themselves.
type User struct {
	Email    string  `json:"email"`
	Token    string  `json:"token"`
	Username string  `json:"username"`
	Bio      *string `json:"bio"`
	Image    *string `json:"image"`
}

// Profile is what others see.
type Profile struct {
	Username  string  `json:"username"`
	Bio       *string `json:"bio"`
	Image     *string `json:"image"`
	Following bool    `json:"following"`
}

// Credentials come from the address Client. SignIn needs no Username.
type Credentials struct {
	Username, Email, Password, Client string
}

// Session is the token of the request.
type Session struct{ Token string }

// Changes are new values, and the token of the request. An empty Bio or Image removes it.
type Changes struct {
	Username, Email, Password, Bio, Image *string
	Token                                 string
}

// GetRequest names a profile.
type GetRequest struct{ Username string }

// FollowRequest says whether to follow a profile.
type FollowRequest struct {
	Username string
	Follow   bool
}

// Query selects profiles by their accounts' ids or by a name. With Followed it selects those that the user of the request follows.
type Query struct {
	IDs      []string
	Username string
	Followed bool
}

// FindResult are profiles by their accounts' ids.
type FindResult struct{ ByID map[string]Profile }
