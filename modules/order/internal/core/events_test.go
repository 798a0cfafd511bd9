package core_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/order"
	"holon/modules/order/internal/core"
	"holon/transport/contract"
	"holon/transport/status"
)

// asAdmin returns the context of an admin.
func asAdmin(t *testing.T) context.Context {
	t.Helper()
	return contract.WithPrincipal(t.Context(), contract.Principal{Subject: "root", Roles: []string{contract.RoleAdmin}})
}

// finalChanges are the two changes that end a created order, by their topics.
var finalChanges = map[string]func(*core.Core, context.Context, order.ChangeRequest) (order.Result, error){
	"order.confirmed": (*core.Core).Confirm,
	"order.cancelled": (*core.Core).Cancel,
}

func TestEveryChangeIsPublishedOnce(t *testing.T) {
	t.Parallel()
	for topic, end := range finalChanges {
		t.Run(topic, func(t *testing.T) {
			t.Parallel()
			n := &factRecorder{}
			o := newCore(openStore(t), allUsersExist{}, n, newClock().now)
			placed, err := o.Place(ada(t), penRequest("k"))
			require.NoError(t, err)
			require.Equal(t, []contract.Fact{fact("order.created", placed.Order)}, n.take())
			require.EqualValues(t, 1, placed.Order.Version)

			req := order.ChangeRequest{ID: placed.Order.ID, Once: contract.Once{Key: "k"}}
			ended, err := end(o, asAdmin(t), req)
			require.NoError(t, err)
			require.Equal(t, []contract.Fact{fact(topic, ended.Order)}, n.take(), "the order as the change left it")
			require.EqualValues(t, 2, ended.Order.Version)

			again, err := o.Place(ada(t), penRequest("k"))
			require.NoError(t, err)
			require.True(t, again.Replayed)
			again, err = end(o, asAdmin(t), req)
			require.NoError(t, err)
			require.True(t, again.Replayed)
			require.Empty(t, n.take(), "nothing has happened anew")
		})
	}
}

func TestRejectedChangeIsNotPublished(t *testing.T) {
	t.Parallel()
	n := &factRecorder{}
	o := newCore(openStore(t), allUsersExist{}, n, newClock().now)
	placed, err := o.Place(ada(t), penRequest("k"))
	require.NoError(t, err)
	_, err = o.Confirm(asAdmin(t), order.ChangeRequest{ID: placed.Order.ID})
	require.NoError(t, err)
	require.Len(t, n.take(), 2)

	other := penRequest("k")
	other.Once.Fingerprint = []byte("another body")
	_, err = o.Place(ada(t), other)
	require.ErrorIs(t, err, status.New(status.Invalid, "idempotency_key_reused", ""))
	_, err = o.Confirm(ada(t), order.ChangeRequest{ID: placed.Order.ID})
	require.ErrorIs(t, err, status.New(status.PermissionDenied, "", ""))
	for _, end := range finalChanges {
		_, err = end(o, asAdmin(t), order.ChangeRequest{ID: placed.Order.ID})
		require.ErrorIs(t, err, status.New(status.Conflict, "wrong_order_status", ""))
		_, err = end(o, asAdmin(t), order.ChangeRequest{ID: "x"})
		require.ErrorIs(t, err, status.New(status.NotFound, "order_not_found", ""))
	}
	require.Empty(t, n.take())
}

// A change whose event cannot be published is rolled back.
func TestFailedPublishRollsBackTheChange(t *testing.T) {
	t.Parallel()
	fault := errors.New("disk on fire")
	for topic, end := range finalChanges {
		t.Run(topic, func(t *testing.T) {
			t.Parallel()
			s := openStore(t)
			good := newCore(s, allUsersExist{}, &factRecorder{}, newClock().now)
			bad := newCore(s, allUsersExist{}, &factRecorder{fault: func(contract.Fact) error { return fault }}, newClock().now)

			_, err := bad.Place(ada(t), penRequest("k"))
			require.ErrorIs(t, err, fault)
			page, err := good.List(ada(t), order.ListRequest{})
			require.NoError(t, err)
			require.Empty(t, page.Items)
			placed, err := good.Place(ada(t), penRequest("k"))
			require.NoError(t, err)
			require.False(t, placed.Replayed, "the answer was undone with the order")

			req := order.ChangeRequest{ID: placed.Order.ID, Once: contract.Once{Key: "k"}}
			_, err = end(bad, asAdmin(t), req)
			require.ErrorIs(t, err, fault)
			got, err := good.Get(ada(t), order.GetRequest{ID: req.ID})
			require.NoError(t, err)
			require.Equal(t, placed.Order, got)
			ended, err := end(good, asAdmin(t), req)
			require.NoError(t, err)
			require.False(t, ended.Replayed)
		})
	}
}
