package jobs

import (
	"errors"
	"slices"

	"holon/transport/events/internal/model"
	"holon/transport/shape"
	"holon/transport/status"
)

// ErrNeedsUpgrade is wrapped by the error for an event that the subscriber's release cannot handle.
var ErrNeedsUpgrade = errors.New("the subscriber needs an upgrade")

// RefusalFor converts a handler's error into the response for the relay. The stack of a panic stays in this node's log.
func RefusalFor(err error) *model.RefusedError {
	reason := err.Error()
	if pause := model.JobPauseOf(err); pause > 0 {
		reason = model.SnoozePrefix + pause.String() + ": " + reason
	}
	return model.NewRefusedError(VerdictForError(err), model.FirstLine(reason, model.MaxReasonLength))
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
	case errors.Is(err, errJobQueued):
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

var ErrCanceled = model.NewRefusedError(model.VerdictPermanent, "an operator has canceled the job")
