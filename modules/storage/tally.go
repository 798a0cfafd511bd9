package storage

import (
	"context"
	"fmt"
)

// Tally is what the parts of a write function add up, to be written once at its end: a hundred events about one row change it
// once and not a hundred times.
type Tally[T any] struct {
	begin func() T
	write func(ctx context.Context, t T) error
}

// NewTally returns one that begin begins for each write function that asks for it. write is called at the end of the function,
// in its transaction, when all of it went well; an error of write undoes the function. A savepoint of [SQL] begins a new one.
func NewTally[T any](begin func() T, write func(ctx context.Context, t T) error) *Tally[T] {
	return &Tally[T]{begin, write}
}

// tallied is a tally of one write function.
type tallied struct {
	of, value any
	write     func(context.Context) error
}

// Within returns the tally of the write function that ctx belongs to.
func (t *Tally[T]) Within(ctx context.Context) (T, error) {
	var none T
	r := joined(ctx)
	if r == nil {
		return none, fmt.Errorf("add up for the end of a write: %w", errOutside)
	}
	for i := r.sealed; i < len(r.tallies); i++ {
		if r.tallies[i].of == t {
			return r.tallies[i].value.(T), nil
		}
	}
	value := t.begin()
	r.tallies = append(r.tallies, tallied{of: t, value: value, write: func(ctx context.Context) error { return t.write(ctx, value) }})
	return value, nil
}

// writeTallies ends a write function that went well.
func (r *request) writeTallies() error {
	for i := 0; i < len(r.tallies); i++ { // one may begin another
		if err := r.tallies[i].write(r.ctx); err != nil {
			return err
		}
	}
	return nil
}
