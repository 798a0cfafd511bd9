package core

import (
	"context"
	"database/sql"
	"errors"
	"time"
	"uuid"

	"holon/modules/order"
	"holon/modules/order/internal/store"
	"holon/modules/storage/idempotency"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
)

// Core holds the order module's business logic. It places, confirms, cancels and lists orders, and handles the user module's events.
type Core struct {
	db      *sql.DB
	store   *store.Store
	replies *idempotency.Store
	users   user.Service
	// Only tests replace publish and now.
	publish func(context.Context, contract.Fact) error
	now     func() time.Time
}

// New returns a Core.
func New(db *sql.DB, s *store.Store, replies *idempotency.Store, outbox *events.Outbox, users user.Service) *Core {
	return &Core{db: db, store: s, replies: replies, users: users, publish: outbox.Publish, now: time.Now}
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
	if !errors.Is(err, store.ErrNoCustomer) {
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
	o.ID, o.Status, o.Version = uuid.NewV7().String(), order.Created, 1
	o.CreatedAt = c.timestamp()
	o.UpdatedAt = o.CreatedAt
	result, err := c.updateOnce(ctx, order.Place.Name, once, func(ctx context.Context) (order.Order, error) {
		if err := c.insertOrder(ctx, o, userExists); err != nil {
			return order.Order{}, err
		}
		return o, c.publish(ctx, order.WasCreated.Fact(o))
	})
	if userExists && errors.Is(err, store.ErrNoCustomer) {
		err = errUserDeleted
	}
	return result, err
}

// updateOnce runs change in a transaction, at most once for each idempotency key. A stored result is returned only if the caller may
// still see the order.
func (c *Core) updateOnce(ctx context.Context, operation string, once contract.Once, change func(context.Context) (order.Order, error),
) (order.Result, error) {
	o, replayed, err := idempotency.Do(ctx, c.replies, operation, once, change)
	if err == nil && replayed {
		err = requireOwnerOrAdmin(contract.PrincipalOf(ctx), o)
	}
	if err != nil {
		return order.Result{}, err
	}
	return order.Result{Order: o, Replayed: replayed}, nil
}

// listName is put into the pagination cursors of the list of orders, so that a cursor of another list is rejected.
const listName = "orders"

// Get returns an order to its owner or to an admin.
func (c *Core) Get(ctx context.Context, req order.GetRequest) (order.Order, error) {
	o, err := c.store.Order(ctx, req.ID)
	if err == nil {
		err = requireOwnerOrAdmin(contract.PrincipalOf(ctx), o)
	}
	if err != nil {
		return order.Order{}, err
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
		return order.Page{}, err
	}
	before, err := contract.DecodeCursor(listName, req.Cursor)
	if err != nil {
		return order.Page{}, err
	}
	found, err := c.store.OrdersBefore(ctx, req.UserID, req.Status, before, limit+1)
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
	return c.updateOnce(ctx, operation, req.Once, func(ctx context.Context) (order.Order, error) {
		o, err := c.Get(ctx, order.GetRequest{ID: req.ID})
		if err != nil {
			return order.Order{}, err
		}
		if o.Status != order.Created {
			return order.Order{}, status.New(status.Conflict, "wrong_order_status",
				"the order is %s; only a created one can become %s", o.Status, newStatus).With("status", string(o.Status))
		}
		return c.setStatus(ctx, o, newStatus)
	})
}

// setStatus saves an order with a new status and publishes the change, in the caller's transaction.
func (c *Core) setStatus(ctx context.Context, o order.Order, newStatus order.Status) (order.Order, error) {
	o.Status = newStatus
	o.Version++
	o.UpdatedAt = c.timestamp()
	if err := c.store.SaveStatus(ctx, o); err != nil {
		return order.Order{}, err
	}
	return o, c.publish(ctx, topicByStatus[newStatus].Fact(o))
}

// topicByStatus maps each status to the topic on which an order is published when it reaches that status.
var topicByStatus = map[order.Status]contract.Topic[order.Order]{
	order.Created: order.WasCreated, order.Confirmed: order.WasConfirmed, order.Cancelled: order.WasCancelled,
}

// CurrentState returns the latest event of each of the given orders, and leaves out IDs that do not exist. Subscribers use these
// events to correct their data after a database was restored from a backup.
func (c *Core) CurrentState(ctx context.Context, ids []string) (facts []contract.Fact, err error) {
	for _, id := range ids {
		switch o, err := c.store.Order(ctx, id); {
		case err == nil:
			facts = append(facts, topicByStatus[o.Status].Fact(o))
		case !errors.Is(err, store.ErrNoOrder):
			return nil, err
		}
	}
	return facts, nil
}

// timestamp returns the current time in the form that is stored and sent: UTC, with microseconds.
func (c *Core) timestamp() time.Time { return c.now().UTC().Truncate(time.Microsecond) }

// requireOwnerOrAdmin accepts the order's owner and admins. All other callers get the same error as for an order that does not exist.
func requireOwnerOrAdmin(p contract.Principal, o order.Order) error {
	if p.Subject != "" && (o.UserID == p.Subject || p.Admin()) {
		return nil
	}
	return store.ErrNoOrder
}
