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

// errUnknownCustomer is the end of a transaction for a user nothing was heard of.
var errUnknownCustomer = errors.New("the user is not in the table of customers")

// insertOrder adds an order of a user who was heard of or is vouched for, and remembers the latter. It belongs in one
// transaction: of an order and a deletion one comes first, and either the order is refused or the deletion finds it.
func insertOrder(ctx context.Context, rows Rows, o order.Order, userExists bool) error {
	if userExists {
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
		return errUserDeleted
	case errors.Is(err, ErrNotFound):
		return errUnknownCustomer
	default:
		return err
	}
}

// requireUserExists asks the user module for an account.
func (c *Core) requireUserExists(ctx context.Context, id string) error {
	reply, err := c.users.Exists(ctx, user.ExistsRequest{ID: id})
	if err == nil && !reply.Exists {
		return errUserDeleted
	}
	return err
}

var errUserDeleted = status.New(status.NotFound, "user_not_found", "the account of this order was deleted")

// UserChanged notes, in the transaction that ctx belongs to, that a user exists. Old news change nothing.
func (c *Core) UserChanged(ctx context.Context, e user.Changed) error {
	return c.store.Join(ctx, mergeCustomer(Customer{UserID: e.ID, Version: e.Version}))
}

// UserDeleted notes, in the transaction that ctx belongs to, that a user is gone for good.
func (c *Core) UserDeleted(ctx context.Context, e user.Changed) error {
	return c.store.Join(ctx, mergeCustomer(Customer{UserID: e.ID, Version: e.Version, Deleted: true}))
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

func mergeCustomer(c Customer) func(context.Context, Rows) error {
	return func(ctx context.Context, rows Rows) error { return rows.MergeCustomer(ctx, c) }
}

// cancelBatchSize is how many orders are cancelled in one transaction: the writer is shared with those who order.
const cancelBatchSize = 100

// CancelOrders cancels the created orders of a deleted user; confirmed ones stay. It writes transactions of its own:
// first that the user is gone, so that no order comes after those it looks for. It stops between them when ctx ends. It
// may be repeated, and what it did before it failed stays done.
func (c *Core) CancelOrders(ctx context.Context, e user.Changed) error {
	if err := c.store.Update(ctx, mergeCustomer(Customer{UserID: e.ID, Version: e.Version, Deleted: true})); err != nil {
		return err
	}
	for before := ""; ; {
		var found []order.Order
		// Looking for them may take long, so it is done where nobody waits for it.
		err := c.store.View(ctx, func(ctx context.Context, rows Rows) (err error) {
			found, err = rows.OrdersBefore(ctx, e.ID, order.Created, before, cancelBatchSize)
			return err
		})
		if err != nil || len(found) == 0 {
			return err
		}
		if err := c.store.Update(ctx, func(ctx context.Context, rows Rows) error { return c.cancelCreated(ctx, rows, found) }); err != nil {
			return err
		}
		before = found[len(found)-1].ID
	}
}

// cancelCreated cancels those of the orders that are still created.
func (c *Core) cancelCreated(ctx context.Context, rows Rows, found []order.Order) error {
	for _, o := range found {
		o, err := rows.Order(ctx, o.ID)
		if err != nil {
			return err
		}
		if o.Status != order.Created {
			continue
		}
		if _, err := c.setStatus(ctx, rows, o, order.Cancelled); err != nil {
			return err
		}
	}
	return nil
}
