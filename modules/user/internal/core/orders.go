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

// share is what the order adds to its owner's sums.
func (o Order) share() Sum {
	if o.Version == 0 || o.Status == order.Cancelled {
		return Sum{}
	}
	return Sum{Currency: o.Currency, Orders: 1, Low: uint64(o.Total)}
}

// OrderRows are the operations on the module's copies of orders, and on the sums that it stores with each account.
type OrderRows interface {
	// AddOrder inserts an order unless it exists, and reports whether it did.
	AddOrder(ctx context.Context, o Order) (bool, error)
	Order(ctx context.Context, userID, id string) (Order, error)
	SaveOrder(ctx context.Context, o Order) error
	// OrdersAfter returns the orders that follow the given one, sorted by account and ID. It fills in only UserID and ID.
	OrdersAfter(ctx context.Context, userID, id string, limit int) ([]Order, error)
	RemoveOrder(ctx context.Context, userID, id string) error
	// Recount applies Sums.Replace to the sums of an account, at the end of the transaction. If the account does not exist then,
	// its orders are removed instead.
	Recount(ctx context.Context, userID string, was, is Sum) error
}

// OrderTotals maintains the order count and the totals of each account from the order module's events.
type OrderTotals struct{ store Store[OrderRows] }

// OrderChanged takes an order into account as it is now, in the transaction that ctx belongs to. News may come late,
// twice or in any order: the highest version seen is what counts. Of those whose account is gone, nothing is kept.
func (c *OrderTotals) OrderChanged(ctx context.Context, o order.Order) error {
	return c.store.Join(ctx, func(ctx context.Context, rows OrderRows) error {
		after := Order{UserID: o.UserID, ID: o.ID, Version: o.Version, Status: o.Status, Currency: o.Currency, Total: o.Total}
		// Most are heard of for the first time, so nobody looks before.
		isNew, err := rows.AddOrder(ctx, after)
		switch {
		case err != nil:
			return err
		case isNew:
			return rows.Recount(ctx, o.UserID, Sum{}, after.share())
		}
		before, err := rows.Order(ctx, o.UserID, o.ID)
		if err != nil || o.Version <= before.Version {
			return err
		}
		if err := rows.SaveOrder(ctx, after); err != nil {
			return err
		}
		return rows.Recount(ctx, o.UserID, before.share(), after.share())
	})
}

const (
	// lookThrough is how many orders are read at once to find some, forgetAtOnce how many are forgotten in one transaction.
	lookThrough  = 2000
	forgetAtOnce = 100
)

// ForgetOrders takes orders out of the sums, as if nothing had been heard of them. Their accounts are not known, so all orders are looked
// through, where nobody waits for it.
func (c *OrderTotals) ForgetOrders(ctx context.Context, ids []string) error {
	wanted := make(map[string]bool, len(ids))
	for _, id := range ids {
		wanted[id] = true
	}
	var found []Order
	for last, more := (Order{}), true; more && len(found) < len(wanted); {
		var page []Order
		err := c.store.View(ctx, func(ctx context.Context, rows OrderRows) (err error) {
			page, err = rows.OrdersAfter(ctx, last.UserID, last.ID, lookThrough)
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
		more = len(page) == lookThrough
	}
	for some := range slices.Chunk(found, forgetAtOnce) {
		if err := c.store.Update(ctx, func(ctx context.Context, rows OrderRows) error { return forget(ctx, rows, some) }); err != nil {
			return err
		}
	}
	return nil
}

func forget(ctx context.Context, rows OrderRows, orders []Order) error {
	for _, o := range orders {
		before, err := rows.Order(ctx, o.UserID, o.ID)
		if errors.Is(err, ErrNotFound) {
			continue // the account is gone, and its orders with it
		}
		if err != nil {
			return err
		}
		if err := rows.RemoveOrder(ctx, o.UserID, o.ID); err != nil {
			return err
		}
		if err := rows.Recount(ctx, o.UserID, before.share(), Sum{}); err != nil {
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

// total is the sum as it is shown.
func (s Sum) total() int64 {
	if s.High > 0 || s.Low > math.MaxInt64 {
		return math.MaxInt64
	}
	return int64(s.Low)
}

// Sums are what a user's orders come to, one of each currency in which there are any.
type Sums []Sum

// Replace takes one share out of the sums and puts another in.
func (s *Sums) Replace(was, is Sum) {
	if was == is {
		return
	}
	if was.Orders > 0 {
		s.take(was)
	}
	if is.Orders > 0 {
		s.add(is)
	}
}

func (s *Sums) add(more Sum) {
	i := s.of(more.Currency)
	if i < 0 {
		*s = append(*s, more)
		return
	}
	sum := &(*s)[i]
	var carry uint64
	sum.Orders += more.Orders
	sum.Low, carry = bits.Add64(sum.Low, more.Low, 0)
	sum.High, _ = bits.Add64(sum.High, more.High, carry)
}

// take undoes an add.
func (s *Sums) take(less Sum) {
	i := s.of(less.Currency)
	if i < 0 {
		return
	}
	sum := &(*s)[i]
	var borrow uint64
	sum.Orders -= less.Orders
	sum.Low, borrow = bits.Sub64(sum.Low, less.Low, 0)
	sum.High, _ = bits.Sub64(sum.High, less.High, borrow)
	if sum.Orders == 0 {
		*s = slices.Delete(*s, i, i+1)
	}
}

// of returns the place of a currency, -1 for none. There are few.
func (s *Sums) of(currency string) int {
	return slices.IndexFunc(*s, func(sum Sum) bool { return sum.Currency == currency })
}
