package store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"holon/modules/order"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/storage"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/store/db"
)

// orderRows reads and writes the user module's copies of orders and each account's order totals, as a core.OrderRows.
type orderRows struct {
	// oneRow has the same queries as q. On PostgreSQL it runs them through storage.OneRow.
	q, oneRow *db.Queries
	// accountCache holds recently read accounts. An account includes its order totals, so the cache must be notified when those totals
	// change.
	accountCache *moduledb.Cache[core.Account]
	pending      *storage.Tally[*pendingOrders]
	// postgres runs the statements that only PostgreSQL understands. It is nil on SQLite.
	postgres sqlconn.DBTX
}

func (r *orderRows) ApplyLater(ctx context.Context, o core.Order) error {
	pending, err := r.pending.Within(ctx)
	if err == nil {
		pending.orders = append(pending.orders, o)
	}
	return err
}

// insertNewOrders takes and returns a JSON array of core.Order. It is for PostgreSQL, where each row count costs a round trip.
const insertNewOrders = `WITH inserted ("UserID", "ID", "Version", "Status", "Currency", "Total") AS (
	INSERT INTO user_orders (user_id, order_id, version, status, currency, total)
	SELECT * FROM json_to_recordset($1) AS o ("UserID" text, "ID" text, "Version" bigint, "Status" text, "Currency" text, "Total" bigint)
	ON CONFLICT (user_id, order_id) DO NOTHING RETURNING user_id, order_id, version, status, currency, total)
SELECT coalesce(json_agg(inserted), '[]') FROM inserted`

func (r *orderRows) InsertNew(ctx context.Context, orders []core.Order) (inserted []core.Order, err error) {
	if r.postgres != nil && len(orders) > 0 {
		var encoded []byte
		if err = r.postgres.QueryRowContext(ctx, insertNewOrders, orders).Scan(&encoded); err == nil {
			err = json.Unmarshal(encoded, &inserted)
		}
		return inserted, err
	}
	for _, o := range orders {
		n, err := r.q.AddUserOrder(ctx, db.AddUserOrderParams{
			UserID: o.UserID, OrderID: o.ID, Version: o.Version, Status: string(o.Status), Currency: o.Currency, Total: o.Total,
		})
		if err != nil {
			return nil, err
		} else if n > 0 {
			inserted = append(inserted, o)
		}
	}
	return inserted, nil
}

func (r *orderRows) ByID(ctx context.Context, userID, id string) (core.Order, error) {
	row, err := r.q.UserOrder(ctx, db.UserOrderParams{UserID: userID, OrderID: id})
	return core.Order{
		UserID: userID, ID: id, Version: row.Version, Status: order.Status(row.Status), Currency: row.Currency, Total: row.Total,
	}, translateNoRowsError(err)
}

func (r *orderRows) Save(ctx context.Context, o core.Order) error {
	return r.oneRow.SaveUserOrder(ctx, db.SaveUserOrderParams{
		UserID: o.UserID, OrderID: o.ID, Version: o.Version, Status: string(o.Status), Currency: o.Currency, Total: o.Total,
	})
}

func (r *orderRows) ListAfter(ctx context.Context, userID, id string, limit int) ([]core.Order, error) {
	list, err := r.q.UserOrdersAfter(ctx, db.UserOrdersAfterParams{UserID: userID, OrderID: id, MaxRows: int32(limit)})
	return convertAll(list, err, func(row db.UserOrdersAfterRow) (core.Order, error) {
		return core.Order{UserID: row.UserID, ID: row.OrderID}, nil
	})
}

func (r *orderRows) Remove(ctx context.Context, userID, id string) error {
	return r.q.RemoveUserOrder(ctx, db.RemoveUserOrderParams{UserID: userID, OrderID: id})
}

// pendingOrders holds the changes that a transaction has collected but not written yet.
type pendingOrders struct {
	orders []core.Order
	totals pendingTotalChanges
}

// pendingTotalChanges holds the changes of order totals, by account ID.
type pendingTotalChanges map[string][]orderTotalChange

type orderTotalChange struct{ before, after core.CurrencyTotal }

