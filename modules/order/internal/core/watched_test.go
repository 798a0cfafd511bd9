package core_test

import (
	"context"

	"holon/modules/order"
	"holon/modules/order/internal/core"
	"holon/transport/contract"
)

// watchedStore counts transactions and their changes.
type watchedStore struct {
	core.Store
	updates, views int
	// saved counts the changed orders, for each transaction that had any.
	saved []int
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
		watched := &watchedRows{Tables: tables}
		err := fn(ctx, watched)
		if watched.saved > 0 {
			w.saved = append(w.saved, watched.saved)
		}
		return err
	})
}

func (w *watchedStore) UpdateOnce(ctx context.Context, operation string, once contract.Once, fn func(context.Context, core.Tables) (order.Order, error)) (order.Result, error) {
	w.updates++
	return w.Store.UpdateOnce(ctx, operation, once, fn)
}

type watchedRows struct {
	core.Tables
	saved int
}

func (r *watchedRows) SaveStatus(ctx context.Context, o order.Order) error {
	r.saved++
	return r.Tables.SaveStatus(ctx, o)
}
