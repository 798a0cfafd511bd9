package core_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/order"
	"holon/transport/contract"
	"holon/transport/status"
)

// TestReplayChecksVisibility checks that a stored response is not replayed to a caller who may not see the order.
func TestReplayChecksVisibility(t *testing.T) {
	t.Parallel()
	o := newCore(openStore(t), allUsersExist{}, &factRecorder{}, newClock().now)
	placed, err := o.Place(ada(t), penRequest(""))
	require.NoError(t, err)
	cancel := order.ChangeRequest{ID: placed.Order.ID, Once: contract.Once{Key: "k", Fingerprint: []byte("cancel")}}
	_, err = o.Cancel(asAdmin(t), cancel)
	require.NoError(t, err)
	again, err := o.Cancel(asAdmin(t), cancel)
	require.NoError(t, err)
	require.True(t, again.Replayed)
	for what, p := range map[string]contract.Principal{
		"their API key":                  {Subject: contract.PrincipalOf(asAdmin(t)).Subject, Scopes: []string{contract.ScopeAll}, Key: "key"},
		"a token from before they could": {Subject: contract.PrincipalOf(asAdmin(t)).Subject},
	} {
		_, err = o.Cancel(contract.WithPrincipal(t.Context(), p), cancel)
		require.Equal(t, "order_not_found", status.From(err).Reason, what)
	}
}

// TestCustomerOfAnotherIssuer checks that a user without an account can place orders and read them.
func TestCustomerOfAnotherIssuer(t *testing.T) {
	t.Parallel()
	users := &fakeUsers{reply: missing}
	o := newCore(openStore(t), users, &factRecorder{}, newClock().now)
	clerk := contract.WithPrincipal(t.Context(), contract.Principal{Subject: "acme|7f3a"})
	placed, err := o.Place(clerk, penRequest("k"))
	require.NoError(t, err)
	require.Zero(t, users.calls)
	page, err := o.List(clerk, order.ListRequest{})
	require.NoError(t, err)
	require.Equal(t, []order.Order{placed.Order}, page.Items)
}
