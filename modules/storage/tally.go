package storage

import (
	"context"
	"fmt"
)

// Tally gathers changes during a write function, and writes them once at its end. A hundred events about one row then update it once.
type Tally[T any] struct {
	begin func() T
	write func(ctx context.Context, t T) error
}

// NewTally returns a Tally. begin creates the value for each write function that calls Within. If the function succeeds, write is
// called at its end, in its transaction. An error of write rolls the function back. After a savepoint of [SQL], Within begins a new
// value.
func NewTally[T any](begin func() T, write func(ctx context.Context, t T) error) *Tally[T] {
	return &Tally[T]{begin, write}
}

// tallyEntry is the value of one Tally in one write function.
type tallyEntry struct {
	tally, value any
	write        func(context.Context) error
}

// Within returns the tally's value for the write function that ctx belongs to.
func (t *Tally[T]) Within(ctx context.Context) (T, error) {
	var none T
	r := currentRequest(ctx)
	if r == nil {
		return none, fmt.Errorf("use a tally: %w", errNoTransaction)
	}
	for i := r.sealedTallies; i < len(r.tallies); i++ {
		if r.tallies[i].tally == t {
			return r.tallies[i].value.(T), nil
		}
	}
	value := t.begin()
	r.tallies = append(r.tallies, tallyEntry{tally: t, value: value, write: func(ctx context.Context) error { return t.write(ctx, value) }})
	return value, nil
}
