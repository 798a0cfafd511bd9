package core_test

import (
	"context"
	"fmt"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"holon/modules/order"
	"holon/modules/order/internal/store"
	"holon/modules/storage"
	"holon/transport/contract"
)

// BenchmarkList reads a page of each list, for a customer who owns all orders, with one in a thousand cancelled. The cost of a page
// must not depend on the number of orders.
func BenchmarkList(b *testing.B) {
	for _, n := range []int{100, 10_000, 200_000} {
		b.Run(fmt.Sprint("orders=", n), func(b *testing.B) {
			s := openStore(b)
			fillOrders(b, s, n)
			o := newCore(s, allUsersExist{}, nopPublisher{}, time.Now)
			admin := contract.WithPrincipal(b.Context(), contract.Principal{Subject: "root", Roles: []string{contract.RoleAdmin}})
			for name, req := range map[string]order.ListRequest{
				"all": {}, "status": {Status: order.Cancelled},
				"user": {UserID: "ada"}, "user and status": {UserID: "ada", Status: order.Cancelled},
			} {
				b.Run("by="+name, func(b *testing.B) {
					for b.Loop() {
						_, err := o.List(admin, req)
						require.NoError(b, err)
					}
				})
			}
		})
	}
}

// fillOrders inserts orders of Ada.
func fillOrders(t testing.TB, s *testStore, n int) {
	t.Helper()
	now := time.Now().UTC().Truncate(time.Microsecond)
	for done := 0; done < n; {
		require.NoError(t, storage.Transact(t.Context(), s.db, func(ctx context.Context) error {
			if err := s.MergeCustomer(ctx, store.Customer{UserID: "ada", Version: 1}); err != nil {
				return err
			}
			for range min(n-done, 5000) {
				id := uuid.NewV7()
				o := order.Order{ID: id.String(), UserID: "ada", Status: order.Confirmed, Currency: "EUR", Total: 1, Version: 1, CreatedAt: now, UpdatedAt: now,
					Items: []order.Item{{SKU: "pen", Quantity: 1, UnitPrice: 1}}}
				if done%1000 == 0 {
					o.Status = order.Cancelled
				}
				if err := s.Insert(ctx, o); err != nil {
					return err
				}
				done++
			}
			return nil
		}))
	}
}

// BenchmarkGet reads one order.
func BenchmarkGet(b *testing.B) {
	o := newCore(openStore(b), allUsersExist{}, nopPublisher{}, time.Now)
	ctx := contract.WithPrincipal(b.Context(), contract.Principal{Subject: "ada"})
	placed, err := o.Place(ctx, benchRequest(""))
	require.NoError(b, err)
	for b.Loop() {
		if _, err := o.Get(ctx, order.GetRequest{ID: placed.Order.ID}); err != nil {
			b.Fatal(err)
		}
	}
}
