package core_test

import (
	"context"
	"time"

	"holon/modules/order"
	"holon/modules/order/internal/core"
)

// watchedStore counts transactions and their changes.
type watchedStore struct {
	core.Store
	updates, views int
	// removed and saved count the removed responses and the changed orders, for each transaction that had any.
	removed, saved []int
	// viewed, if set, is called after every View.
	viewed func()
}

func (w *watchedStore) View(ctx context.Context, fn func(context.Context, core.Tables) error) error {
	w.views++
	err := w.Store.View(ctx, fn)
	if w.viewed != nil {
		w.viewed()
	}
	return err
}

func (w *watchedStore) Update(ctx context.Context, fn func(context.Context, core.Tables) error) error {
	w.updates++
	return w.Store.Update(ctx, func(ctx context.Context, tables core.Tables) error {
		watched := &watchedRows{Tables: tables, w: w}
		err := fn(ctx, watched)
		if watched.saved > 0 {
			w.saved = append(w.saved, watched.saved)
		}
		return err
	})
}

type watchedRows struct {
	core.Tables
	w     *watchedStore
	saved int
}

func (r *watchedRows) RemoveResponses(ctx context.Context, before time.Time, limit int) (int, error) {
	n, err := r.Tables.RemoveResponses(ctx, before, limit)
	r.w.removed = append(r.w.removed, n)
	return n, err
}

func (r *watchedRows) SaveStatus(ctx context.Context, o order.Order) error {
	r.saved++
	return r.Tables.SaveStatus(ctx, o)
}
