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
	errGone = errors.New("the instance is gone")
	// errHere says that the module has come to serve on this node meanwhile.
	errHere = errors.New("the module is here now")
	// errShort says that the connection that was just made is of no use any more: a node may take calls and be going.
	errShort = errors.New("the connection was closed as soon as it was made")
	// errSlow says that the patience of a call ended while it waited for a connection, errLeft that its caller has left.
	errSlow = errors.New("no connection could be made in time")
	errLeft = errors.New("the caller left while a connection was made")
)

var errVersions = errors.New("all of them were asked")

func notAllowed(caller contract.Caller, method string) *status.Error {
	return status.New(status.PermissionDenied, "caller_not_allowed", "module %s may not call %s", caller, method)
}

func inTransaction(method string) *status.Error {
	return status.Wrap(errors.New(method + " was called inside a transaction: ask before it begins"))
}

func nobodyServes(module string) *status.Error {
	return status.New(status.Unavailable, "module_unavailable", "no node serves module %s now", module).
		With(status.DetailRetryAfter, "1")
}

func noSuchNode(node string) error {
	return status.New(status.NotFound, "no_such_node", "unknown node %q, or it does not accept calls yet", node)
}

// unreached is the error of a call that nobody has begun. last is why the instance that was tried last was not reached,
// nil when none was known; why is why no more were tried.
func unreached(module string, last, why error) error {
	if errors.Is(why, context.Canceled) || errors.Is(why, context.DeadlineExceeded) {
		return status.From(why)
	}
	if last == nil {
		return nobodyServes(module)
	}
	e := nobodyServes(module)
	if errors.Is(last, ErrUnknownMethod) {
		e = status.New(status.Unavailable, "module_incompatible", "no node serves module %s in the requested version", module).
			With(status.DetailRetryAfter, "1")
	}
	return e.WithCause(fmt.Errorf("%w: %w", why, last))
}

// outcomeUnknown is the error of a call that may have run. It is not Unavailable, which promises that nothing was done.
func outcomeUnknown(module string, lost error) error {
	return status.New(status.DeadlineExceeded, "outcome_unknown",
		"the node of module %s was lost before it answered: the request may have taken effect", module).WithCause(lost)
}
