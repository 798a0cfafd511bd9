package core

import (
	"context"
	"errors"
	"math"
	"math/bits"
	"slices"

	"holon/modules/order"
)

// Order is what the module keeps of an order: enough to tell old news from new, and to take it out of the sums again.
type Order struct {
	UserID, ID string
	Version    int64
	Status     order.Status
	Currency   string
	Total      int64
}

// contribution is what the order adds to its owner's sums.
func (o Order) contribution() Sum {
	if o.Version == 0 || o.Status == order.Cancelled {
		return Sum{}
	}
	return Sum{Currency: o.Currency, Orders: 1, Low: uint64(o.Total)}
}

// OrderRows are the operations on the module's copies of orders, and on the sums that it stores with each account.
type OrderRows interface {
	// InsertIfNew inserts an order unless it exists, and reports whether it did.
	InsertIfNew(ctx context.Context, o Order) (bool, error)
	ByID(ctx context.Context, userID, id string) (Order, error)
	Save(ctx context.Context, o Order) error
	// ListAfter returns the orders that follow the given one, sorted by account and ID. It fills in only UserID and ID.
	ListAfter(ctx context.Context, userID, id string, limit int) ([]Order, error)
	Remove(ctx context.Context, userID, id string) error
	// AdjustSums applies Sums.Replace to the sums of an account, at the end of the transaction. If the account does not exist then,
	// its orders are removed instead.
	AdjustSums(ctx context.Context, userID string, before, after Sum) error
}

// OrderTotals maintains the order count and the totals of each account from the order module's events.
type OrderTotals struct{ store Store[OrderRows] }

// OrderChanged takes an order into account as it is now, in the transaction that ctx belongs to. News may come late,
// twice or in any order: the highest version seen is what counts. Of those whose account is gone, nothing is kept.
func (t *OrderTotals) OrderChanged(ctx context.Context, o order.Order) error {
	return t.store.Join(ctx, func(ctx context.Context, rows OrderRows) error {
		after := Order{UserID: o.UserID, ID: o.ID, Version: o.Version, Status: o.Status, Currency: o.Currency, Total: o.Total}
		// Most are heard of for the first time, so nobody looks before.
		isNew, err := rows.InsertIfNew(ctx, after)
		switch {
		case err != nil:
			return err
		case isNew:
			return rows.AdjustSums(ctx, o.UserID, Sum{}, after.contribution())
		}
		before, err := rows.ByID(ctx, o.UserID, o.ID)
		if err != nil || o.Version <= before.Version {
			return err
		}
		if err := rows.Save(ctx, after); err != nil {
			return err
		}
		return rows.AdjustSums(ctx, o.UserID, before.contribution(), after.contribution())
	})
}

const (
	// orderScanBatch is how many orders are read at once to find some, orderRemovalBatch how many are forgotten in one transaction.
	orderScanBatch    = 2000
	orderRemovalBatch = 100
)

// ForgetOrders takes orders out of the sums, as if nothing had been heard of them. Their accounts are not known, so all orders are looked
// through, where nobody waits for it.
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
			continue // the account is gone, and its orders with it
		}
		if err != nil {
			return err
		}
		if err := rows.Remove(ctx, o.UserID, o.ID); err != nil {
			return err
		}
		if err := rows.AdjustSums(ctx, o.UserID, before.contribution(), Sum{}); err != nil {
			return err
		}
	}
	return nil
}

// Sum is what a number of orders in one currency come to. Two may come to more than an int64 holds, and a cancellation
// must leave the exact rest of it, so the total has 128 bits: High times 2^64 plus Low.
type Sum struct {
	Currency  string
	Orders    int64
	Low, High uint64
}

// cappedTotal is the sum as it is shown.
func (s Sum) cappedTotal() int64 {
	if s.High > 0 || s.Low > math.MaxInt64 {
		return math.MaxInt64
	}
	return int64(s.Low)
}

// Sums are what a user's orders come to, one of each currency in which there are any.
type Sums []Sum

// Replace takes one share out of the sums and puts another in.
func (s *Sums) Replace(before, after Sum) {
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

func (s *Sums) add(addend Sum) {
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

// subtract undoes an add.
func (s *Sums) subtract(subtrahend Sum) {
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

// indexOf returns the place of a currency, -1 for none. There are few.
func (s *Sums) indexOf(currency string) int {
	return slices.IndexFunc(*s, func(sum Sum) bool { return sum.Currency == currency })
}
