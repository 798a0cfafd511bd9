package move

import (
	"errors"
	"syscall"

	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/store"
	"holon/transport/status"
)

// moveRefusedError returns the error for a move that cannot be made. hint is the operator's next step.
func moveRefusedError(hint, format string, args ...any) error {
	return status.New(status.Conflict, "move_refused", format, args...).With(status.DetailHint, hint)
}

// toStatusError converts a local error to a *status.Error, so that its text and advice reach a remote caller.
func toStatusError(node string, err error) error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*exit.Error](err); ok {
		return moveRefusedError(e.Next, "%s", e.Text)
	}
	if e, ok := errors.AsType[*status.Error](err); ok && e.Code != status.Internal {
		return e
	}
	if errors.Is(err, errDiskTooFull) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return status.New(status.StorageFull, "", "on node %s, %v", node, err).With(status.DetailHint, "free some space there, and move again")
	}
	if errors.Is(err, store.ErrCorrupt) {
		return moveRefusedError("restore a backup: holon restore", "on node %s: %v", node, err)
	}
	return moveRefusedError("check the log of node "+node, "on node %s: %v", node, err)
}

// isUnreachable reports whether a call failed without a reply from the other node. That node may or may not have received the call.
func isUnreachable(err error) bool {
	e := status.From(err)
	return e.Code == status.DeadlineExceeded || e.Code == status.Unavailable || e.Code == status.Canceled || e.Code == status.Exhausted ||
		e.Reason == "no_such_node"
}

// errorText returns an error's message for an operator, without the status code.
func errorText(err error) string {
	if e, ok := errors.AsType[*status.Error](err); ok && e.Code != status.Internal && e.Error() == err.Error() {
		return e.Message
	}
	return err.Error()
}

// callFailureText describes why a call to a node failed, for example "it does not answer". The text does not name the node, so the
// surrounding message must.
func callFailureText(err error) string {
	switch e := status.From(err); {
	case e.Reason == "no_such_node":
		return "it is not in the cluster"
	case e.Code == status.DeadlineExceeded:
		return "it does not answer"
	default:
		return errorText(err)
	}
}

// errorHint returns the next step that an error suggests, or "" if it has none.
func errorHint(err error) string { return status.From(err).Details[status.DetailHint] }
