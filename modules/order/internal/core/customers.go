package core

import (
	"context"
	"errors"

	"holon/modules/order"
	"holon/modules/user"
	"holon/transport/status"
)

// Customer is what the module has heard of a user: from events, and version 0 from an answer of the user module. A
// deletion is final, so its row stays. With it at hand known users order while the user module is away.
type Customer struct {
	UserID  string
	Version int64
	Deleted bool
}

// errStranger is the end of a transaction for a user nothing was heard of.
var errStranger = errors.New("nothing was heard of this user")

// admit adds an order of a user who was heard of or is vouched for, and remembers the latter. It belongs in one
// transaction: of an order and a deletion one comes first, and either the order is refused or the deletion finds it.
func admit(ctx context.Context, rows Rows, o order.Order, vouched bool) error {
	if vouched {
		if err := rows.MergeCustomer(ctx, Customer{UserID: o.UserID}); err != nil {
			return err
		}
	}
	added, err := rows.Insert(ctx, o)
	if added || err != nil {
		return err
	}
	switch _, err := rows.Customer(ctx, o.UserID); {
	case err == nil: // heard of, so it is the deletion
		return errUserGone
	case errors.Is(err, ErrNotFound):
		return errStranger
	default:
		return err
	}
}

// vouch asks the user module for an account.
func (c *Core) vouch(ctx context.Context, id string) error {
	reply, err := c.users.Exists(ctx, user.ExistsRequest{ID: id})
	if err == nil && !reply.Exists {
		return errUserGone
	}
	return err
}

var errUserGone = status.New(status.NotFound, "user_not_found", "the account of this order was deleted")

// UserChanged notes, in the transaction that ctx belongs to, that a user exists. Old news change nothing.
func (c *Core) UserChanged(ctx context.Context, e user.Changed) error {
	return c.store.Join(ctx, heard(Customer{UserID: e.ID, Version: e.Version}))
}

// UserDeleted notes, in the transaction that ctx belongs to, that a user is gone for good.
func (c *Core) UserDeleted(ctx context.Context, e user.Changed) error {
	return c.store.Join(ctx, heard(Customer{UserID: e.ID, Version: e.Version, Deleted: true}))
}

// ForgetCustomers forgets that users were heard of, deletions among that.
func (c *Core) ForgetCustomers(ctx context.Context, ids []string) error {
	return c.store.Update(ctx, func(ctx context.Context, rows Rows) error {
		for _, id := range ids {
			if err := rows.RemoveCustomer(ctx, id); err != nil {
				return err
			}
		}
		return nil
	})
}

func heard(c Customer) func(context.Context, Rows) error {
	return func(ctx context.Context, rows Rows) error { return rows.MergeCustomer(ctx, c) }
}

// cancelBatch is how many orders are cancelled in one transaction: the writer is shared with those who order.
const cancelBatch = 100

// CancelOrders cancels the created orders of a deleted user; confirmed ones stay. It writes transactions of its own:
// first that the user is gone, so that no order comes after those it looks for. It stops between them when ctx ends. It
// may be repeated, and what it did before it failed stays done.
func (c *Core) CancelOrders(ctx context.Context, e user.Changed) error {
	if err := c.store.Update(ctx, heard(Customer{UserID: e.ID, Version: e.Version, Deleted: true})); err != nil {
		return err
	}
	for before := ""; ; {
		var found []order.Order
		// Looking for them may take long, so it is done where nobody waits for it.
		err := c.store.View(ctx, func(ctx context.Context, rows Rows) (err error) {
			found, err = rows.OrdersBefore(ctx, e.ID, order.Created, before, cancelBatch)
			return err
		})
		if err != nil || len(found) == 0 {
			return err
		}
		if err := c.store.Update(ctx, func(ctx context.Context, rows Rows) error { return c.cancelling(ctx, rows, found) }); err != nil {
			return err
		}
		before = found[len(found)-1].ID
	}
}

// cancelling cancels those of the orders that are still created.
func (c *Core) cancelling(ctx context.Context, rows Rows, found []order.Order) error {
	for _, o := range found {
		o, err := rows.Order(ctx, o.ID)
		if err != nil {
			return err
		}
		if o.Status != order.Created {
			continue
		}
		if _, err := c.become(ctx, rows, o, order.Cancelled); err != nil {
			return err
		}
	}
	return nil
}
