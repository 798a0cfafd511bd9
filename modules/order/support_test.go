package order_test

import (
	"context"
	"sync"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/order"
	"holon/modules/order/orderfx"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/rpc"
)

// fakeUsers replaces the user module. Every ID has an account, unless it is in gone.
type fakeUsers struct{ gone sync.Map }

func (p *fakeUsers) exists(_ context.Context, r user.ExistsRequest) (user.ExistsReply, error) {
	_, gone := p.gone.Load(r.ID)
	return user.ExistsReply{Exists: !gone}, nil
}

// each runs a test in every mode, on a node with the order module and fakeUsers.
func each(t *testing.T, test func(*testing.T, *modulestest.Node, *fakeUsers), options ...modulestest.Option) {
	t.Helper()
	p := &fakeUsers{}
	modulestest.Each(t,
		[]modules.Module{orderfx.Module(), modulestest.Fake(userfx.Module(), rpc.Handle(user.Exists, p.exists))},
		func(t *testing.T, n *modulestest.Node) { test(t, n, p) }, options...)
}

// public returns the client that the gateway has.
func public(n *modulestest.Node) order.Service {
	return modulestest.Client[order.Service](n, "order", contract.Gateway)
}

// newUserID returns a unique ID, so that modes and tests share nothing by accident.
func newUserID() string { return uuid.New().String() }

// admin returns the context of an admin.
func admin(t *testing.T) context.Context {
	t.Helper()
	return modulestest.As(t, "root", contract.RoleAdmin)
}

// bookRequest returns a valid order.
func bookRequest() order.PlaceRequest {
	return order.PlaceRequest{Currency: "EUR", Items: []order.Item{
		{SKU: "book-1", Quantity: 2, UnitPrice: 1999}, {SKU: "bag", Quantity: 1, UnitPrice: 999},
	}}
}

// place places an order for a subject.
func place(t *testing.T, n *modulestest.Node, subject string) order.Order {
	t.Helper()
	r, err := public(n).Place(modulestest.As(t, subject), bookRequest())
	require.NoError(t, err)
	require.False(t, r.Replayed)
	return r.Order
}

// listAll returns the orders of a subject.
func listAll(t *testing.T, n *modulestest.Node, subject string) []order.Order {
	t.Helper()
	page, err := public(n).List(modulestest.As(t, subject), order.ListRequest{Limit: contract.MaxPageLimit})
	require.NoError(t, err)
	return page.Items
}
