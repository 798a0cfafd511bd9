package core

import (
	"context"
	"errors"
	"time"

	"github.com/google/uuid"

	"holon/modules/order"
	"holon/transport/contract"
	"holon/transport/status"
)

// Core holds the order module's business logic. It places, confirms, cancels and lists orders, and handles the user module's events.
type Core struct {
	store     Store
	users     UserServiceClient
	publisher Publisher
	now       func() time.Time
}

// New returns a Core. now is time.Now, except in tests.
func New(store Store, users UserServiceClient, publisher Publisher, now func() time.Time) *Core {
	return &Core{store: store, users: users, publisher: publisher, now: now}
}

// Place creates an order for the calling user.
//
// Usually the user is already in this module's table of customers, and one transaction is enough. Otherwise Place has to call the user
// module. A transaction must not wait for another module, so Place rolls back, makes the call, and then runs the transaction again.
func (c *Core) Place(ctx context.Context, req order.PlaceRequest) (order.Result, error) {
	p := contract.PrincipalOf(ctx)
	total, err := validateOrder(req)
	if err != nil {
		return order.Result{}, err
	}
	if p.Subject == "" {
		return order.Result{}, status.New(status.Unauthenticated, "", "an order needs a signed-in user")
	}
	draft := order.Order{UserID: p.Subject, Currency: req.Currency, Items: req.Items, Total: total}
	// A user whose token comes from an external identity provider has no account to check, so the valid token is enough.
	result, err := c.completeAndStoreOrder(ctx, req.Once, draft, p.External())
	if !errors.Is(err, ErrNoCustomer) {
		return result, err
	}
	if err := c.requireUserExists(ctx, p.Subject); err != nil {
		return order.Result{}, err
	}
	return c.completeAndStoreOrder(ctx, req.Once, draft, true)
}

// completeAndStoreOrder completes a new order, stores it and publishes its event. userExists is true if the caller has already checked
// that the order's user exists.
func (c *Core) completeAndStoreOrder(ctx context.Context, once contract.Once, o order.Order, userExists bool) (order.Result, error) {
	o.ID, o.Status, o.Version = uuid.Must(uuid.NewV7()).String(), order.Created, 1
	o.CreatedAt = c.timestamp()
	o.UpdatedAt = o.CreatedAt
	result, err := c.updateOnce(ctx, order.Place.Name, once, func(ctx context.Context, tables Tables) (order.Order, error) {
		if err := insertOrder(ctx, tables, o, userExists); err != nil {
			return order.Order{}, err
		}
		return o, c.publisher.Publish(ctx, order.WasCreated.Fact(o))
	})
	if userExists && errors.Is(err, ErrNoCustomer) {
		err = errUserDeleted
	}
	return result, err
}

// updateOnce runs change in a transaction, at most once for each idempotency key. A stored result is returned only if the caller may
// still see the order.
func (c *Core) updateOnce(ctx context.Context, operation string, once contract.Once, change func(context.Context, Tables) (order.Order, error)) (order.Result, error) {
	result, err := c.store.UpdateOnce(ctx, operation, once, change)
	if err == nil && result.Replayed {
		err = requireOwnerOrAdmin(contract.PrincipalOf(ctx), result.Order)
	}
	if err != nil {
		return order.Result{}, toStatusError(err)
	}
	return result, nil
}

// listName is put into the pagination cursors of the list of orders, so that a cursor of another list is rejected.
const listName = "orders"

// Get returns an order to its owner or to an admin.
func (c *Core) Get(ctx context.Context, req order.GetRequest) (order.Order, error) {
	var o order.Order
	err := c.store.View(ctx, func(ctx context.Context, tables Tables) (err error) {
		o, err = tables.Order(ctx, req.ID)
		return err
	})
	if err == nil {
		err = requireOwnerOrAdmin(contract.PrincipalOf(ctx), o)
	}
	if err != nil {
		return order.Order{}, toStatusError(err)
	}
	return o, nil
}

