package core

import (
	"context"
	"errors"
	"math"
	"math/bits"
	"slices"

	"holon/modules/order"
)

// Order is the user module's copy of an order. Version is kept to recognise outdated events. The amount is kept so that it can be
// subtracted from the owner's totals if the order is cancelled.
type Order struct {
	UserID, ID string
	Version    int64
	Status     order.Status
	Currency   string
	Total      int64
}

// contributionToTotals returns what the order adds to its owner's order count and total. A cancelled order adds nothing.
func (o Order) contributionToTotals() CurrencyTotal {
	if o.Version == 0 || o.Status == order.Cancelled {
		return CurrencyTotal{}
	}
	return CurrencyTotal{Currency: o.Currency, Orders: 1, Low: uint64(o.Total)}
}

// OrderRows are the operations on the user module's copies of orders, and on each account's order counts and totals (its
// CurrencyTotals). The type orderRows of package store implements them.
type OrderRows interface {
	// ApplyLater collects an order in memory. At the end of the transaction, package store passes all such orders to ApplyOrders.
	ApplyLater(ctx context.Context, o Order) error
	// InsertNew inserts the orders that do not exist, and returns them.
	InsertNew(ctx context.Context, orders []Order) (inserted []Order, err error)
	ByID(ctx context.Context, userID, id string) (Order, error)
	Save(ctx context.Context, o Order) error
	// ListAfter returns up to limit orders, sorted by user ID and order ID. It starts after the order that userID and id identify.
	// Only the fields UserID and ID are filled in.
	ListAfter(ctx context.Context, userID, id string, limit int) ([]Order, error)
	Remove(ctx context.Context, userID, id string) error
	// AdjustOrderTotals updates an account's order totals: it subtracts before and adds after.
	//
	// The change is only collected in memory at first. At the end of the transaction, applyAdjustments in package store writes all
	// changes, once for each account. If the account does not exist by then, its orders are removed instead.
	AdjustOrderTotals(ctx context.Context, userID string, before, after CurrencyTotal) error
}

// OrderTotals maintains the order count and the totals of each account from the order module's events.
type OrderTotals struct{ store Store[OrderRows] }

// OrderChanged updates the owner's order count and totals for an event of the order module, in the transaction of ctx. Events may
// arrive late, twice or in any order, so only the highest version counts. Nothing is stored for an account that no longer exists.
func (t *OrderTotals) OrderChanged(ctx context.Context, o order.Order) error {
	return t.store.Join(ctx, func(ctx context.Context, rows OrderRows) error {
		return rows.ApplyLater(ctx, Order{UserID: o.UserID, ID: o.ID, Version: o.Version, Status: o.Status, Currency: o.Currency, Total: o.Total})
	})
}

// ApplyOrders does the work of OrderChanged for all events of a transaction. Most orders are new, so it tries to insert them before it
// reads any.
func ApplyOrders(ctx context.Context, rows OrderRows, orders []Order) error {
	inserted, err := rows.InsertNew(ctx, orders)
	for i := 0; err == nil && i < len(orders); i++ {
		o := orders[i]
		if at := slices.Index(inserted, o); at >= 0 {
			inserted[at] = Order{} // the event may occur twice
			err = rows.AdjustOrderTotals(ctx, o.UserID, CurrencyTotal{}, o.contributionToTotals())
		} else {
			err = updateOrder(ctx, rows, o)
		}
	}
	return err
}

func updateOrder(ctx context.Context, rows OrderRows, after Order) error {
	before, err := rows.ByID(ctx, after.UserID, after.ID)
	if err != nil || after.Version <= before.Version {
		return err
	}
	if err := rows.Save(ctx, after); err != nil {
		return err
	}
	return rows.AdjustOrderTotals(ctx, after.UserID, before.contributionToTotals(), after.contributionToTotals())
}

const (
	// orderScanBatch is how many orders ForgetOrders reads at once, and orderRemovalBatch how many it removes in one transaction.
	orderScanBatch    = 2000
	orderRemovalBatch = 100
)

