// Package core has the business logic of the thing module. It contains neither HTTP nor SQL.
package core

import (
	"context"
	"database/sql"

	"holon/cmd/internal/develop/scaffold/templates/new-module/layers/thing"
	"holon/cmd/internal/develop/scaffold/templates/new-module/layers/thing/internal/store"
	"holon/modules/storage"
	"holon/transport/events"
)

// Core implements the contract's methods and the module's event handler.
type Core struct {
	db     *sql.DB
	store  *store.Store
	outbox *events.Outbox
}

// New can take what it needs as parameters, such as the Service of another module.
func New(db *sql.DB, s *store.Store, outbox *events.Outbox) *Core { return &Core{db, s, outbox} }

// Add stores a new thing and publishes WasAdded, both in one transaction.
func (c *Core) Add(ctx context.Context, r thing.AddRequest) (t thing.Thing, err error) {
	// The function may run twice, so it must change only the database.
	err = storage.Transact(ctx, c.db, func(ctx context.Context) (err error) {
		if t, err = c.store.Insert(ctx, r.Name); err != nil {
			return err
		}
		return c.outbox.Publish(ctx, thing.WasAdded.Fact(t))
	})
	return t, err
}

// Get returns a thing.
func (c *Core) Get(ctx context.Context, r thing.GetRequest) (thing.Thing, error) {
	return c.store.Find(ctx, r.ID)
}

// Notice handles an event in a transaction, and takes effect once. For a mail or a call of another module, use modules.Job instead.
func (c *Core) Notice(ctx context.Context, t thing.Thing) error {
	return c.store.MarkNoticed(ctx, t.ID)
}
