package api

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/web"
)

// accessRoutes are the routes for an account's sessions, password, roles and suspension.
type accessRoutes[P any] struct {
	sessions  user.Sessions
	passwords user.Passwords
	roles     user.Roles
	support   user.Support
	toProfile func(user.User) P
}

// register adds the routes to the API. If another module serves one of the paths, that module's
// route wins (the option Yields). Programs written for an earlier release may have their own routes at these paths.
func (r accessRoutes[P]) register(a *web.API) {
	const aboutCallers = "For the account's owner and admins. API keys are not accepted. "
	endCodes := []status.Code{status.PermissionDenied, status.NotFound, status.StorageFull}
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/sessions/refresh", ID: "refresh-session", Summary: "Get new tokens",
		About: "Keep the refresh token of the latest response. Parallel refreshes are safe, and so is a repeat after a lost response. " +
			"Any other use of an earlier token ends the session. If this API uses cookies, a browser can omit refresh_token. " +
			"The token is then read from the cookie, and the new tokens are returned only as cookies.",
		Access: web.Public, NeedsClient: true, Yields: true,
		Codes: []status.Code{status.Unauthenticated, status.StorageFull}}, r.refresh)
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/sessions", ID: "list-sessions", Summary: "List sessions",
		About: aboutCallers + "The most recently used session comes first.", NeedsToken: true, Yields: true,
		Codes: []status.Code{status.PermissionDenied, status.NotFound}}, r.listSessions)
	web.Add(a, web.Route{Method: http.MethodDelete, Path: "/sessions/current", ID: "sign-out", Summary: "Sign out",
		About:  "Ends the session of this request's token. For a token without a session, it ends all sessions of the account.",
		Status: http.StatusNoContent, NeedsToken: true, Yields: true, Codes: endCodes}, r.signOut)
	web.Add(a, web.Route{Method: http.MethodDelete, Path: "/sessions/{id}", ID: "end-session", Summary: "End a session",
		About:  aboutCallers + "The session's tokens stop working within 5 seconds.",
		Status: http.StatusNoContent, NeedsToken: true, Yields: true,
		Codes: endCodes}, r.endSession)
	web.Add(a, web.Route{Method: http.MethodDelete, Path: "/sessions", ID: "end-sessions", Summary: "Sign out everywhere",
		About:  aboutCallers + "The account's access and refresh tokens stop working within 5 seconds.",
		Status: http.StatusNoContent, Yields: true, Codes: endCodes}, r.endAllSessions)
	web.Add(a, web.Route{Method: http.MethodPut, Path: "/users/{id}/password", ID: "change-password", Summary: "Change the password",
		About: "For the account's owner. API keys are not accepted. Ends all sessions, and returns the tokens of a new one. " +
			"An account with a second factor or without a password needs a recent sign-in.",
		NeedsClient: true, Yields: true,
		Codes: []status.Code{status.PermissionDenied, status.NotFound, status.Exhausted, status.StorageFull}}, r.changePassword)
	web.Add(a, web.Route{Method: http.MethodPut, Path: "/users/{id}/roles", ID: "set-roles", Summary: "Set the roles of an account",
		About: "For admins. Replaces the account's roles, but never adds or removes the role admin.", Yields: true,
		Codes: []status.Code{status.PermissionDenied, status.NotFound, status.StorageFull}}, r.setRoles)
	web.Add(a, web.Route{Method: http.MethodPut, Path: "/users/{id}/suspension", ID: "suspend-user", Summary: "Suspend an account",
		About:  "For admins. The account cannot sign in. Its sessions end, and its API keys stop working, within 5 seconds.",
		Yields: true, Codes: endCodes}, r.suspensionHandler(true))
	web.Add(a, web.Route{Method: http.MethodDelete, Path: "/users/{id}/suspension", ID: "unsuspend-user", Summary: "End a suspension",
		About: "For admins. The account can sign in again, and its API keys work again.", Yields: true, Codes: endCodes}, r.suspensionHandler(false))
}

type refreshSessionIn struct {
	Body *struct {
		RefreshToken string `json:"refresh_token,omitempty" minLength:"1" doc:"From the sign-in or the last refresh."`
	}
}

func (r accessRoutes[P]) refresh(ctx context.Context, in *refreshSessionIn) (*loginOut, error) {
	if in.Body == nil || in.Body.RefreshToken == "" {
		return r.refreshSessionFromCookie(ctx)
	}
	s, err := r.sessions.Refresh(ctx, user.RefreshRequest{RefreshToken: in.Body.RefreshToken, Client: clientIP(ctx)})
	return tokenResponse(ctx, s, err)
}

// refreshSessionFromCookie refreshes a session with the refresh token from the browser's cookie. The new tokens are not put into the
// response body. Otherwise any script on the page could obtain the tokens that the HttpOnly cookie is meant to hide.
func (r accessRoutes[P]) refreshSessionFromCookie(ctx context.Context) (*loginOut, error) {
	token := web.RefreshTokenOf(ctx)
	if token == "" {
		return nil, status.New(status.Unauthenticated, "", "the request has no refresh token").
			With(status.DetailHint, `send {"refresh_token": "…"}, or sign in again`).WithCause(web.ErrNoToken)
	}
	s, err := r.sessions.Refresh(ctx, user.RefreshRequest{RefreshToken: token, Client: clientIP(ctx)})
	if status.CodeOf(err) == status.Unauthenticated {
		web.ClearTokens(ctx)
	}
	out, err := tokenResponse(ctx, s, err)
	if err == nil {
		out.Body.AccessToken, out.Body.RefreshToken = "", ""
	}
	return out, err
}

