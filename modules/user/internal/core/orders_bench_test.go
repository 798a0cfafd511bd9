package core_test

import (
	"context"
	"fmt"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"holon/modules/order"
	"holon/modules/user"
	"holon/modules/user/internal/core"
)

// newIDs returns n IDs in the order of their creation.
func newIDs(b *testing.B, n int) []string {
	b.Helper()
	out := make([]string, n)
	for i := range out {
		id := uuid.NewV7()
		out[i] = id.String()
	}
	return out
}

// BenchmarkOrderChanged measures the writer's time for one event, with 100 events per transaction, spread over 1000 accounts.
func BenchmarkOrderChanged(b *testing.B) {
	const batch = 100
	orders := func(b *testing.B, users []string) []order.Order {
		out := make([]order.Order, b.N)
		for i, id := range newIDs(b, b.N) {
			out[i] = createdOrder(id, users[i%len(users)], "EUR", 1999)
		}
		return out
	}
	for _, row := range []struct {
		what          string
		before, after func(order.Order) []order.Order
	}{
		{"created",
			func(order.Order) []order.Order { return nil },
			func(o order.Order) []order.Order { return []order.Order{o} }},
		{"confirmed",
			func(o order.Order) []order.Order { return []order.Order{o} },
			func(o order.Order) []order.Order { return []order.Order{withStatus(o, order.Confirmed)} }},
		{"cancelled",
			func(o order.Order) []order.Order { return []order.Order{o} },
			func(o order.Order) []order.Order { return []order.Order{withStatus(o, order.Cancelled)} }},
		{"again",
			func(o order.Order) []order.Order { return []order.Order{o} },
			func(o order.Order) []order.Order { return []order.Order{o} }},
	} {
		b.Run(row.what, func(b *testing.B) {
			s, u := newCountingCore(b)
			users := newIDs(b, 1000)
			insertAccounts(b, s, users...)
			var before, after []order.Order
			for _, o := range orders(b, users) {
				before, after = append(before, row.before(o)...), append(after, row.after(o)...)
			}
			require.NoError(b, deliverOrders(b, s, u, before...))
			b.ReportAllocs()
			b.ResetTimer()
			for len(after) > 0 {
				n := min(batch, len(after))
				require.NoError(b, deliverOrders(b, s, u, after[:n]...))
				after = after[n:]
			}
		})
	}
}

// BenchmarkGet measures a read of an account, by the number of its currencies.
func BenchmarkGet(b *testing.B) {
	s, u := newCountingCore(b)
	currencies := []string{"EUR", "JPY", "USD"}
	for n := range len(currencies) + 1 {
		id := newIDs(b, 1)[0]
		insertAccounts(b, s, id)
		for _, currency := range currencies[:n] {
			require.NoError(b, deliverOrders(b, s, u, createdOrder(id+currency, id, currency, 1999)))
		}
		b.Run(fmt.Sprintf("currencies=%d", n), func(b *testing.B) {
			ctx := asUser(b, id)
			b.ReportAllocs()
			for range b.N {
				if _, err := u.Get(ctx, user.GetRequest{ID: id}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkDelete measures the deletion of an account, by the number of its orders.
func BenchmarkDelete(b *testing.B) {
	for _, n := range []int{0, 100_000} {
		b.Run(fmt.Sprintf("orders=%d", n), func(b *testing.B) {
			s, u := newCountingCore(b)
			for range b.N {
				b.StopTimer()
				id := newIDs(b, 1)[0]
				insertAccounts(b, s, id)
				require.NoError(b, s.Orders.Update(b.Context(), func(ctx context.Context, rows core.OrderRows) error {
					for _, of := range newIDs(b, n) {
						if _, err := rows.InsertNew(ctx, []core.Order{{UserID: id, ID: of, Version: 1, Status: order.Created, Currency: "EUR", Total: 1}}); err != nil {
							return err
						}
					}
					return nil
				}))
				b.StartTimer()
				_, err := u.Delete(asUser(b, id), user.DeleteRequest{ID: id})
				require.NoError(b, err)
			}
		})
	}
}