// AdjustOrderTotals records a change of an account's order totals in memory. applyAdjustments writes the change at the end of the
// transaction.
func (r *orderRows) AdjustOrderTotals(ctx context.Context, userID string, before, after core.CurrencyTotal) error {
	pending, err := r.pending.Within(ctx)
	if err == nil {
		pending.totals[userID] = append(pending.totals[userID], orderTotalChange{before, after})
	}
	return err
}

// applyAdjustments writes the changes of order totals that AdjustOrderTotals has collected, with one update for each account. The
// storage.Tally that [New] creates calls it at the end of a transaction, before the commit.
func (r *orderRows) applyAdjustments(ctx context.Context, pending pendingTotalChanges) error {
	// Update the accounts in the order of their IDs. Otherwise two transactions could deadlock on PostgreSQL.
	ids := slices.Sorted(maps.Keys(pending))
	sums, err := r.readOrderTotals(ctx, ids)
	if err != nil {
		return err
	}
	for _, id := range ids {
		if text, exists := sums[id]; exists {
			err = r.saveOrderTotals(ctx, id, text, pending[id])
		} else {
			err = r.q.RemoveUserOrders(ctx, id)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// selectOrderTotals reads the order totals of many accounts at once. It is for PostgreSQL, where each query costs a round trip.
const selectOrderTotals = `SELECT id, order_sums FROM accounts WHERE id = ANY($1)`

// readOrderTotals returns the encoded order totals of the given accounts, by account ID. It leaves out accounts that do not exist.
func (r *orderRows) readOrderTotals(ctx context.Context, ids []string) (map[string]string, error) {
	sums := make(map[string]string, len(ids))
	if r.postgres == nil {
		for _, id := range ids {
			if text, err := r.q.OrderSums(ctx, id); err == nil {
				sums[id] = text
			} else if !errors.Is(translateNoRowsError(err), core.ErrNotFound) {
				return nil, err
			}
		}
		return sums, nil
	}
	list, err := r.postgres.QueryContext(ctx, selectOrderTotals, ids)
	if err != nil {
		return nil, err
	}
	defer func() { _ = list.Close() }() // list.Err reports any error
	for list.Next() {
		var id, text string
		if err := list.Scan(&id, &text); err != nil {
			return nil, err
		}
		sums[id] = text
	}
	return sums, list.Err()
}

func (r *orderRows) saveOrderTotals(ctx context.Context, userID, encoded string, changes []orderTotalChange) error {
	sums, err := decodeOrderTotals(encoded)
	if err != nil {
		return err
	}
	for _, c := range changes {
		sums.Replace(c.before, c.after)
	}
	r.accountCache.Changed(userID)
	return r.oneRow.SaveOrderSums(ctx, db.SaveOrderSumsParams{ID: userID, OrderSums: encodeOrderTotals(sums)})
}

// encodeOrderTotals formats an account's order totals for the database. Each currency has one line with four fields: the currency code
// (letters only), the number of orders, and the low and high 64 bits of the total.
//
// The format is not JSON for speed. Every read of an account parses this text, and parsing JSON would take a quarter of the read's
// time.
func encodeOrderTotals(sums core.CurrencyTotals) string {
	var b []byte
	for _, s := range sums {
		b = append(append(b, s.Currency...), ' ')
		b = append(strconv.AppendInt(b, s.Orders, 10), ' ')
		b = append(strconv.AppendUint(b, s.Low, 10), ' ')
		b = append(strconv.AppendUint(b, s.High, 10), '\n')
	}
	return string(b)
}

func decodeOrderTotals(text string) (core.CurrencyTotals, error) {
	if text == "" {
		return nil, nil
	}
	sums := make(core.CurrencyTotals, 0, strings.Count(text, "\n"))
	for line := range strings.Lines(text) {
		currency, remainder, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		ordersText, remainder, _ := strings.Cut(remainder, " ")
		lowText, highText, _ := strings.Cut(remainder, " ")
		orders, err1 := strconv.ParseInt(ordersText, 10, 64)
		low, err2 := strconv.ParseUint(lowText, 10, 64)
		high, err3 := strconv.ParseUint(highText, 10, 64)
		if err := errors.Join(err1, err2, err3); err != nil {
			return nil, fmt.Errorf("read the order totals of an account: %w", err)
		}
		sums = append(sums, core.CurrencyTotal{Currency: currency, Orders: orders, Low: low, High: high})
	}
	return sums, nil
}
