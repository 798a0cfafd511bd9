package move

import (
	"errors"
	"syscall"

	"holon/cmd/internal/terminal/exit"
	"holon/modules/storage"
	"holon/transport/status"
)

// refusalError is the error of a move that cannot be made. next is what to do instead.
func refusalError(hint, format string, args ...any) error {
	return status.New(status.Conflict, "move_refused", format, args...).With(status.DetailHint, hint)
}

// toStatusError makes an error of this node one that keeps its text and its hint on the way to another node or to the command.
func toStatusError(node string, err error) error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*exit.Error](err); ok {
		return refusalError(e.Next, "%s", e.Text)
	}
	if e, ok := errors.AsType[*status.Error](err); ok && e.Code != status.Internal {
		return e
	}
	if errors.Is(err, errDiskTooFull) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return status.New(status.StorageFull, "", "on node %s, %v", node, err).With(status.DetailHint, "free some space there, and move again")
	}
	if errors.Is(err, storage.ErrCorrupt) {
		return refusalError("restore a backup: holon restore", "on node %s: %v", node, err)
	}
	return refusalError("check the log of node "+node, "on node %s: %v", node, err)
}

// isUnreachable reports whether a call has failed for want of an answer, so that the other node may have got it or not.
func isUnreachable(err error) bool {
	e := status.From(err)
	return e.Code == status.DeadlineExceeded || e.Code == status.Unavailable || e.Code == status.Canceled || e.Code == status.Exhausted ||
		e.Reason == "no_such_node"
}

// errorText is the text of an error for a person, without the code of a status.
func errorText(err error) string {
	if e, ok := errors.AsType[*status.Error](err); ok && e.Code != status.Internal && e.Error() == err.Error() {
		return e.Message
	}
	return err.Error()
}

// callFailureText says why a call to a node has failed, in a sentence that has named the node before.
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

// errorHint returns what an error says to do next, "" for nothing.
func errorHint(err error) string { return status.From(err).Details[status.DetailHint] }
