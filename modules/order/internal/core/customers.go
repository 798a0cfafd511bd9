package core

import (
	"context"
	"errors"

	"holon/modules/order"
	"holon/modules/order/internal/store"
	"holon/modules/storage"
	"holon/modules/user"
	"holon/transport/status"
)

// insertOrder inserts an order if its user is in the table of customers and is not deleted. If userExists is true, it first adds the
// user to that table.
//
// The check and the insert share one transaction, because the user may be deleted at the same time. If the deletion commits first, the
// order is rejected. If the order commits first, the deletion finds and cancels it.
func (c *Core) insertOrder(ctx context.Context, o order.Order, userExists bool) error {
	if userExists {
		if err := c.store.MergeCustomer(ctx, store.Customer{UserID: o.UserID}); err != nil {
			return err
		}
	}
	return c.store.Insert(ctx, o)
}

// requireUserExists fails if the account does not exist. It calls the user module, unless the table of customers has the deletion.
func (c *Core) requireUserExists(ctx context.Context, id string) error {
	customer, err := c.store.Customer(ctx, id)
	if customer.Deleted {
		return errUserDeleted
	}
	if !errors.Is(err, store.ErrNoCustomer) {
		return err
	}
	reply, err := c.users.Exists(ctx, user.ExistsRequest{ID: id})
	if err == nil && !reply.Exists {
		return errUserDeleted
	}
	return err
}

var errUserDeleted = status.New(status.NotFound, "user_not_found", "the account of this order was deleted")

// FindKnown returns those of the given users who are customers or have orders.
func (c *Core) FindKnown(ctx context.Context, r order.UserIDs) (order.UserIDs, error) {
	ids, err := c.store.KnownUsers(ctx, r.IDs)
	return order.UserIDs{IDs: ids}, err
}

// UserChanged records that a user exists, in the transaction of ctx. An outdated event changes nothing.
func (c *Core) UserChanged(ctx context.Context, e user.Changed) error {
	return c.store.MergeCustomer(ctx, store.Customer{UserID: e.ID, Version: e.Version})
}

// UserDeleted records that a user was deleted, in the transaction of ctx if there is one.
func (c *Core) UserDeleted(ctx context.Context, e user.Changed) error {
	return c.store.MergeCustomer(ctx, store.Customer{UserID: e.ID, Version: e.Version, Deleted: true})
}

// ForgetCustomers removes this module's copies of the given users, including deleted users. holon calls it after a database was
// restored from a backup, and then delivers the current state of each of these users who still exists.
func (c *Core) ForgetCustomers(ctx context.Context, ids []string) error {
	return storage.Transact(ctx, c.db, func(ctx context.Context) error {
		for _, id := range ids {
			if err := c.store.RemoveCustomer(ctx, id); err != nil {
				return err
			}
		}
		return nil
	})
}

// cancelBatchSize limits how many orders of a deleted user one transaction cancels, so that new orders are not delayed for long.
const cancelBatchSize = 100

// CancelOrders cancels a deleted user's orders that have the status Created. Confirmed orders stay unchanged.
//
// It first records the deletion, so that the user cannot place another order meanwhile. It then works in several transactions, and
// stops between them when ctx ends. After a failure, calling it again cancels the remaining orders.
func (c *Core) CancelOrders(ctx context.Context, e user.Changed) error {
	if err := c.UserDeleted(ctx, e); err != nil {
		return err
	}
	for before := ""; ; {
		// The search may be slow, so it runs outside of a transaction, where it delays no writer.
		found, err := c.store.OrdersBefore(ctx, e.ID, order.Created, before, cancelBatchSize)
		if err != nil || len(found) == 0 {
			return err
		}
		cancelBatch := func(ctx context.Context) error { return c.cancelIfStillCreated(ctx, found) }
		if err := storage.Transact(context.WithoutCancel(ctx), c.db, cancelBatch); err != nil {
			return err
		}
		before = found[len(found)-1].ID
	}
}

// cancelIfStillCreated cancels each of the found orders that still has the status Created. It reads each order again, because the
// search ran outside of this transaction.
func (c *Core) cancelIfStillCreated(ctx context.Context, found []order.Order) error {
	for _, o := range found {
		o, err := c.store.Order(ctx, o.ID)
		if err != nil {
			return err
		}
		if o.Status != order.Created {
			continue
		}
		if _, err := c.setStatus(ctx, o, order.Cancelled); err != nil {
			return err
		}
	}
	return nil
}