// List returns a page of orders. Sorting by ID puts the newest first, because IDs are UUIDv7 and grow with time.
func (c *Core) List(ctx context.Context, req order.ListRequest) (order.Page, error) {
	p := contract.PrincipalOf(ctx)
	switch {
	case p.Subject == "":
		return order.Page{}, status.New(status.Unauthenticated, "", "a list of orders needs a signed-in user")
	case p.Admin():
	case req.UserID != "" && req.UserID != p.Subject:
		return order.Page{}, status.New(status.PermissionDenied, "", "only an admin may list the orders of others")
	default:
		req.UserID = p.Subject
	}
	switch req.Status {
	case "", order.Created, order.Confirmed, order.Cancelled:
	default:
		return order.Page{}, status.New(status.Invalid, "", "status must be created, confirmed or cancelled, not %.16q", req.Status)
	}
	limit, err := contract.PageLimit(req.Limit)
	if err != nil {
		return order.Page{}, status.New(status.Invalid, "", "%v", err)
	}
	before, err := contract.DecodeCursor(listName, req.Cursor)
	if err != nil {
		return order.Page{}, status.New(status.Invalid, "invalid_cursor", "the cursor is %v", err).
			With(status.DetailHint, "use next_cursor of the previous page, unchanged")
	}
	var found []order.Order
	err = c.store.View(ctx, func(ctx context.Context, tables Tables) (err error) {
		found, err = tables.OrdersBefore(ctx, req.UserID, req.Status, before, limit+1)
		return err
	})
	if err != nil {
		return order.Page{}, err
	}
	page := order.Page{Items: found}
	if len(found) > limit {
		page.Items = found[:limit]
		page.NextCursor = contract.EncodeCursor(listName, found[limit-1].ID)
	}
	return page, nil
}

// Confirm changes an order from Created to Confirmed, for an admin.
func (c *Core) Confirm(ctx context.Context, req order.ChangeRequest) (order.Result, error) {
	if !contract.PrincipalOf(ctx).Admin() {
		return order.Result{}, status.New(status.PermissionDenied, "", "only an admin may confirm orders")
	}
	return c.changeStatus(ctx, order.Confirm.Name, req, order.Confirmed)
}

// Cancel changes an order from Created to Cancelled, for its owner or an admin.
func (c *Core) Cancel(ctx context.Context, req order.ChangeRequest) (order.Result, error) {
	return c.changeStatus(ctx, order.Cancel.Name, req, order.Cancelled)
}

// changeStatus moves an order from the status Created to Confirmed or Cancelled, at most once for each idempotency key.
func (c *Core) changeStatus(ctx context.Context, operation string, req order.ChangeRequest, newStatus order.Status) (order.Result, error) {
	p := contract.PrincipalOf(ctx)
	return c.updateOnce(ctx, operation, req.Once, func(ctx context.Context, tables Tables) (order.Order, error) {
		o, err := tables.Order(ctx, req.ID)
		if err != nil {
			return order.Order{}, err
		}
		if err := requireOwnerOrAdmin(p, o); err != nil {
			return order.Order{}, err
		}
		if o.Status != order.Created {
			return order.Order{}, status.New(status.Conflict, "wrong_order_status",
				"the order is %s; only a created one can become %s", o.Status, newStatus).With("status", string(o.Status))
		}
		return c.setStatus(ctx, tables, o, newStatus)
	})
}

// setStatus saves an order with a new status and publishes the change, in the caller's transaction.
func (c *Core) setStatus(ctx context.Context, tables Tables, o order.Order, newStatus order.Status) (order.Order, error) {
	o.Status = newStatus
	o.Version++
	o.UpdatedAt = c.timestamp()
	if err := tables.SaveStatus(ctx, o); err != nil {
		return order.Order{}, err
	}
	return o, c.publisher.Publish(ctx, topicByStatus[newStatus].Fact(o))
}

// topicByStatus maps each status to the topic on which an order is published when it reaches that status.
var topicByStatus = map[order.Status]contract.Topic[order.Order]{
	order.Created: order.WasCreated, order.Confirmed: order.WasConfirmed, order.Cancelled: order.WasCancelled,
}

// CurrentState returns the latest event of each of the given orders, and leaves out IDs that do not exist. Subscribers use these
// events to correct their data after a database was restored from a backup.
func (c *Core) CurrentState(ctx context.Context, ids []string) (facts []contract.Fact, err error) {
	err = c.store.View(ctx, func(ctx context.Context, tables Tables) error {
		facts = nil
		for _, id := range ids {
			switch o, err := tables.Order(ctx, id); {
			case err == nil:
				facts = append(facts, topicByStatus[o.Status].Fact(o))
			case !errors.Is(err, ErrNotFound):
				return err
			}
		}
		return nil
	})
	return facts, err
}

// timestamp returns the current time in the form that is stored and sent: UTC, with microseconds.
func (c *Core) timestamp() time.Time { return c.now().UTC().Truncate(time.Microsecond) }

// requireOwnerOrAdmin accepts the order's owner and admins. All other callers get the same error as for an order that does not exist.
func requireOwnerOrAdmin(p contract.Principal, o order.Order) error {
	if p.Subject != "" && (o.UserID == p.Subject || p.Admin()) {
		return nil
	}
	return errOrderNotFound
}

var errOrderNotFound = status.New(status.NotFound, "order_not_found", "no such order")

// toStatusError turns the store's ErrNotFound into the NotFound error that callers of the module get.
func toStatusError(err error) error {
	if errors.Is(err, ErrNotFound) {
		return errOrderNotFound
	}
	return err
}
