package dispatch

import (
	"context"
	"errors"
	"fmt"

	"holon/transport/contract"
	"holon/transport/status"
)

// ErrUnknownMethod is wrapped by the error of a call that was not sent, because no instance offers the method in the major version
// that this node uses. The instances probably run another release.
var ErrUnknownMethod = errors.New("the instance does not have this method in this major version")

var (
	errInstanceGone = errors.New("the instance is gone")
	// errServedLocally means that the module has started on this node while the call was waiting for an instance.
	errServedLocally = errors.New("the module now runs on this node")
	// errConnClosedEarly means that a new connection was unusable at once, for example because the node is shutting down.
	errConnClosedEarly = errors.New("the connection was closed as soon as it was made")
	// errConnectTimeout means that a call gave up waiting while the connection to a node was still being dialed.
	errConnectTimeout          = errors.New("no connection could be made in time")
	errCanceledWhileConnecting = errors.New("the call was canceled while connecting")
)

// errAllIncompatible means that no instance offers the method in the major version that this node uses. It ends the search for an
// instance.
var errAllIncompatible = errors.New("every instance was tried")

const callerNotAllowedHint = "add the caller to the method's //holon:callers= and run go generate ./..., or use Allow in the list of modules; " +
	"a job, step or schedule has no user, so use Grant there if the method needs one"

func callerNotAllowedError(caller contract.Caller, method string) *status.Error {
	return status.New(status.PermissionDenied, "caller_not_allowed", "module %s may not call %s", caller, method)
}

const unprovedPrincipalHint = "pass on the context of the user's request; for work without a request, Grant the method to the calling module, " +
	"and put the user's ID into the call; for your own sign-in, set gatewayfx.Options.Identify"

func unprovedPrincipalError(caller, method string, p contract.Principal, why error) *status.Error {
	return status.New(status.PermissionDenied, "principal_unproved", "%s may not call %s for user %s: %v", caller, method, p.Subject, why).
		With(status.DetailHint, unprovedPrincipalHint)
}

// inTransactionError returns the error of a call inside a transaction. handlesEvent is true if an event has caused the work.
func inTransactionError(method string, handlesEvent bool) *status.Error {
	text := method + " was called inside a transaction: make the call before the transaction begins"
	if handlesEvent {
		text += "; a function of modules.On always runs in one, so use modules.Job instead"
	}
	return status.Wrap(errors.New(text))
}

func moduleUnavailableError(module string) *status.Error {
	return status.New(status.Unavailable, "module_unavailable", "no node serves module %s now", module).
		With(status.DetailRetryAfter, "1")
}

func noSuchNodeError(node string) error {
	return status.New(status.NotFound, "no_such_node", "unknown node %q, or it does not accept calls yet", node)
}

// unreachableError returns the error of a call that no instance has begun. lastErr is the error of the last attempt, or nil if there
// was no instance to try. stopReason is why no further attempt was made.
func unreachableError(module string, lastErr, stopReason error) error {
	if errors.Is(stopReason, context.Canceled) || errors.Is(stopReason, context.DeadlineExceeded) {
		return status.From(stopReason)
	}
	if lastErr == nil {
		return moduleUnavailableError(module)
	}
	if refusal := refusalForFields(lastErr); refusal != nil {
		return refusal
	}
	e := moduleUnavailableError(module)
	if errors.Is(lastErr, ErrUnknownMethod) {
		e = status.New(status.Unavailable, reasonIncompatible, "no node serves module %s in the requested version", module).
			With(status.DetailRetryAfter, "1")
	}
	return e.WithCause(fmt.Errorf("%w: %w", stopReason, lastErr))
}

// outcomeUnknownError returns the error for a call whose response was lost, and which may therefore have run. It avoids the code
// Unavailable, which guarantees that nothing was done.
func outcomeUnknownError(module string, lost error) error {
	return status.New(status.DeadlineExceeded, "outcome_unknown",
		"the node of module %s was lost before it answered: the request may have taken effect", module).WithCause(lost)
}
