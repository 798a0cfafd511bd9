package jobs

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/encoding/shape"
	"holon/transport/status"
)

// ErrRunning means that the event's job is still running, here or on another node.
var ErrRunning = errors.New("the subscriber is still working on the event")

// errQueued means that the event's job has not started yet, because the subscriber is at its concurrency limit. It wraps
// ErrRunning.
var errQueued = fmt.Errorf("%w: the job waits for a free slot", ErrRunning)

// ErrStopping is returned for work that was refused or canceled because the consumer is stopping. It does not count as a failed
// delivery attempt.
var ErrStopping = status.New(status.Unavailable, "", "the subscriber's node is stopping")

// ErrNeedsUpgrade is wrapped by the error for an event that the subscriber's release cannot handle.
var ErrNeedsUpgrade = errors.New("the subscriber needs an upgrade")

// CountOwnCancellation makes a handler's error count as a failed attempt if the handler has canceled a context of its own, and not ctx.
func CountOwnCancellation(ctx context.Context, err error) error {
	if err != nil && ctx.Err() == nil && status.CodeOf(err) == status.Canceled {
		return errors.Join(err, model.NewRefusedError(model.VerdictRejected, "the event's own context has not ended, so this counts as a failed attempt"))
	}
	return err
}

// FailureFor converts a handler's error into the response for the relay.
func FailureFor(err error) model.Failure {
	return model.NewFailure(VerdictForError(err), model.ReasonFor(err), model.JobPauseOf(err))
}

// VerdictForError decides from a handler's error whether the relay should retry, postpone or give up the delivery.
func VerdictForError(err error) model.Verdict {
	_, losesField := errors.AsType[*shape.MismatchError](err)
	_, hasVerdict := errors.AsType[*model.RefusedError](err)
	switch {
	case hasVerdict:
		return model.VerdictOf(err)
	case errors.Is(err, model.ErrPermanent):
		return model.VerdictPermanent
	case errors.Is(err, errQueued):
		return model.VerdictJobQueued
	case errors.Is(err, ErrRunning):
		return model.VerdictJobRunning
	case errors.Is(err, ErrNeedsUpgrade), losesField:
		return model.VerdictNeedsUpgrade
	case slices.Contains([]status.Code{status.Unavailable, status.StorageFull, status.Canceled}, status.From(err).Code):
		return model.VerdictPostponed
	default:
		return model.VerdictRejected
	}
}
