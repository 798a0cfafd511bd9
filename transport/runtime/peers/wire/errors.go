package wire

import (
	"errors"
	"fmt"
	"io"
	"net"

	"holon/transport/status"
)

// NotSentError means that no handler has begun the call. It is safe to retry any method on another node.
type NotSentError struct {
	// Peer is the node's name if that is known, and otherwise its address.
	Peer string
	// Why says at which stage the call failed, such as WhyDial or WhyRefused.
	Why string
	Err error
}

// The values of NotSentError.Why.
const (
	// WhyDial means that no connection could be made.
	WhyDial = "dial"
	// WhyHandshake means that the handshake failed, for example because one node refused the other. Err has the reason.
	WhyHandshake = "handshake"
	// WhyIdentity means that the process at this address is not the expected one.
	WhyIdentity = "identity"
	// WhyDown means that the connection ended before the call was written.
	WhyDown = "down"
	// WhyGoing means that the peer accepts no new calls, because it is about to close the connection.
	WhyGoing = "going"
	// WhyFull means that this node already has Limits.Calls calls in flight on the connection.
	WhyFull = "full"
	// WhyRefused means that the peer refused the call without running it, for example because it had no capacity. A handler can also
	// refuse a call, with NotBegun.
	WhyRefused = "refused"
)

func (e *NotSentError) Error() string {
	return fmt.Sprintf("call to %s not sent (%s): %v", e.Peer, e.Why, e.Err)
}

func (e *NotSentError) Unwrap() error { return e.Err }

// As converts the error to a *status.Error with the code Unavailable. That code guarantees that the call has not run, so it can be
// retried.
func (e *NotSentError) As(target any) bool {
	return assignStatusError(target, status.New(status.Unavailable, "peer_unavailable", "the node that should answer could not take the call").
		With(status.DetailRetryAfter, "1").WithCause(e.Err))
}

// LostError means that the connection ended after a call was sent and before its response arrived. The call may have run.
type LostError struct {
	Peer string
	Err  error
}

func (e *LostError) Error() string {
	return fmt.Sprintf("connection to %s lost before the answer: %v", e.Peer, e.Err)
}

func (e *LostError) Unwrap() error { return e.Err }

// As converts the error to a *status.Error with the code Unavailable. Its reason, "reply_lost", distinguishes it from a NotSentError.
func (e *LostError) As(target any) bool {
	return assignStatusError(target, status.New(status.Unavailable, "reply_lost",
		"the connection was lost before the answer; the work may or may not have been done").WithCause(e.Err))
}

func assignStatusError(target any, e *status.Error) bool {
	t, ok := target.(**status.Error)
	if ok {
		*t = e
	}
	return ok
}

// errClosedLocally marks a normal end of a connection, which is neither counted nor logged.
var errClosedLocally = errors.New("this node closed the connection")

// refusalError is an error that ends or refuses a connection. Its reason is one of the constants below.
type refusalError struct {
	reason string
	err    error
}

func (r *refusalError) Error() string { return r.reason + ": " + r.err.Error() }
func (r *refusalError) Unwrap() error { return r.err }

func refusalf(reason, format string, args ...any) error {
	return &refusalError{reason: reason, err: fmt.Errorf(format, args...)}
}

// The values of the label "reason" of holon_wire_refused_total.
const (
	reasonBroken        = "broken"         // the network failed, or the peer died
	reasonCalls         = "calls"          // a call exceeded Limits.Calls
	reasonConnections   = "connections"    // a connection exceeded Limits.Connections
	reasonDraining      = "draining"       // a connection arrived while the server was draining
	reasonFlood         = "flood"          // the peer sends requests and does not read the responses
	reasonGarbage       = "garbage"        // the peer uses neither this protocol nor HTTP
	reasonHTTP          = "http"           // the peer uses HTTP, which is not served here
	reasonMalformed     = "malformed"      // a frame violates the format
	reasonMemory        = "memory"         // a call exceeded Limits.Held
	reasonOversized     = "oversized"      // a frame or message exceeded a size limit of the format
	reasonPeer          = "peer"           // ServerParams.Check refused the peer's hello
	reasonSilent        = "silent"         // the peer did not respond to a ping
	reasonSlowHandshake = "slow_handshake" // no hello arrived within Limits.Handshake
	reasonStalled       = "stalled"        // a write blocked for too long
	reasonUnproved      = "unproved"       // the dialer could not prove that it belongs to the cluster
	reasonVersion       = "version"        // the nodes have no protocol version in common
)

var allReasons = []string{
	reasonBroken, reasonCalls, reasonConnections, reasonDraining, reasonFlood,
	reasonGarbage, reasonHTTP, reasonMalformed, reasonMemory, reasonOversized,
	reasonPeer, reasonSilent, reasonSlowHandshake, reasonStalled, reasonUnproved, reasonVersion,
}

func malformedf(format string, args ...any) error { return refusalf(reasonMalformed, format, args...) }

// notBegunError marks a handler's error as a refusal before any work was done.
type notBegunError struct{ error }

// Unwrap returns the handler's error.
func (e *notBegunError) Unwrap() error { return e.error }

// NotBegun wraps the error of a Handler that has refused a call without doing any work. The caller receives a *NotSentError, so it may
// retry any method on another node.
func NotBegun(err error) error { return &notBegunError{err} }

// refusalReason returns the metric's label for the error that ended a connection, or "" for a normal end.
func refusalReason(err error) string {
	if r, ok := errors.AsType[*refusalError](err); ok {
		return r.reason
	}
	// net.ErrClosed and io.ErrClosedPipe mean that this node has closed the connection itself.
	for _, normalEnd := range []error{errClosedLocally, net.ErrClosed, io.ErrClosedPipe, io.EOF} {
		if errors.Is(err, normalEnd) {
			return ""
		}
	}
	return reasonBroken
}
