package core_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

func TestSuspension(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	ada, bob := u.signIn("ada"), u.signIn("bob")
	key, err := u.CreateAPIKey(t.Context(), user.CreateAPIKeyRequest{Email: "ada@example.com", Name: "ci", Scopes: []string{"*"}})
	require.NoError(t, err)
	id, digest, _ := user.ParseAPIKey(string(key.Text))
	check := user.CheckAPIKeyRequest{ID: id, Digest: digest}

	suspended, err := u.Suspend(t.Context(), user.SuspendRequest{Email: "ada@example.com"})
	require.NoError(t, err)
	require.True(t, suspended.Suspended)
	require.True(t, u.isRevoked(ada))
	require.False(t, u.isRevoked(bob))
	_, err = u.Login(t.Context(), user.LoginRequest{Email: "ada@example.com", Password: "correct horse"})
	modulestest.Refused(t, err, status.PermissionDenied, "account_suspended")
	_, err = u.Login(t.Context(), user.LoginRequest{Email: "ada@example.com", Password: "wrong horse"})
	modulestest.Refused(t, err, status.Unauthenticated, "wrong_credentials")
	_, err = u.IssueSession(contract.WithPrincipal(t.Context(), contract.ModulePrincipal("passkeys")), user.IssueSessionRequest{ID: "ada"})
	modulestest.Refused(t, err, status.PermissionDenied, "account_suspended")
	_, err = u.CheckAPIKey(t.Context(), check)
	modulestest.Refused(t, err, status.Unauthenticated, "account_suspended")
	gone, err := u.Gone(t.Context(), user.GoneRequest{APIKeys: []string{id}, Users: []string{"ada", "bob"}})
	require.NoError(t, err)
	require.Equal(t, user.GoneReply{APIKeys: []string{id}, Users: []string{"ada"}}, gone)

	stillAccepted := modulestest.As(t, "ada", contract.RoleAdmin)
	_, err = u.SetSuspended(stillAccepted, user.SetSuspendedRequest{ID: "ada"})
	modulestest.Refused(t, err, status.PermissionDenied, "account_suspended")
	_, err = u.Update(stillAccepted, user.UpdateRequest{ID: "ada", Email: new("other@example.com")})
	modulestest.Refused(t, err, status.PermissionDenied, "account_suspended")
	_, err = u.Delete(stillAccepted, user.DeleteRequest{ID: "ada"})
	modulestest.Refused(t, err, status.PermissionDenied, "account_suspended")

	_, err = u.Suspend(t.Context(), user.SuspendRequest{Email: "ada@example.com", Undo: true})
	require.NoError(t, err)
	u.requireRefreshFails(ada.RefreshToken, "invalid_refresh_token")
	require.False(t, u.isRevoked(u.signIn("ada")))
	_, err = u.CheckAPIKey(t.Context(), check)
	require.NoError(t, err)
}
