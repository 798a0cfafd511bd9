// Package core has the business logic of the invoice module. It depends on neither HTTP nor SQL.
package core

import (
	"context"

	"holon/transport/contract"
	"shop/modules/invoice"
)

// Store reads and writes the module's tables.
type Store interface {
	// Transact runs fn in a transaction, which the other methods join through fn's context. fn may run twice, so it must change only
	// the database.
	Transact(ctx context.Context, fn func(context.Context) error) error
	Insert(ctx context.Context, name string) (invoice.Invoice, error)
	// Find fails with status.NotFound for an unknown ID.
	Find(ctx context.Context, id int64) (invoice.Invoice, error)
	MarkNoticed(ctx context.Context, id int64) error
}

// Publisher publishes an event as part of the transaction in ctx.
type Publisher interface {
	Publish(ctx context.Context, f contract.Fact) error
}

// Core implements the contract's methods and the module's event handler.
type Core struct {
	store     Store
	publisher Publisher
}

// New returns a Core.
func New(store Store, publisher Publisher) *Core { return &Core{store, publisher} }

// Add stores a new invoice and publishes WasAdded, both in one transaction.
func (c *Core) Add(ctx context.Context, r invoice.AddRequest) (t invoice.Invoice, err error) {
	err = c.store.Transact(ctx, func(ctx context.Context) (err error) {
		if t, err = c.store.Insert(ctx, r.Name); err != nil {
			return err
		}
		return c.publisher.Publish(ctx, invoice.WasAdded.Fact(t))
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
