package kafka

import (
	"context"
	"fmt"
	"time"

	"holon/modules/broker"
)

// positionStore wraps the Env's broker.Positions, and stores nothing if the Env has none.
type positionStore struct{ positions broker.Positions }

// positionError is a failure of the module's database. Its cause can be a network error, for which the broker must not be blamed.
type positionError struct{ error }

func (e positionError) Unwrap() error { return e.error }

func (s positionStore) save(ctx context.Context, offsets map[string]int64, beginning bool) error {
	if s.positions == nil || len(offsets) == 0 {
		return nil
	}
	if err := s.positions.Save(ctx, offsets, beginning); err != nil {
		return positionError{fmt.Errorf("save the inlet's position: %w", err)}
	}
	return nil
}

func (s positionStore) floor(ctx context.Context, name string) (int64, time.Time, error) {
	if s.positions == nil {
		return 0, time.Time{}, nil
	}
	offset, savedAt, err := s.positions.Floor(ctx, name)
	if err != nil {
		return 0, time.Time{}, positionError{fmt.Errorf("read the inlet's position: %w", err)}
	}
	return offset, savedAt, nil
}

// keepFirstValue saves a value unless the name already has one, and returns the name's value. Positions keeps the first beginning that is
// saved under a name, so it can hold any number in place of an offset.
func (s positionStore) keepFirstValue(ctx context.Context, name string, value int64) (int64, error) {
	if err := s.save(ctx, map[string]int64{name: value}, true); err != nil {
		return 0, err
	}
	first, savedAt, err := s.floor(ctx, name)
	if savedAt.IsZero() {
		return value, err
	}
	return first, nil
}
