package core

import (
	"context"
	"errors"

	"holon/modules/order"
	"holon/modules/user"
	"holon/transport/status"
)

// Customer is the order module's copy of a user. It lets the user place orders while the user module is down.
//
// The copy normally comes from the user module's events. A copy that comes from a call of user.Exists has Version 0. The copy of a
// deleted user is kept, so that the deletion cannot be undone.
type Customer struct {
	UserID  string
	Version int64
	Deleted bool
}

// ErrNoCustomer rolls back a new order whose user is deleted, or is not in the table of customers yet.
var ErrNoCustomer = errors.New("the user is not a customer")

// insertOrder inserts an order if its user is in the table of customers and is not deleted. If userExists is true, it first adds the
// user to that table.
//
// The check and the insert share one transaction, because the user may be deleted at the same time. If the deletion commits first, the
// order is rejected. If the order commits first, the deletion finds and cancels it.
func insertOrder(ctx context.Context, tables Tables, o order.Order, userExists bool) error {
	if userExists {
		if err := tables.MergeCustomer(ctx, Customer{UserID: o.UserID}); err != nil {
			return err
		}
	}
	return tables.Insert(ctx, o)
}

// requireUserExists fails if the account does not exist. It calls the user module, unless the table of customers has the deletion.
func (c *Core) requireUserExists(ctx context.Context, id string) error {
	err := c.store.View(ctx, func(ctx context.Context, tables Tables) error {
		customer, err := tables.Customer(ctx, id)
		if customer.Deleted {
			return errUserDeleted
		}
		return err
	})
	if !errors.Is(err, ErrNotFound) {
		return toStatusError(err)
	}
	reply, err := c.users.Exists(ctx, user.ExistsRequest{ID: id})
	if err == nil && !reply.Exists {
		return errUserDeleted
	}
	return err
}

var errUserDeleted = status.New(status.NotFound, "user_not_found", "the account of this order was deleted")

// UserChanged records that a user exists, in the transaction of ctx. An outdated event changes nothing.
func (c *Core) UserChanged(ctx context.Context, e user.Changed) error {
	return c.store.Join(ctx, saveCustomerTxFunc(Customer{UserID: e.ID, Version: e.Version}))
}

// UserDeleted records that a user was deleted, in the transaction of ctx.
func (c *Core) UserDeleted(ctx context.Context, e user.Changed) error {
	return c.store.Join(ctx, saveCustomerTxFunc(Customer{UserID: e.ID, Version: e.Version, Deleted: true}))
}

// ForgetCustomers removes this module's copies of the given users, including deleted users. holon calls it after a database was
// restored from a backup, and then delivers the current state of each of these users who still exists.
func (c *Core) ForgetCustomers(ctx context.Context, ids []string) error {
	return c.store.Update(ctx, func(ctx context.Context, tables Tables) error {
		for _, id := range ids {
			if err := tables.RemoveCustomer(ctx, id); err != nil {
				return err
			}
		}
		return nil
	})
}

// saveCustomerTxFunc returns a function that saves c in the table of customers. Pass the function to Store.Join or Store.Update.
func saveCustomerTxFunc(c Customer) func(context.Context, Tables) error {
	return func(ctx context.Context, tables Tables) error { return tables.MergeCustomer(ctx, c) }
}

// cancelBatchSize limits how many orders of a deleted user one transaction cancels, so that new orders are not delayed for long.
const cancelBatchSize = 100

// CancelOrders cancels a deleted user's orders that have the status Created. Confirmed orders stay unchanged.
//
// It first records the deletion, so that the user cannot place another order meanwhile. It then works in several transactions, and
// stops between them when ctx ends. After a failure, calling it again cancels the remaining orders.
func (c *Core) CancelOrders(ctx context.Context, e user.Changed) error {
	if err := c.store.Update(ctx, saveCustomerTxFunc(Customer{UserID: e.ID, Version: e.Version, Deleted: true})); err != nil {
		return err
	}
	for before := ""; ; {
		var found []order.Order
		// The search may be slow, so it runs outside of a transaction, where it delays no writer.
		err := c.store.View(ctx, func(ctx context.Context, tables Tables) (err error) {
			found, err = tables.OrdersBefore(ctx, e.ID, order.Created, before, cancelBatchSize)
			return err
		})
		if err != nil || len(found) == 0 {
			return err
		}
		if err := c.store.Update(ctx, func(ctx context.Context, tables Tables) error { return c.cancelIfStillCreated(ctx, tables, found) }); err != nil {
			return err
		}
		before = found[len(found)-1].ID
	}
}

// cancelIfStillCreated cancels each of the found orders that still has the status Created. It reads each order again, because the
// search ran outside of this transaction.
func (c *Core) cancelIfStillCreated(ctx context.Context, tables Tables, found []order.Order) error {
	for _, o := range found {
		o, err := tables.Order(ctx, o.ID)
		if err != nil {
			return err
		}
		if o.Status != order.Created {
			continue
		}
		if _, err := c.setStatus(ctx, tables, o, order.Cancelled); err != nil {
			return err
		}
	}
	return nil
}
