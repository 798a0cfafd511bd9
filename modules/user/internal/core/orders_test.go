package core_test

import (
	"context"
	"errors"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/order"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/transport/contract"
)

// insertAccounts creates accounts without the cost of a hash.
func insertAccounts(t testing.TB, s core.Stores, ids ...string) {
	t.Helper()
	require.NoError(t, s.Accounts.Update(t.Context(), func(ctx context.Context, db core.AccountTables) error {
		for _, id := range ids {
			a := core.Account{ID: id, Name: "Ada", Email: id + "@example.com", Version: 1}
			if err := db.Accounts.Insert(ctx, a); err != nil {
				return err
			}
		}
		return nil
	}))
}

// deliverOrders delivers events of orders to the core in one transaction, as an inbox does.
func deliverOrders(t testing.TB, s core.Stores, u *core.Core, orders ...order.Order) error {
	t.Helper()
	return s.Orders.Update(t.Context(), func(ctx context.Context, _ core.OrderRows) error {
		for _, o := range orders {
			if err := u.OrderTotals.OrderChanged(ctx, o); err != nil {
				return err
			}
		}
		return nil
	})
}

func newCountingCore(t testing.TB) (core.Stores, *core.Core) {
	t.Helper()
	s := openStore(t)
	u, err := newCore(s, funcPublisher{}, core.Settings{MaxConcurrentHashes: 1}, newClock().now)
	require.NoError(t, err)
	return s, u
}

// requireTotals requires an account's order count and totals.
func requireTotals(t testing.TB, u *core.Core, id string, count int64, totals map[string]int64) {
	t.Helper()
	got, err := u.Get(asUser(t, id), user.GetRequest{ID: id})
	require.NoError(t, err)
	require.Equal(t, count, got.OrderCount)
	require.Equal(t, totals, got.OrderTotals)
}

func createdOrder(id, userID, currency string, total int64) order.Order {
	return order.Order{ID: id, UserID: userID, Status: order.Created, Currency: currency, Total: total, Version: 1}
}

func withStatus(o order.Order, s order.Status) order.Order {
	o.Status, o.Version = s, o.Version+1
	return o
}

func TestOrdersAreCounted(t *testing.T) {
	t.Parallel()
	s, u := newCountingCore(t)
	insertAccounts(t, s, "ada", "eve")
	pen, ink, gift := createdOrder("1", "ada", "EUR", 200), createdOrder("2", "ada", "EUR", 300), createdOrder("3", "ada", "JPY", 0)
	// The rows build on each other.
	for _, row := range []struct {
		what   string
		news   []order.Order
		count  int64
		totals map[string]int64
	}{
		{"none", nil, 0, map[string]int64{}},
		{"one", []order.Order{pen}, 1, map[string]int64{"EUR": 200}},
		{"several, one of them for nothing", []order.Order{ink, gift}, 3, map[string]int64{"EUR": 500, "JPY": 0}},
		{"confirmed ones still", []order.Order{withStatus(pen, order.Confirmed)}, 3, map[string]int64{"EUR": 500, "JPY": 0}},
		{"cancelled ones no more", []order.Order{withStatus(ink, order.Cancelled)}, 2, map[string]int64{"EUR": 200, "JPY": 0}},
		{"heard again", []order.Order{ink, withStatus(ink, order.Cancelled), pen, gift}, 2, map[string]int64{"EUR": 200, "JPY": 0}},
		{"the first word on a version is the last", []order.Order{withStatus(createdOrder("1", "ada", "EUR", 999), order.Confirmed)}, 2,
			map[string]int64{"EUR": 200, "JPY": 0}},
		{"a currency goes with its last", []order.Order{withStatus(gift, order.Cancelled)}, 1, map[string]int64{"EUR": 200}},
		{"others' are theirs", []order.Order{createdOrder("4", "eve", "EUR", 1)}, 1, map[string]int64{"EUR": 200}},
	} {
		t.Run(row.what, func(t *testing.T) {
			require.NoError(t, deliverOrders(t, s, u, row.news...))
			requireTotals(t, u, "ada", row.count, row.totals)
		})
	}
	t.Run("wherever the account is shown", func(t *testing.T) {
		want, err := u.Get(asUser(t, "ada"), user.GetRequest{ID: "ada"})
		require.NoError(t, err)
		root := contract.WithPrincipal(t.Context(), contract.Principal{Subject: "root", Roles: []string{contract.RoleAdmin}})
		page, err := u.List(root, user.ListRequest{Limit: 1})
		require.NoError(t, err)
		require.Equal(t, []user.User{want}, page.Items)
		got, err := u.Promote(t.Context(), user.PromoteRequest{Email: "ada@example.com"})
		require.NoError(t, err)
		require.Equal(t, want.OrderTotals, got.OrderTotals)
	})
	t.Run("no change of the profile, and kept when it changes", func(t *testing.T) {
		got, err := u.Update(asUser(t, "ada"), user.UpdateRequest{ID: "ada", Name: new("Countess"), IfVersion: 1})
		require.NoError(t, err)
		require.EqualValues(t, 1, got.OrderCount)
		requireTotals(t, u, "ada", 1, map[string]int64{"EUR": 200})
	})
}