// ForgetOrders subtracts orders from their owners' totals, as if their events had never arrived.
//
// It has to scan all orders, because an order's ID does not reveal its owner. The scan runs outside of a transaction, so that it
// delays no write.
func (t *OrderTotals) ForgetOrders(ctx context.Context, ids []string) error {
	wanted := make(map[string]bool, len(ids))
	for _, id := range ids {
		wanted[id] = true
	}
	var found []Order
	for last, more := (Order{}), true; more && len(found) < len(wanted); {
		var page []Order
		err := t.store.View(ctx, func(ctx context.Context, rows OrderRows) (err error) {
			page, err = rows.ListAfter(ctx, last.UserID, last.ID, orderScanBatch)
			return err
		})
		if err != nil {
			return err
		}
		for _, o := range page {
			if last = o; wanted[o.ID] {
				found = append(found, o)
			}
		}
		more = len(page) == orderScanBatch
	}
	for batch := range slices.Chunk(found, orderRemovalBatch) {
		if err := t.store.Update(ctx, func(ctx context.Context, rows OrderRows) error { return removeOrders(ctx, rows, batch) }); err != nil {
			return err
		}
	}
	return nil
}

func removeOrders(ctx context.Context, rows OrderRows, orders []Order) error {
	for _, o := range orders {
		before, err := rows.ByID(ctx, o.UserID, o.ID)
		if errors.Is(err, ErrNotFound) {
			continue // the account was deleted with its orders
		}
		if err != nil {
			return err
		}
		if err := rows.Remove(ctx, o.UserID, o.ID); err != nil {
			return err
		}
		if err := rows.AdjustOrderTotals(ctx, o.UserID, before.contributionToTotals(), CurrencyTotal{}); err != nil {
			return err
		}
	}
	return nil
}

// CurrencyTotal is the number of orders in one currency, and the sum of their amounts.
//
// The sum has 128 bits: High times 2^64 plus Low. An int64 could overflow with just two orders, and the sum must stay exact so that a
// cancelled order can be subtracted again.
type CurrencyTotal struct {
	Currency  string
	Orders    int64
	Low, High uint64
}

// cappedTotal returns the total, or math.MaxInt64 if the total is larger.
func (s CurrencyTotal) cappedTotal() int64 {
	if s.High > 0 || s.Low > math.MaxInt64 {
		return math.MaxInt64
	}
	return int64(s.Low)
}

// CurrencyTotals has one CurrencyTotal for each currency in which a user has orders.
type CurrencyTotals []CurrencyTotal

// Replace updates the totals for an order that has changed: it subtracts before and adds after. Either may be the zero CurrencyTotal.
func (s *CurrencyTotals) Replace(before, after CurrencyTotal) {
	if before == after {
		return
	}
	if before.Orders > 0 {
		s.subtract(before)
	}
	if after.Orders > 0 {
		s.add(after)
	}
}

func (s *CurrencyTotals) add(addend CurrencyTotal) {
	i := s.indexOf(addend.Currency)
	if i < 0 {
		*s = append(*s, addend)
		return
	}
	sum := &(*s)[i]
	var carry uint64
	sum.Orders += addend.Orders
	sum.Low, carry = bits.Add64(sum.Low, addend.Low, 0)
	sum.High, _ = bits.Add64(sum.High, addend.High, carry)
}

// subtract takes orders out of the count and the total of their currency. It drops a currency that has no orders left.
func (s *CurrencyTotals) subtract(subtrahend CurrencyTotal) {
	i := s.indexOf(subtrahend.Currency)
	if i < 0 {
		return
	}
	sum := &(*s)[i]
	var borrow uint64
	sum.Orders -= subtrahend.Orders
	sum.Low, borrow = bits.Sub64(sum.Low, subtrahend.Low, 0)
	sum.High, _ = bits.Sub64(sum.High, subtrahend.High, borrow)
	if sum.Orders == 0 {
		*s = slices.Delete(*s, i, i+1)
	}
}

// indexOf returns the index of a currency, or -1. A user has few currencies, so a linear search is enough.
func (s *CurrencyTotals) indexOf(currency string) int {
	return slices.IndexFunc(*s, func(sum CurrencyTotal) bool { return sum.Currency == currency })
}
