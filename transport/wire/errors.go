package wire

import (
	"errors"
	"fmt"
	"io"
	"net"

	"holon/transport/status"
)

// NotSentError says that nobody has begun the call, so that any method may be tried elsewhere.
type NotSentError struct {
	// Peer is the node as far as it is known, else the address.
	Peer string
	// Why is one of the Why constants.
	Why string
	Err error
}

// Why a call was not sent, or not begun.
const (
	// WhyDial means no connection could be made.
	WhyDial = "dial"
	// WhyHandshake means that the peer and this node do not go together; Err says why.
	WhyHandshake = "handshake"
	// WhyIdentity means that another process answers at this address.
	WhyIdentity = "identity"
	// WhyDown means the connection was down before the call was written.
	WhyDown = "down"
	// WhyGoing means the peer has said that it goes away.
	WhyGoing = "going"
	// WhyFull means this side has too many calls open there.
	WhyFull = "full"
	// WhyRefused means the peer had no room for it.
	WhyRefused = "refused"
)

func (e *NotSentError) Error() string {
	return fmt.Sprintf("call to %s not sent (%s): %v", e.Peer, e.Why, e.Err)
}

func (e *NotSentError) Unwrap() error { return e.Err }

// As lets status.From see an Unavailable, which promises that trying again is safe.
func (e *NotSentError) As(target any) bool {
	return asStatus(target, status.New(status.Unavailable, "peer_unavailable", "the node that should answer could not take the call").
		With(status.DetailRetryAfter, "1").WithCause(e.Err))
}

// LostError says that the connection ended between a call and its answer: the call may have run.
type LostError struct {
	Peer string
	Err  error
}

func (e *LostError) Error() string {
	return fmt.Sprintf("connection to %s lost before the answer: %v", e.Peer, e.Err)
}

func (e *LostError) Unwrap() error { return e.Err }

// As lets status.From see an Unavailable whose reason tells it from one that was never sent.
func (e *LostError) As(target any) bool {
	return asStatus(target, status.New(status.Unavailable, "reply_lost",
		"the connection was lost before the answer; the work may or may not have been done").WithCause(e.Err))
}

func asStatus(target any, e *status.Error) bool {
	t, ok := target.(**status.Error)
	if ok {
		*t = e
	}
	return ok
}

// errClosedLocally is why a connection ended that this side closed.
var errClosedLocally = errors.New("this node closed the connection")

// refusalError is why a connection or a call is not borne any longer, by a reason that is counted.
type refusalError struct {
	reason string
	err    error
}

func (r *refusalError) Error() string { return r.reason + ": " + r.err.Error() }
func (r *refusalError) Unwrap() error { return r.err }

func refusalf(reason, format string, args ...any) error {
	return &refusalError{reason: reason, err: fmt.Errorf(format, args...)}
}

// The reasons, which are the values of a metric's label.
const (
	reasonBroken        = "broken"         // the network failed, or the peer died
	reasonCalls         = "calls"          // a call beyond Limits.Calls
	reasonConnections   = "connections"    // a connection beyond Limits.Connections
	reasonDraining      = "draining"       // a connection that came while draining
	reasonFlood         = "flood"          // the peer asks without reading answers
	reasonGarbage       = "garbage"        // neither this format nor HTTP
	reasonHTTP          = "http"           // HTTP where nobody takes it
	reasonMalformed     = "malformed"      // a frame that breaks the format
	reasonMemory        = "memory"         // a call beyond Limits.Held
	reasonOversized     = "oversized"      // a frame or message beyond the format's limits
	reasonPeer          = "peer"           // the Check refused the peer's hello
	reasonSilent        = "silent"         // no answer to a ping
	reasonSlowHandshake = "slow_handshake" // no hello within Limits.Handshake
	reasonStalled       = "stalled"        // a write that did not end
	reasonUnproved      = "unproved"       // who dialled cannot prove to be one of the cluster
	reasonVersion       = "version"        // another protocol version
)

var allReasons = []string{
	reasonBroken, reasonCalls, reasonConnections, reasonDraining, reasonFlood,
	reasonGarbage, reasonHTTP, reasonMalformed, reasonMemory, reasonOversized,
	reasonPeer, reasonSilent, reasonSlowHandshake, reasonStalled, reasonUnproved, reasonVersion,
}

func malformedf(format string, args ...any) error { return refusalf(reasonMalformed, format, args...) }

// notBegunError is a handler's word that nothing was done.
type notBegunError struct{ error }

// Unwrap returns why.
func (e *notBegunError) Unwrap() error { return e.error }

// NotBegun returns the error by which a handler says that it has not begun the call, for the reason given. Its caller gets
// a *NotSentError, and may go elsewhere with any method.
func NotBegun(err error) error { return &notBegunError{err} }

func isNotBegun(err error) bool {
	_, ok := errors.AsType[*notBegunError](err)
	return ok
}

// refusalReason returns the reason that an end is counted under, "" for one that is nobody's fault.
func refusalReason(err error) string {
	if r, ok := errors.AsType[*refusalError](err); ok {
		return r.reason
	}
	// A connection that is found closed was closed by this side's own Close.
	for _, normalEnd := range []error{errClosedLocally, net.ErrClosed, io.ErrClosedPipe, io.EOF} {
		if errors.Is(err, normalEnd) {
			return ""
		}
	}
	return reasonBroken
}
