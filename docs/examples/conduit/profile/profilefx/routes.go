package profilefx

import (
	"context"
	"net/http"

	"holon/transport/status"
	"holon/transport/web"

	"conduit/api"
	"conduit/profile"
)

type (
	userBody struct {
		User profile.User `json:"user"`
	}
	profileBody struct {
		Profile profile.Profile `json:"profile"`
	}
	login struct {
		Email    string `json:"email"`
		Password string `json:"password"`
	}
	newUser struct {
		Username string `json:"username" maxLength:"100"`
		Email    string `json:"email"`
		Password string `json:"password"`
	}
	userChanges struct {
		Username api.Optional[string] `json:"username,omitzero" maxLength:"100"`
		Email    api.Optional[string] `json:"email,omitzero"`
		Password api.Optional[string] `json:"password,omitzero" minLength:"8" maxLength:"128"`
		Bio      api.Optional[string] `json:"bio,omitzero" maxLength:"2000" nullable:"true"`
		Image    api.Optional[string] `json:"image,omitzero" maxLength:"2000" nullable:"true"`
	}
	// about wraps a request body in {"user": ...}.
	about[T any] struct {
		User T `json:"user"`
	}
	userIn[T any] struct{ Body about[T] }
	usernameIn    struct {
		Username string `path:"username"`
	}
)

// addRoutes adds the module's HTTP routes.
func addRoutes(a *web.API, s profile.Service) {
	conflictCodes, notFoundCodes := []status.Code{status.Conflict}, []status.Code{status.NotFound}
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/api/users", ID: "sign-up", Summary: "Sign up", Access: web.Public,
		Status: http.StatusCreated, Codes: []status.Code{status.Conflict, status.Exhausted}, NeedsClient: true},
		func(ctx context.Context, in *userIn[newUser]) (*web.JSON[userBody], error) {
			u := in.Body.User
			return userResponse(s.SignUp(ctx, profile.Credentials{Username: u.Username, Email: u.Email, Password: u.Password, Client: web.ClientOf(ctx).String()}))
		})
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/api/users/login", ID: "sign-in", Summary: "Sign in", Access: web.Public,
		Codes: []status.Code{status.Unauthenticated, status.Exhausted}, NeedsClient: true},
		func(ctx context.Context, in *userIn[login]) (*web.JSON[userBody], error) {
			u := in.Body.User
			return userResponse(s.SignIn(ctx, profile.Credentials{Email: u.Email, Password: u.Password, Client: web.ClientOf(ctx).String()}))
		})
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/api/user", ID: "get-user", Summary: "Get the current user", NeedsToken: true},
		func(ctx context.Context, _ *struct{}) (*web.JSON[userBody], error) {
			return userResponse(s.Current(ctx, profile.Session{Token: web.TokenOf(ctx)}))
		})
	web.Add(a, web.Route{Method: http.MethodPut, Path: "/api/user", ID: "update-user", Summary: "Change the current user", Codes: conflictCodes, NeedsToken: true},
		func(ctx context.Context, in *userIn[userChanges]) (*web.JSON[userBody], error) {
			u := in.Body.User
			return userResponse(s.Update(ctx, profile.Changes{
				Username: u.Username.Value, Email: u.Email.Value, Password: u.Password.Value, Bio: u.Bio.Value, Image: u.Image.Value, Token: web.TokenOf(ctx),
			}))
		})
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/api/profiles/{username}", ID: "get-profile", Summary: "Get a profile",
		Access: web.Public, Knows: true, Codes: notFoundCodes},
		func(ctx context.Context, in *usernameIn) (*web.JSON[profileBody], error) {
			return profileResponse(s.Get(ctx, profile.GetRequest{Username: in.Username}))
		})
	setFollowing := func(following bool) func(context.Context, *usernameIn) (*web.JSON[profileBody], error) {
		return func(ctx context.Context, in *usernameIn) (*web.JSON[profileBody], error) {
			return profileResponse(s.Follow(ctx, profile.FollowRequest{Username: in.Username, Follow: following}))
		}
	}
	const path = "/api/profiles/{username}/follow"
	web.Add(a, web.Route{Method: http.MethodPost, Path: path, ID: "follow", Summary: "Follow a user", Codes: notFoundCodes}, setFollowing(true))
	web.Add(a, web.Route{Method: http.MethodDelete, Path: path, ID: "unfollow", Summary: "Stop following a user", Codes: notFoundCodes}, setFollowing(false))
}

func userResponse(u profile.User, err error) (*web.JSON[userBody], error) {
	return web.Reply(userBody{u}, err)
}

func profileResponse(p profile.Profile, err error) (*web.JSON[profileBody], error) {
	return web.Reply(profileBody{p}, err)
}
