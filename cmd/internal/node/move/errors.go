package move

import (
	"errors"
	"syscall"

	"holon/cmd/internal/terminal/exit"
	"holon/modules/storage"
	"holon/transport/status"
)

// refuse is the error of a move that cannot be made. next is what to do instead.
func refuse(next, format string, args ...any) error {
	return status.New(status.Conflict, "move_refused", format, args...).With(status.DetailHint, next)
}

// explain makes an error of this node one that keeps its text and its hint on the way to another node or to the command.
func explain(node string, err error) error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*exit.Error](err); ok {
		return refuse(e.Next, "%s", e.Text)
	}
	if e, ok := errors.AsType[*status.Error](err); ok && e.Code != status.Internal {
		return e
	}
	if errors.Is(err, errNoRoom) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return status.New(status.StorageFull, "", "on node %s, %v", node, err).With(status.DetailHint, "free some space there, and move again")
	}
	if errors.Is(err, storage.ErrCorrupt) {
		return refuse("restore a backup: holon restore", "on node %s: %v", node, err)
	}
	return refuse("look at the log of node "+node, "on node %s: %v", node, err)
}

// unreachable reports whether a call has failed for want of an answer, so that the other node may have got it or not.
func unreachable(err error) bool {
	e := status.From(err)
	return e.Code == status.DeadlineExceeded || e.Code == status.Unavailable || e.Code == status.Canceled || e.Code == status.Exhausted ||
		e.Reason == "no_such_node"
}

// inWords is the text of an error for a person, without the code of a status.
func inWords(err error) string {
	if e, ok := errors.AsType[*status.Error](err); ok && e.Code != status.Internal && e.Error() == err.Error() {
		return e.Message
	}
	return err.Error()
}

// silence says why a call to a node has failed, in a sentence that has named the node before.
func silence(err error) string {
	switch e := status.From(err); {
	case e.Reason == "no_such_node":
		return "it is not in the cluster"
	case e.Code == status.DeadlineExceeded:
		return "it does not answer"
	default:
		return inWords(err)
	}
}

// hintOf returns what an error says to do next, "" for nothing.
func hintOf(err error) string { return status.From(err).Details[status.DetailHint] }