// Totals stay exact even while they exceed an int64.
func TestTotalsBeyondInt64(t *testing.T) {
	t.Parallel()
	s, u := newCountingCore(t)
	insertAccounts(t, s, "ada")
	const most = math.MaxInt64
	huge := []order.Order{createdOrder("1", "ada", "EUR", most), createdOrder("2", "ada", "EUR", most), createdOrder("3", "ada", "EUR", most)}
	for i, o := range huge {
		require.NoError(t, deliverOrders(t, s, u, o))
		requireTotals(t, u, "ada", int64(i+1), map[string]int64{"EUR": most})
	}
	small := createdOrder("4", "ada", "EUR", 7)
	require.NoError(t, deliverOrders(t, s, u, small, withStatus(huge[0], order.Cancelled), withStatus(huge[1], order.Cancelled)))
	requireTotals(t, u, "ada", 2, map[string]int64{"EUR": most})
	require.NoError(t, deliverOrders(t, s, u, withStatus(huge[2], order.Cancelled)))
	requireTotals(t, u, "ada", 1, map[string]int64{"EUR": 7})
}

// Nothing is stored for a deleted account, whatever events arrive later.
func TestOrdersGoWithTheAccount(t *testing.T) {
	t.Parallel()
	s, u := newCountingCore(t)
	pen, ink := createdOrder("1", "ada", "EUR", 200), createdOrder("2", "eve", "EUR", 300)
	require.NoError(t, deliverOrders(t, s, u, pen), "an account that is not there is no fault")
	insertAccounts(t, s, "ada", "eve")
	requireTotals(t, u, "ada", 0, map[string]int64{})
	require.NoError(t, deliverOrders(t, s, u, pen, ink))
	_, err := u.Delete(asUser(t, "ada"), user.DeleteRequest{ID: "ada"})
	require.NoError(t, err)
	require.NoError(t, deliverOrders(t, s, u, withStatus(pen, order.Confirmed)))
	requireTotals(t, u, "eve", 1, map[string]int64{"EUR": 300})

	insertAccounts(t, s, "ada")
	requireTotals(t, u, "ada", 0, map[string]int64{})
	require.NoError(t, deliverOrders(t, s, u, pen))
	requireTotals(t, u, "ada", 1, map[string]int64{"EUR": 200})
}

func TestCountingIsUndoneWithTheTransaction(t *testing.T) {
	t.Parallel()
	s, u := newCountingCore(t)
	insertAccounts(t, s, "ada")
	pen := createdOrder("1", "ada", "EUR", 200)
	refused := errors.New("refused")
	require.ErrorIs(t, s.Orders.Update(t.Context(), func(ctx context.Context, _ core.OrderRows) error {
		require.NoError(t, u.OrderTotals.OrderChanged(ctx, pen))
		return refused
	}), refused)
	requireTotals(t, u, "ada", 0, map[string]int64{})
	require.NoError(t, deliverOrders(t, s, u, pen))
	requireTotals(t, u, "ada", 1, map[string]int64{"EUR": 200})

	require.Error(t, u.OrderTotals.OrderChanged(t.Context(), pen), "there is nothing to join")
}

// A damaged row causes an error, not a panic or a wrong number.
func TestDamagedSumsAreAnError(t *testing.T) {
	t.Parallel()
	s, u := newCountingCore(t)
	insertAccounts(t, s, "ada")
	require.NoError(t, s.Orders.Update(t.Context(), func(ctx context.Context, rows core.OrderRows) error {
		return rows.AdjustOrderTotals(ctx, "ada", core.CurrencyTotal{}, core.CurrencyTotal{Currency: "E U R", Orders: 1})
	}))
	_, err := u.Get(asUser(t, "ada"), user.GetRequest{ID: "ada"})
	require.ErrorContains(t, err, "the order totals of an account")
	require.ErrorContains(t, deliverOrders(t, s, u, createdOrder("1", "ada", "EUR", 1)), "the order totals of an account")
}

// TestOrdersAreForgotten takes orders out of the sums of several accounts, and counts one of them again from an earlier version.
func TestOrdersAreForgotten(t *testing.T) {
	t.Parallel()
	s, u := newCountingCore(t)
	insertAccounts(t, s, "ada", "bob")
	first, second, third := createdOrder("o1", "ada", "EUR", 10), createdOrder("o2", "ada", "EUR", 5), createdOrder("o3", "bob", "USD", 7)
	require.NoError(t, deliverOrders(t, s, u, first, second, third, withStatus(second, order.Cancelled)))
	for range 2 {
		require.NoError(t, u.OrderTotals.ForgetOrders(t.Context(), []string{"o1", "o2", "o3", "never"}))
		requireTotals(t, u, "ada", 0, map[string]int64{})
		requireTotals(t, u, "bob", 0, map[string]int64{})
	}
	require.NoError(t, deliverOrders(t, s, u, second))
	requireTotals(t, u, "ada", 1, map[string]int64{"EUR": 5})
}
