package outlets

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"holon/configs"
	"holon/transport/events"
)

// results turns the error of a Send of n events into the result of each, or into an error that blames the broker.
func results(ctx context.Context, err error, n int) ([]error, error) {
	if err == nil {
		return nil, nil
	}
	partial, known := errors.AsType[*events.PartialError](err)
	_, judged := errors.AsType[*events.RefusedError](err)
	switch {
	case known && len(partial.Errs) != n:
		return nil, fmt.Errorf("the broker's client returned %d results for %d events", len(partial.Errs), n)
	case known:
		errs := make([]error, n)
		for i, err := range partial.Errs {
			errs[i] = reason(ctx, err)
		}
		return errs, nil
	case judged:
		return slices.Repeat([]error{reason(ctx, err)}, n), nil
	default:
		return nil, reason(ctx, err)
	}
}

// reason is a sender's error as the relay may store and log it. After ctx has ended, no error blames an event.
func reason(ctx context.Context, err error) error {
	if err == nil || ctx.Err() == nil {
		return hide(err)
	}
	return errors.New("the broker has not confirmed in time: " + configs.HideSecrets(err.Error()))
}

// hidden is an error whose text has no secrets.
type hidden struct{ error }

func (h hidden) Error() string { return configs.HideSecrets(h.error.Error()) }
func (h hidden) Unwrap() error { return h.error }

func hide(err error) error {
	if err == nil {
		return nil
	}
	return hidden{err}
}
