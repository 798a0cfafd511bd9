package api_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/configs"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
	"holon/transport/web"
)

// profileModule has one route, which returns the principal. The test calls the user module through this module's clients.
func profileModule() modules.Module {
	type who struct{ Body struct{ Roles []string } }
	return modules.New(contract.Contract{Module: "profile", Major: 1},
		modules.Needs("user"),
		modules.Routes(func(a *web.API) {
			web.Add(a, web.Route{Method: http.MethodGet, Path: "/drafts", ID: "list-drafts", Alone: true, Roles: []string{"editor"}},
				func(context.Context, *struct{}) (*who, error) { return &who{}, nil })
		}))
}

// awaitStatus waits for the gateway's next poll.
func awaitStatus(t *testing.T, n *modulestest.Node, path, token string, want int) {
	t.Helper()
	require.Eventually(t, func() bool { return get(t, n, path, token).Status == want }, time.Minute, 50*time.Millisecond)
}

// TestGrantedModule builds its own sign-up and sign-in, in a program without the routes of user and with a closed sign-up.
func TestGrantedModule(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	users := userfx.With(userfx.Options{NoRoutes: true, Roles: []string{"editor"}})
	for _, m := range []contract.Described{
		user.Register, user.Login, user.Get, user.Update, user.Delete, user.Find, user.SetPassword, user.SetRoles,
		user.IssueSession, user.Refresh, user.EndSessions,
	} {
		users = users.Grant(m, "profile")
	}
	modulestest.Each(t, []modules.Module{gatewayfx.Module(), users, profileModule()}, func(t *testing.T, n *modulestest.Node) {
		for _, r := range n.API.Routes() {
			require.NotEqual(t, "user", r.Module, r.Path)
		}
		require.NotContains(t, string(get(t, n, "/drafts", "").Body)+string(n.API.Document()), "/sessions")
		ctx := t.Context()
		accounts, sessions := modulestest.Client[user.Service](n, "user", "profile"), modulestest.Client[user.Sessions](n, "user", "profile")

		ada, err := accounts.Register(ctx, user.RegisterRequest{Name: "Ada", Email: "ada@example.com", Password: "correct horse", Client: "192.0.2.1"})
		require.NoError(t, err)
		_, err = modulestest.Client[user.Roles](n, "user", "profile").SetRoles(ctx, user.SetRolesRequest{ID: ada.ID, Roles: []string{"editor"}})
		require.NoError(t, err)
		first, err := accounts.Login(ctx, user.LoginRequest{Email: ada.Email, Password: "correct horse", Client: "192.0.2.1"})
		require.NoError(t, err)
		require.Equal(t, ada.ID, first.UserID)
		found, err := modulestest.Client[user.Operators](n, "user", "profile").Find(ctx, user.FindRequest{Email: ada.Email})
		require.NoError(t, err)
		second, err := sessions.IssueSession(ctx, user.IssueSessionRequest{ID: found.ID})
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, get(t, n, "/drafts", second.AccessToken).Status)

		keep := user.SetPasswordRequest{ID: ada.ID, Password: "battery staple", Keep: user.SessionID(first.AccessToken)}
		_, err = modulestest.Client[user.Passwords](n, "user", "profile").SetPassword(ctx, keep)
		require.NoError(t, err)
		awaitStatus(t, n, "/drafts", second.AccessToken, http.StatusUnauthorized)
		require.Equal(t, http.StatusOK, get(t, n, "/drafts", first.AccessToken).Status)
		_, err = sessions.Refresh(ctx, user.RefreshRequest{RefreshToken: first.RefreshToken})
		require.NoError(t, err)

		stranger := user.LoginRequest{Email: ada.Email, Password: "correct horse", Client: "198.51.100.1"}
		_, err = accounts.Login(ctx, stranger)
		modulestest.Refused(t, err, status.Unauthenticated, "wrong_credentials")
		_, err = accounts.Login(ctx, stranger)
		modulestest.Refused(t, err, status.Exhausted, "too_many_attempts")
		_, err = accounts.Login(ctx, user.LoginRequest{Email: ada.Email, Password: "battery staple", Client: "192.0.2.1"})
		require.NoError(t, err, "the owner's address is known")

		_, err = accounts.Update(ctx, user.UpdateRequest{ID: ada.ID, Name: new("Augusta")})
		require.NoError(t, err)
		ada, err = accounts.Get(ctx, user.GetRequest{ID: ada.ID})
		require.NoError(t, err)
		require.Equal(t, []any{"Augusta", []string{"editor"}}, []any{ada.Name, ada.Roles})
		_, err = accounts.Delete(ctx, user.DeleteRequest{ID: ada.ID})
		require.NoError(t, err)
		_, err = sessions.IssueSession(ctx, user.IssueSessionRequest{ID: ada.ID})
		modulestest.Refused(t, err, status.NotFound, "user_not_found")
		awaitStatus(t, n, "/drafts", first.AccessToken, http.StatusUnauthorized)
	}, modulestest.Settings("user", func(s *userfx.Settings) { s.Guesses, s.SignUpClosed = 1, configs.True }))
}
