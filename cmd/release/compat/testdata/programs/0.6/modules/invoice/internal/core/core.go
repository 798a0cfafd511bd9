// Package core has the business logic of the invoice module. It contains neither HTTP nor SQL.
package core

import (
	"context"
	"database/sql"

	"holon/modules/storage"
	"holon/transport/events"
	"shop/modules/invoice"
	"shop/modules/invoice/internal/store"
)

// Core implements the contract's methods and the module's event handler.
type Core struct {
	db     *sql.DB
	store  *store.Store
	outbox *events.Outbox
}

// New can take what it needs as parameters, such as the Service of another module.
func New(db *sql.DB, s *store.Store, outbox *events.Outbox) *Core { return &Core{db, s, outbox} }

// Add stores a new invoice and publishes WasAdded, both in one transaction.
func (c *Core) Add(ctx context.Context, r invoice.AddRequest) (t invoice.Invoice, err error) {
	// The function may run twice, so it must change only the database.
	err = storage.Transact(ctx, c.db, func(ctx context.Context) (err error) {
		if t, err = c.store.Insert(ctx, r.Name); err != nil {
			return err
		}
		return c.outbox.Publish(ctx, invoice.WasAdded.Fact(t))
	})
	return t, err
}

// Get returns a invoice.
func (c *Core) Get(ctx context.Context, r invoice.GetRequest) (invoice.Invoice, error) {
	return c.store.Find(ctx, r.ID)
}

// Notice handles an event in a transaction, and takes effect once. For a mail or a call of another module, use modules.Job instead.
func (c *Core) Notice(ctx context.Context, t invoice.Invoice) error {
	return c.store.MarkNoticed(ctx, t.ID)
}
