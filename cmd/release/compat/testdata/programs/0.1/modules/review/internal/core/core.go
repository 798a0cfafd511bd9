// Package core holds the rules of module review.
package core

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"holon/modules/order"
	"holon/modules/review"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// ErrTwice is what Rows answer when somebody has reviewed a product already.
var ErrTwice = errors.New("already reviewed")

// Store keeps the rows.
type Store interface {
	View(ctx context.Context, fn func(context.Context, Rows) error) error
	Update(ctx context.Context, fn func(context.Context, Rows) error) error
	Join(ctx context.Context, fn func(context.Context, Rows) error) error
}

// Rows are the operations inside View, Update and Join.
type Rows interface {
	Insert(ctx context.Context, r review.Review, once string) error
	// Of returns what somebody has said of a product, and by which key.
	Of(ctx context.Context, userID, sku string) (r review.Review, once string, err error)
	Before(ctx context.Context, sku, before string, limit int) ([]review.Review, error)
	Buyer(ctx context.Context, userID, sku string) (bool, error)
	AddBuyer(ctx context.Context, userID, sku string) error
	Forget(ctx context.Context, userID string) error
}

// Announcer tells others what has happened.
type Announcer interface {
	Announce(ctx context.Context, f contract.Fact) error
}

// Core is the module.
type Core struct {
	store Store
	facts Announcer
	log   *slog.Logger
	now   func() time.Time
}

// New returns the rules over a store.
func New(s Store, facts Announcer, log *slog.Logger, now func() time.Time) *Core {
	return &Core{s, facts, log, now}
}

// Write keeps a review.
func (c *Core) Write(ctx context.Context, w review.WriteRequest) (review.Review, error) {
	who := contract.PrincipalOf(ctx)
	switch {
	case who.Subject == "":
		return review.Review{}, status.New(status.Unauthenticated, "", "a review is somebody's")
	case w.Stars < 1 || w.Stars > review.MaxStars:
		return review.Review{}, status.New(status.Invalid, "", "stars must be 1 to %d, not %d", review.MaxStars, w.Stars)
	}
	now := c.now().UTC().Truncate(time.Microsecond)
	r := review.Review{ID: fmt.Sprintf("%016x", now.UnixMicro()) + rand.Text(), UserID: who.Subject, SKU: w.SKU, Stars: w.Stars, Text: w.Text,
		CreatedAt: now}
	err := c.store.Update(ctx, func(ctx context.Context, rows Rows) error {
		if bought, err := rows.Buyer(ctx, r.UserID, r.SKU); err != nil {
			return err
		} else if !bought && !who.Admin() {
			return status.New(status.PermissionDenied, "not_bought", "only who has ordered %.64q may review it", r.SKU).
				With(status.DetailHint, "order it first")
		}
		if err := rows.Insert(ctx, r, w.Once.Key); err != nil {
			return err
		}
		return c.facts.Announce(ctx, review.WasWritten.Fact(r))
	})
	if !errors.Is(err, ErrTwice) {
		return r, err
	}
	var once string
	err = c.store.View(ctx, func(ctx context.Context, rows Rows) (err error) {
		r, once, err = rows.Of(ctx, r.UserID, r.SKU)
		return err
	})
	if err == nil && (once == "" || once != w.Once.Key) {
		err = status.New(status.Conflict, "already_reviewed", "there is a review of yours")
	}
	return r, err
}

const listName = "reviews"

// List returns a page.
func (c *Core) List(ctx context.Context, l review.ListRequest) (review.Page, error) {
	limit, err := contract.PageLimit(l.Limit)
	if err != nil {
		return review.Page{}, status.New(status.Invalid, "", "%v", err)
	}
	before, err := contract.DecodeCursor(listName, l.Cursor)
	if err != nil {
		return review.Page{}, status.New(status.Invalid, "invalid_cursor", "the cursor is %v", err)
	}
	page := review.Page{}
	err = c.store.View(ctx, func(ctx context.Context, rows Rows) (err error) {
		page.Items, err = rows.Before(ctx, l.SKU, before, limit+1)
		return err
	})
	if len(page.Items) > limit {
		page.Items = page.Items[:limit]
		page.NextCursor = contract.EncodeCursor(listName, page.Items[limit-1].ID)
	}
	return page, err
}

// Ordered notes who has bought what.
func (c *Core) Ordered(ctx context.Context, o order.Order) error {
	return c.store.Join(ctx, func(ctx context.Context, rows Rows) error {
		for _, item := range o.Items {
			if err := rows.AddBuyer(ctx, o.UserID, item.SKU); err != nil {
				return err
			}
		}
		return nil
	})
}

// Farewell is what can be done before somebody is forgotten, outside of any transaction.
func (c *Core) Farewell(_ context.Context, e user.Changed) error {
	c.log.Debug("a reviewer leaves", "user", e.ID, "version", e.Version)
	return nil
}

// Left forgets somebody.
func (c *Core) Left(ctx context.Context, e user.Changed) error {
	return c.store.Join(ctx, func(ctx context.Context, rows Rows) error { return rows.Forget(ctx, e.ID) })
}

var _ review.Service = (*Core)(nil)
