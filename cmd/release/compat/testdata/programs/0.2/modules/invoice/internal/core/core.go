// Package core has the rules of the invoice module. It knows neither HTTP nor SQL.
package core

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/google/uuid"

	"holon/transport/contract"
	"holon/transport/status"
	"shop/modules/invoice"
)

// Store keeps the rows. View reads, Update writes, and Join writes in the transaction that an event is handled in.
type Store interface {
	View(ctx context.Context, fn func(context.Context, Rows) error) error
	Update(ctx context.Context, fn func(context.Context, Rows) error) error
	Join(ctx context.Context, fn func(context.Context, Rows) error) error
}

// Rows are the operations inside those.
type Rows interface {
	Insert(ctx context.Context, t invoice.Invoice) error
	Newest(ctx context.Context, limit int) ([]invoice.Invoice, error)
	Notice(ctx context.Context, id string) error
	Remind(ctx context.Context, id string) error
}

// Announcer adds an event to the transaction that ctx belongs to, for now or for a time.
type Announcer interface {
	Announce(ctx context.Context, f contract.Fact) error
	Later(ctx context.Context, at time.Time, f contract.Fact) error
}

// Core is the module.
type Core struct {
	store Store
	facts Announcer
}

// New returns the rules over a store.
func New(store Store, facts Announcer) *Core { return &Core{store: store, facts: facts} }

// Add keeps a new invoice and announces it, both or neither.
func (c *Core) Add(ctx context.Context, r invoice.AddRequest) (invoice.Invoice, error) {
	name := strings.TrimSpace(r.Name)
	if name == "" {
		return invoice.Invoice{}, status.New(status.Invalid, "", "name must not be empty")
	}
	id, err := uuid.NewV7()
	if err != nil {
		return invoice.Invoice{}, fmt.Errorf("make an id: %w", err)
	}
	t := invoice.Invoice{ID: id.String(), Name: name, CreatedAt: time.Now().UTC().Truncate(time.Microsecond), Version: 1}
	err = c.store.Update(ctx, func(ctx context.Context, rows Rows) error {
		if err := rows.Insert(ctx, t); err != nil {
			return err
		}
		return c.facts.Announce(ctx, invoice.WasAdded.Fact(t))
	})
	return t, err
}

// maxList is how many invoices a list has at most.
const maxList = 100

// List returns the newest invoices.
func (c *Core) List(ctx context.Context, r invoice.ListRequest) (out invoice.Invoices, err error) {
	err = c.store.View(ctx, func(ctx context.Context, rows Rows) error {
		out.Items, err = rows.Newest(ctx, min(max(r.Limit, 1), maxList))
		return err
	})
	return out, err
}

// Added handles the event that a invoice was added, which may come late or twice. Its steps are kept together or not at all. One that asks another
// module or a service belongs before them: give events.OnPrepared a function for that, which runs again from the top after a crash.
func (c *Core) Added(ctx context.Context, t invoice.Invoice) error {
	return c.store.Join(ctx, func(ctx context.Context, rows Rows) error {
		if err := rows.Notice(ctx, t.ID); err != nil {
			return err
		}
		return c.facts.Later(ctx, time.Now().Add(24*time.Hour), invoice.IsDue.Fact(t))
	})
}

// Due handles the event of a day later.
func (c *Core) Due(ctx context.Context, t invoice.Invoice) error {
	return c.store.Join(ctx, func(ctx context.Context, rows Rows) error { return rows.Remind(ctx, t.ID) })
}
