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

// Core is the module.
type Core struct {
	store Store
	users Users
	facts Publisher
	now   func() time.Time
}

// New returns the module's rules over a store. now is the clock, time.Now but in tests.
func New(store Store, users Users, facts Publisher, now func() time.Time) *Core {
	return &Core{store: store, users: users, facts: facts, now: now}
}

// Place makes an order for the principal. For a user whom the module has heard of that is one transaction and no
// question to anybody. For another, the transaction is given up, the user module is asked, because no transaction
// waits for another module, and it is run anew.
func (c *Core) Place(ctx context.Context, r order.PlaceRequest) (order.Result, error) {
	p := contract.PrincipalOf(ctx)
	once, err := onceOf(p, order.Place.Name, r.Once)
	if err != nil {
		return order.Result{}, err
	}
	total, err := check(r)
	if err != nil {
		return order.Result{}, err
	}
	if p.Subject == "" {
		return order.Result{}, status.New(status.Unauthenticated, "", "an order needs a signed-in user")
	}
	draft := order.Order{UserID: p.Subject, Currency: r.Currency, Items: r.Items, Total: total}
	// Users of outside issuers have no account: who has a token of theirs is a customer.
	result, err := c.place(ctx, once, draft, p.External())
	if !errors.Is(err, errStranger) {
		return result, err
	}
	if err := c.vouch(ctx, p.Subject); err != nil {
		return order.Result{}, err
	}
	return c.place(ctx, once, draft, true)
}

// place makes an order out of a draft. vouched says that there is such a user.
func (c *Core) place(ctx context.Context, once once, o order.Order, vouched bool) (order.Result, error) {
	o.ID, o.Status, o.Version = uuid.Must(uuid.NewV7()).String(), order.Created, 1
	o.CreatedAt = c.stamp()
	o.UpdatedAt = o.CreatedAt
	return c.once(ctx, once, func(ctx context.Context, rows Rows) (order.Order, error) {
		if err := admit(ctx, rows, o, vouched); err != nil {
			return order.Order{}, err
		}
		return o, c.facts.Publish(ctx, order.WasCreated.Fact(o))
	})
}

const listName = "orders"

// Get returns an order to its owner or an admin.
func (c *Core) Get(ctx context.Context, r order.GetRequest) (order.Order, error) {
	var o order.Order
	err := c.store.View(ctx, func(ctx context.Context, rows Rows) (err error) {
		o, err = rows.Order(ctx, r.ID)
		return err
	})
	if err == nil {
		err = mine(contract.PrincipalOf(ctx), o)
	}
	if err != nil {
		return order.Order{}, failure(err)
	}
	return o, nil
}

// List returns orders, newest first: ids are UUIDv7 and grow with time.
func (c *Core) List(ctx context.Context, r order.ListRequest) (order.Page, error) {
	p := contract.PrincipalOf(ctx)
	switch {
	case p.Subject == "":
		return order.Page{}, status.New(status.Unauthenticated, "", "a list of orders needs a signed-in user")
	case p.Admin():
	case r.UserID != "" && r.UserID != p.Subject:
		return order.Page{}, status.New(status.PermissionDenied, "", "only an admin may list the orders of others")
	default:
		r.UserID = p.Subject
	}
	switch r.Status {
	case "", order.Created, order.Confirmed, order.Cancelled:
	default:
		return order.Page{}, status.New(status.Invalid, "", "status must be created, confirmed or cancelled, not %.16q", r.Status)
	}
	limit, err := contract.PageLimit(r.Limit)
	if err != nil {
		return order.Page{}, status.New(status.Invalid, "", "%v", err)
	}
	before, err := contract.DecodeCursor(listName, r.Cursor)
	if err != nil {
		return order.Page{}, status.New(status.Invalid, "invalid_cursor", "the cursor is %v", err).
			With(status.DetailHint, "use next_cursor of the page before as it is")
	}
	var found []order.Order
	err = c.store.View(ctx, func(ctx context.Context, rows Rows) (err error) {
		found, err = rows.OrdersBefore(ctx, r.UserID, r.Status, before, limit+1)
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

// Confirm makes a created order confirmed, for an admin.
func (c *Core) Confirm(ctx context.Context, r order.ChangeRequest) (order.Result, error) {
	if !contract.PrincipalOf(ctx).Admin() {
		return order.Result{}, status.New(status.PermissionDenied, "", "only an admin may confirm orders")
	}
	return c.change(ctx, order.Confirm.Name, r, order.Confirmed)
}

// Cancel makes a created order cancelled, for its owner or an admin.
func (c *Core) Cancel(ctx context.Context, r order.ChangeRequest) (order.Result, error) {
	return c.change(ctx, order.Cancel.Name, r, order.Cancelled)
}

func (c *Core) change(ctx context.Context, operation string, r order.ChangeRequest, to order.Status) (order.Result, error) {
	p := contract.PrincipalOf(ctx)
	once, err := onceOf(p, operation, r.Once)
	if err != nil {
		return order.Result{}, err
	}
	return c.once(ctx, once, func(ctx context.Context, rows Rows) (order.Order, error) {
		o, err := rows.Order(ctx, r.ID)
		if err != nil {
			return order.Order{}, err
		}
		if err := mine(p, o); err != nil {
			return order.Order{}, err
		}
		if o.Status != order.Created {
			return order.Order{}, status.New(status.Conflict, "wrong_order_status",
				"the order is %s; only a created one can become %s", o.Status, to).With("status", string(o.Status))
		}
		return c.become(ctx, rows, o, to)
	})
}

// become gives an order its new state and announces it.
func (c *Core) become(ctx context.Context, rows Rows, o order.Order, to order.Status) (order.Order, error) {
	o.Status = to
	o.Version++
	o.UpdatedAt = c.stamp()
	if err := rows.SaveStatus(ctx, o); err != nil {
		return order.Order{}, err
	}
	return o, c.facts.Publish(ctx, told[to].Fact(o))
}

// told are the topics under which an order of a status was announced last.
var told = map[order.Status]contract.Topic[order.Order]{
	order.Created: order.WasCreated, order.Confirmed: order.WasConfirmed, order.Cancelled: order.WasCancelled,
}

// Present returns the orders of these ids as they are now, each as it was announced last.
func (c *Core) Present(ctx context.Context, ids []string) (facts []contract.Fact, err error) {
	err = c.store.View(ctx, func(ctx context.Context, rows Rows) error {
		facts = nil
		for _, id := range ids {
			switch o, err := rows.Order(ctx, id); {
			case err == nil:
				facts = append(facts, told[o.Status].Fact(o))
			case !errors.Is(err, ErrNotFound):
				return err
			}
		}
		return nil
	})
	return facts, err
}

// stamp is the present as it is stored and sent: UTC with microseconds.
func (c *Core) stamp() time.Time { return c.now().UTC().Truncate(time.Microsecond) }

// mine hides what belongs to others: an order is not there for whoever may not see it.
func mine(p contract.Principal, o order.Order) error {
	if p.Subject != "" && (o.UserID == p.Subject || p.Admin()) {
		return nil
	}
	return errNoOrder
}

var errNoOrder = status.New(status.NotFound, "order_not_found", "no such order")

func failure(err error) error {
	if errors.Is(err, ErrNotFound) {
		return errNoOrder
	}
	return err
}
