package store

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"holon/modules/order"
	"holon/modules/storage"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/store/db"
)

// orderRows implements core.OrderRows.
type orderRows struct {
	q *db.Queries
	// accounts is the cache of accountRows. It must be notified when the sums of an account change.
	accounts *storage.Known[core.Account]
	recounts *storage.Tally[recounts]
	// server runs the statements that only PostgreSQL understands. It is nil on SQLite.
	server storage.DBTX
}

func (r *orderRows) AddOrder(ctx context.Context, o core.Order) (bool, error) {
	n, err := r.q.AddUserOrder(ctx, db.AddUserOrderParams{
		UserID: o.UserID, OrderID: o.ID, Version: o.Version, Status: string(o.Status), Currency: o.Currency, Total: o.Total,
	})
	return n > 0, err
}

func (r *orderRows) Order(ctx context.Context, userID, id string) (core.Order, error) {
	row, err := r.q.UserOrder(ctx, db.UserOrderParams{UserID: userID, OrderID: id})
	return core.Order{
		UserID: userID, ID: id, Version: row.Version, Status: order.Status(row.Status), Currency: row.Currency, Total: row.Total,
	}, found(err)
}

func (r *orderRows) SaveOrder(ctx context.Context, o core.Order) error {
	return r.q.SaveUserOrder(ctx, db.SaveUserOrderParams{
		UserID: o.UserID, OrderID: o.ID, Version: o.Version, Status: string(o.Status), Currency: o.Currency, Total: o.Total,
	})
}

func (r *orderRows) OrdersAfter(ctx context.Context, userID, id string, limit int) ([]core.Order, error) {
	list, err := r.q.UserOrdersAfter(ctx, db.UserOrdersAfterParams{UserID: userID, OrderID: id, Most: int32(limit)})
	return convertAll(list, err, func(row db.UserOrdersAfterRow) (core.Order, error) {
		return core.Order{UserID: row.UserID, ID: row.OrderID}, nil
	})
}

func (r *orderRows) RemoveOrder(ctx context.Context, userID, id string) error {
	return r.q.RemoveUserOrder(ctx, db.RemoveUserOrderParams{UserID: userID, OrderID: id})
}

// recounts are the changes of sums that a transaction has come to, by account.
type recounts map[string][]recount

type recount struct{ was, is core.Sum }

func (r *orderRows) Recount(ctx context.Context, userID string, was, is core.Sum) error {
	all, err := r.recounts.Within(ctx)
	if err == nil {
		all[userID] = append(all[userID], recount{was, is})
	}
	return err
}

// saveRecounts changes each account once.
func (r *orderRows) saveRecounts(ctx context.Context, all recounts) error {
	// On a server, two transactions that change accounts in another order would wait for each other.
	ids := slices.Sorted(maps.Keys(all))
	sums, err := r.orderSums(ctx, ids)
	if err != nil {
		return err
	}
	for _, id := range ids {
		if text, there := sums[id]; there {
			err = r.saveSums(ctx, id, text, all[id])
		} else {
			err = r.q.RemoveUserOrders(ctx, id)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// selectSums is for a server, where each query costs a round trip.
const selectSums = `SELECT id, order_sums FROM accounts WHERE id = ANY($1)`

// orderSums returns the sums of those accounts that are there.
func (r *orderRows) orderSums(ctx context.Context, ids []string) (map[string]string, error) {
	sums := make(map[string]string, len(ids))
	if r.server == nil {
		for _, id := range ids {
			if text, err := r.q.OrderSums(ctx, id); err == nil {
				sums[id] = text
			} else if !errors.Is(found(err), core.ErrNotFound) {
				return nil, err
			}
		}
		return sums, nil
	}
	list, err := r.server.QueryContext(ctx, selectSums, ids)
	if err != nil {
		return nil, err
	}
	defer func() { _ = list.Close() }() // Err has told
	for list.Next() {
		var id, text string
		if err := list.Scan(&id, &text); err != nil {
			return nil, err
		}
		sums[id] = text
	}
	return sums, list.Err()
}

func (r *orderRows) saveSums(ctx context.Context, userID, before string, changes []recount) error {
	sums, err := decodeSums(before)
	if err != nil {
		return err
	}
	for _, c := range changes {
		sums.Replace(c.was, c.is)
	}
	r.accounts.Changed(userID)
	return r.q.SaveOrderSums(ctx, db.SaveOrderSumsParams{ID: userID, OrderSums: encodeSums(sums)})
}

// Sums are kept as text, a line a currency: its code (orders have none but letters in it), how many orders, and the low
// and high half of the total. It is no JSON because every read of an account takes it apart, and that would take a
// quarter of the time of the read.

func encodeSums(sums core.Sums) string {
	var b []byte
	for _, s := range sums {
		b = append(append(b, s.Currency...), ' ')
		b = append(strconv.AppendInt(b, s.Orders, 10), ' ')
		b = append(strconv.AppendUint(b, s.Low, 10), ' ')
		b = append(strconv.AppendUint(b, s.High, 10), '\n')
	}
	return string(b)
}

func decodeSums(text string) (core.Sums, error) {
	if text == "" {
		return nil, nil
	}
	sums := make(core.Sums, 0, strings.Count(text, "\n"))
	for line := range strings.Lines(text) {
		currency, rest, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		first, rest, _ := strings.Cut(rest, " ")
		second, third, _ := strings.Cut(rest, " ")
		orders, err1 := strconv.ParseInt(first, 10, 64)
		low, err2 := strconv.ParseUint(second, 10, 64)
		high, err3 := strconv.ParseUint(third, 10, 64)
		if err := errors.Join(err1, err2, err3); err != nil {
			return nil, fmt.Errorf("read what an account has ordered: %w", err)
		}
		sums = append(sums, core.Sum{Currency: currency, Orders: orders, Low: low, High: high})
	}
	return sums, nil
}