// AccountIDQueryParam selects the account whose sessions a request is about. The default is the caller's own account. The type is
// exported because huma ignores embedded structs that are not.
type AccountIDQueryParam struct {
	UserID string `query:"user_id" maxLength:"64" doc:"The account's ID, by default your own. Only admins may name another account."`
}

func (q AccountIDQueryParam) accountID(ctx context.Context) string {
	return cmp.Or(q.UserID, contract.PrincipalOf(ctx).Subject)
}

type accountSession struct {
	ID        string    `json:"id"`
	Current   bool      `json:"current" doc:"Whether this request's token belongs to the session."`
	CreatedAt time.Time `json:"created_at"`
	UsedAt    time.Time `json:"used_at" doc:"The time of the sign-in or the last refresh."`
	Client    string    `json:"client,omitempty" doc:"The client's IP address at the sign-in or the last refresh."`
	ExpiresAt time.Time `json:"expires_at" doc:"When the session ends unless it is refreshed."`
}

type accountSessionsOut struct {
	Body struct {
		Items []accountSession `json:"items"`
	}
}

func (r accessRoutes[P]) listSessions(ctx context.Context, in *AccountIDQueryParam) (*accountSessionsOut, error) {
	list, err := r.sessions.ListSessions(ctx, user.ListSessionsRequest{ID: in.accountID(ctx)})
	current := user.SessionID(web.TokenOf(ctx))
	out := &accountSessionsOut{}
	out.Body.Items = make([]accountSession, len(list.Items))
	for i, s := range list.Items {
		out.Body.Items[i] = accountSession{
			ID: s.ID, Current: s.ID == current, CreatedAt: s.CreatedAt, UsedAt: s.UsedAt, Client: s.Client, ExpiresAt: s.ExpiresAt,
		}
	}
	return out, err
}

func (r accessRoutes[P]) signOut(ctx context.Context, _ *struct{}) (*struct{}, error) {
	_, err := r.sessions.EndSessions(ctx, user.EndSessionsRequest{ID: contract.PrincipalOf(ctx).Subject, Session: user.SessionID(web.TokenOf(ctx)), Current: true})
	if err == nil {
		web.ClearTokens(ctx)
	}
	return nil, err
}

type endSessionIn struct {
	IDPathParam
	AccountIDQueryParam
}

func (r accessRoutes[P]) endSession(ctx context.Context, in *endSessionIn) (*struct{}, error) {
	_, err := r.sessions.EndSessions(ctx, user.EndSessionsRequest{ID: in.accountID(ctx), Session: in.ID, Current: in.ID == user.SessionID(web.TokenOf(ctx))})
	return nil, err
}

func (r accessRoutes[P]) endAllSessions(ctx context.Context, in *AccountIDQueryParam) (*struct{}, error) {
	_, err := r.sessions.EndSessions(ctx, user.EndSessionsRequest{ID: in.accountID(ctx)})
	if err == nil && in.accountID(ctx) == contract.PrincipalOf(ctx).Subject {
		web.ClearTokens(ctx)
	}
	return nil, err
}

type changeAccountPasswordIn struct {
	IDPathParam
	Body struct {
		Current  string `json:"current_password,omitempty" minLength:"1" maxLength:"1024" example:"correct horse" doc:"Required if the account has a password."`
		Password string `json:"password" minLength:"8" maxLength:"128" example:"battery staple"`
	}
}

func (r accessRoutes[P]) changePassword(ctx context.Context, in *changeAccountPasswordIn) (*loginOut, error) {
	s, err := r.passwords.ChangePassword(ctx, user.ChangePasswordRequest{
		ID: in.ID, Current: in.Body.Current, Password: in.Body.Password, Client: clientIP(ctx), DeviceToken: web.DeviceTokenOf(ctx),
	})
	return tokenResponse(ctx, s, err)
}

type setAccountRolesIn struct {
	IDPathParam
	Body struct {
		Roles []string `json:"roles" nullable:"false" maxItems:"128"`
	}
}

func (r accessRoutes[P]) setRoles(ctx context.Context, in *setAccountRolesIn) (*profileOut[P], error) {
	u, err := r.roles.SetRoles(ctx, user.SetRolesRequest{ID: in.ID, Roles: in.Body.Roles})
	return &profileOut[P]{ETag: etag(u.Version), Body: r.toProfile(u)}, err
}

func (r accessRoutes[P]) suspensionHandler(suspended bool) func(context.Context, *IDPathParam) (*profileOut[P], error) {
	return func(ctx context.Context, in *IDPathParam) (*profileOut[P], error) {
		u, err := r.support.SetSuspended(ctx, user.SetSuspendedRequest{ID: in.ID, Suspended: suspended})
		return &profileOut[P]{ETag: etag(u.Version), Body: r.toProfile(u)}, err
	}
}
