package user_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/transport/status"
)

func TestGone(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, n *modulestest.Node) {
		ada, eve := register(t, n, "ada@example.com"), register(t, n, "eve@example.com")
		good, bad, hers := newKey(t, n, "ada@example.com", "good", "*"), newKey(t, n, "ada@example.com", "bad", "*"), newKey(t, n, "eve@example.com", "ci", "*")
		brief, err := operator(n).CreateAPIKey(t.Context(), user.CreateAPIKeyRequest{
			Email: "ada@example.com", Name: "brief", Scopes: []string{"*"}, TTL: time.Second})
		require.NoError(t, err)
		census := modulestest.Client[user.Census](n, "user", "registry")
		all := user.GoneRequest{Users: []string{ada.ID, eve.ID}, APIKeys: []string{good.APIKey.ID, bad.APIKey.ID, hers.APIKey.ID}}
		gone := func(r user.GoneRequest) user.GoneReply {
			reply, err := census.Gone(t.Context(), r)
			require.NoError(t, err)
			return reply
		}
		require.Equal(t, user.GoneReply{}, gone(all))
		require.Equal(t, user.GoneReply{}, gone(user.GoneRequest{}))

		_, err = operator(n).RevokeAPIKey(t.Context(), user.RevokeAPIKeyRequest{ID: bad.APIKey.ID})
		require.NoError(t, err)
		_, err = public(n).Delete(modulestest.As(t, eve.ID), user.DeleteRequest{ID: eve.ID})
		require.NoError(t, err)
		require.Equal(t, user.GoneReply{Users: []string{eve.ID}, APIKeys: []string{bad.APIKey.ID, hers.APIKey.ID}}, gone(all))
		require.Equal(t, user.GoneReply{Users: []string{"", "x"}, APIKeys: []string{"\xff"}}, gone(user.GoneRequest{Users: []string{"", "x"}, APIKeys: []string{"\xff"}}))
		require.Eventually(t, func() bool { return len(gone(user.GoneRequest{APIKeys: []string{brief.APIKey.ID}}).APIKeys) == 1 },
			time.Minute, 5*time.Millisecond, "it has expired")

		_, err = census.Gone(t.Context(), user.GoneRequest{Users: make([]string, 1), APIKeys: make([]string, user.MaxGone)})
		modulestest.Refused(t, err, status.Invalid, "")
	})
}
