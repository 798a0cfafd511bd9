package storage

import (
	"context"
	"fmt"

	"holon/modules/runtime/db/write"
	"holon/transport/runtime/calls/callctx"
)

// Tally accumulates changes in memory during a write function, and flushes them once when the function returns, before the commit. For
// example, a hundred increments of one counter become a single UPDATE.
type Tally[T any] struct {
	begin func() T
	write func(ctx context.Context, t T) error
}

// NewTally returns a Tally, which collects the changes of one write function in memory, in a value of type T.
//
// The callback newValue creates that value when the write function first calls Within. If the write function succeeds, the callback
// flush saves the value in the same transaction. If flush fails, the function's changes are rolled back. After a savepoint that was
// set through [SQL], Within creates a new value. Events that differ in a contract.ContextValue, such as the tenant, get separate values
// too, and flush gets their context values. With modules.Tenant, only the tenant separates them, and flush gets the values of the first.
func NewTally[T any](newValue func() T, flush func(ctx context.Context, t T) error) *Tally[T] {
	return &Tally[T]{newValue, flush}
}

// Within returns the value in which the running write function accumulates its changes, and creates it on first use. ctx must be that
// function's context.
func (t *Tally[T]) Within(ctx context.Context) (T, error) {
	var none T
	r := write.RequestOf(ctx)
	if r == nil {
		return none, fmt.Errorf("use a tally: %w", write.ErrNoTransaction)
	}
	if err := r.Work.Check(ctx); err != nil {
		return none, err
	}
	contextValues := callctx.EncodedValuesOf(ctx)
	key := contextValues
	if name := r.Gate.Tenant; name != "" {
		var err error
		if key, err = name.Key(ctx, "a tally", ""); err != nil {
			return none, err
		}
		if name.Of(ctx).IsAll { // release 0.6's work for all tenants has the key of None, but its flush sees other rows
			key = contextValues
		}
	}
	if value, found := r.FindTally(t, key); found {
		return value.(T), nil
	}
	value := t.begin()
	r.AddTally(t, key, value, func(ctx context.Context) error {
		return t.write(callctx.WithEncodedValues(ctx, contextValues), value)
	})
	return value, nil
}
