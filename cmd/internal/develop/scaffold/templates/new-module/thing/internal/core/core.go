// Package core has the business logic of the thing module. It depends on neither HTTP nor SQL.
package core

import (
	"context"
	"strings"
	"time"

	"holon/cmd/internal/develop/scaffold/templates/new-module/thing"
	"holon/transport/contract"
	"holon/transport/status"
)

// Store runs a function in a database transaction. View only reads, and Update may write.
// Join is for event handlers: it uses the transaction in which the event is being handled.
type Store interface {
	View(ctx context.Context, fn func(context.Context, Rows) error) error
	Update(ctx context.Context, fn func(context.Context, Rows) error) error
	Join(ctx context.Context, fn func(context.Context, Rows) error) error
}

// Rows has the queries that are available inside a transaction.
type Rows interface {
	Insert(ctx context.Context, name string) (thing.Thing, error)
	Newest(ctx context.Context, limit int) ([]thing.Thing, error)
	Notice(ctx context.Context, id int64) error
	Remind(ctx context.Context, id int64) error
}

// Publisher publishes events as part of the transaction in ctx. PublishAt delays the event until the given time.
type Publisher interface {
	Publish(ctx context.Context, f contract.Fact) error
	PublishAt(ctx context.Context, at time.Time, f contract.Fact) error
}

// Core implements the contract's methods and the module's event handlers.
type Core struct {
	store Store
	facts Publisher
}

// New returns a Core that stores its data in store, and publishes its events through facts.
func New(store Store, facts Publisher) *Core { return &Core{store: store, facts: facts} }

// Add stores a new thing and publishes WasAdded, both in one transaction.
func (c *Core) Add(ctx context.Context, r thing.AddRequest) (t thing.Thing, err error) {
	name := strings.TrimSpace(r.Name)
	if name == "" {
		return t, status.New(status.Invalid, "", "name must not be empty")
	}
	err = c.store.Update(ctx, func(ctx context.Context, rows Rows) error {
		if t, err = rows.Insert(ctx, name); err != nil {
			return err
		}
		return c.facts.Publish(ctx, thing.WasAdded.Fact(t))
	})
	return t, err
}

// maxList is the maximum number of things that List returns.
const maxList = 100

// List returns the newest things.
func (c *Core) List(ctx context.Context, r thing.ListRequest) (out thing.Things, err error) {
	err = c.store.View(ctx, func(ctx context.Context, rows Rows) error {
		out.Items, err = rows.Newest(ctx, min(max(r.Limit, 1), maxList))
		return err
	})
	return out, err
}

// Added handles WasAdded. It sets Noticed and schedules IsDue, both in one transaction.
// The event may arrive late or more than once.
//
// Do not call another module or an external service here. Put such calls into the prepare function of
// events.OnPrepared, which runs before the transaction and may run again after a crash.
func (c *Core) Added(ctx context.Context, t thing.Thing) error {
	return c.store.Join(ctx, func(ctx context.Context, rows Rows) error {
		if err := rows.Notice(ctx, t.ID); err != nil {
			return err
		}
		return c.facts.PublishAt(ctx, time.Now().Add(24*time.Hour), thing.IsDue.Fact(t))
	})
}

// Due handles IsDue by setting Reminded.
func (c *Core) Due(ctx context.Context, t thing.Thing) error {
	return c.store.Join(ctx, func(ctx context.Context, rows Rows) error { return rows.Remind(ctx, t.ID) })
}
