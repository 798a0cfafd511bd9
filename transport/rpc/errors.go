package rpc

import (
	"context"
	"errors"
	"fmt"

	"holon/transport/contract"
	"holon/transport/status"
)

// ErrUnknownMethod is in the chain of the error of a call that every instance was spared, because none offers the method in
// this major version: they may be of another release.
var ErrUnknownMethod = errors.New("the instance does not have this method in this major version")

var (
	errInstanceGone = errors.New("the instance is gone")
	// errServedLocally says that the module has come to serve on this node meanwhile.
	errServedLocally = errors.New("the module now runs on this node")
	// errConnClosedEarly says that the connection that was just made is of no use any more: a node may take calls and be going.
	errConnClosedEarly = errors.New("the connection was closed as soon as it was made")
	// errConnectTimeout says that the patience of a call ended while it waited for a connection, errCanceledWhileConnecting that its caller has left.
	errConnectTimeout          = errors.New("no connection could be made in time")
	errCanceledWhileConnecting = errors.New("the call was canceled while connecting")
)

var errAllIncompatible = errors.New("every instance was tried")

func callerNotAllowedError(caller contract.Caller, method string) *status.Error {
	return status.New(status.PermissionDenied, "caller_not_allowed", "module %s may not call %s", caller, method)
}

func inTransactionError(method string) *status.Error {
	return status.Wrap(errors.New(method + " was called inside a transaction: make the call before the transaction begins"))
}

func moduleUnavailableError(module string) *status.Error {
	return status.New(status.Unavailable, "module_unavailable", "no node serves module %s now", module).
		With(status.DetailRetryAfter, "1")
}

func noSuchNodeError(node string) error {
	return status.New(status.NotFound, "no_such_node", "unknown node %q, or it does not accept calls yet", node)
}

// unreachableError is the error of a call that nobody has begun. last is why the instance that was tried last was not reached,
// nil when none was known; why is why no more were tried.
func unreachableError(module string, lastErr, stopReason error) error {
	if errors.Is(stopReason, context.Canceled) || errors.Is(stopReason, context.DeadlineExceeded) {
		return status.From(stopReason)
	}
	if lastErr == nil {
		return moduleUnavailableError(module)
	}
	e := moduleUnavailableError(module)
	if errors.Is(lastErr, ErrUnknownMethod) {
		e = status.New(status.Unavailable, "module_incompatible", "no node serves module %s in the requested version", module).
			With(status.DetailRetryAfter, "1")
	}
	return e.WithCause(fmt.Errorf("%w: %w", stopReason, lastErr))
}

// outcomeUnknownError is the error of a call that may have run. It is not Unavailable, which promises that nothing was done.
func outcomeUnknownError(module string, lost error) error {
	return status.New(status.DeadlineExceeded, "outcome_unknown",
		"the node of module %s was lost before it answered: the request may have taken effect", module).WithCause(lost)
}
