package user_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/status"
)

// TestWhoMayControlAnAccount keeps API keys and the users of other issuers away from sessions, passwords and roles.
func TestWhoMayControlAnAccount(t *testing.T) {
	t.Parallel()
	users := userfx.Module().Allow(user.SetPassword, "profile").Allow(user.IssueSession, "profile")
	profile := modules.New(contract.Contract{Module: "profile", Major: 1}, modules.Needs("user"))
	modulestest.Each(t, []modules.Module{users, profile}, func(t *testing.T, n *modulestest.Node) {
		ada := register(t, n, "ada@example.com").ID
		sessions := modulestest.Client[user.Sessions](n, "user", contract.Gateway)
		passwords := modulestest.Client[user.Passwords](n, "user", contract.Gateway)
		roles := modulestest.Client[user.Roles](n, "user", contract.Gateway)
		failed := func(_ any, err error) error { return err }
		methods := map[string]func(context.Context) error{
			"list": func(ctx context.Context) error {
				return failed(sessions.ListSessions(ctx, user.ListSessionsRequest{ID: ada}))
			},
			"end": func(ctx context.Context) error {
				return failed(sessions.EndSessions(ctx, user.EndSessionsRequest{ID: ada}))
			},
			"roles": func(ctx context.Context) error { return failed(roles.SetRoles(ctx, user.SetRolesRequest{ID: ada})) },
			"issue": func(ctx context.Context) error {
				return failed(modulestest.Client[user.Sessions](n, "user", "profile").IssueSession(ctx, user.IssueSessionRequest{ID: ada}))
			},
			"change": func(ctx context.Context) error {
				return failed(passwords.ChangePassword(ctx, user.ChangePasswordRequest{ID: ada, Current: password, Password: password}))
			},
			"set": func(ctx context.Context) error {
				return failed(modulestest.Client[user.Passwords](n, "user", "profile").SetPassword(ctx, user.SetPasswordRequest{ID: ada, Password: password}))
			},
		}
		owner, admin := contract.PrincipalOf(modulestest.As(t, ada)), []string{contract.RoleAdmin}
		for who, row := range map[string]struct {
			contract.Principal
			may map[string]bool
		}{
			"the owner":        {owner, map[string]bool{"list": true, "end": true, "change": true, "set": true}},
			"an admin":         {contract.Principal{Subject: "root", Roles: admin}, map[string]bool{"list": true, "end": true, "roles": true}},
			"somebody else":    {Principal: contract.Principal{Subject: "eve"}},
			"the owner's key":  {Principal: contract.Principal{Subject: ada, Key: "k", Scopes: []string{contract.ScopeAll}}},
			"an outside admin": {Principal: contract.Principal{Subject: "acme|root", Roles: admin}},
			"nobody":           {},
		} {
			for name, call := range methods {
				err := call(contract.WithPrincipal(t.Context(), row.Principal))
				if row.may[name] {
					require.NoError(t, err, "%s: %s", who, name)
				} else {
					require.Equal(t, status.PermissionDenied, status.CodeOf(err), "%s: %s: %v", who, name, err)
				}
			}
		}
	})
}

func FuzzSessionID(f *testing.F) {
	const token = "x.eyJpc3MiOiJob2xvbiIsInNpZCI6IjEifQ.y" // {"iss":"holon","sid":"1"}
	require.Equal(f, "1", user.SessionID(token))
	require.Empty(f, user.SessionID("x.eyJpc3MiOiJhY21lIiwic2lkIjoiMSJ9.y"), "of another issuer")
	f.Add(token)
	f.Add("holon_key")
	f.Fuzz(func(t *testing.T, text string) { require.LessOrEqual(t, len(user.SessionID(text)), 3*len(text)) })
}
