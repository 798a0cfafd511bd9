package dispatch

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/peers/wire"
	"holon/transport/status"
)

// outgoingCall is an encoded call to another node, together with the options for routing it.
type outgoingCall struct {
	module  *remoteModule
	request wire.Request
	// decodeReply decodes the reply, which is valid only until it returns.
	decodeReply func(reply []byte) error
	// repeatable means that the call may be retried even if it may already have run.
	repeatable bool
	// local reports whether the module has started on this node while the call waits. It is nil for messages that must go to another
	// node, such as batches of events.
	local localServingState
	// fields returns the value of wire.Request.Fields. It is nil for a raw message.
	fields func() string
	// waitDeadline is when the call stops waiting for an instance or a connection.
	waitDeadline time.Time
	// waiting points to a gauge of the calls that wait for an instance. This call adds 1 while it waits. The pointer may be nil.
	waiting *atomic.Int64
	// background is true for background polling (BindBackground), which is left out of the instance's call statistics.
	background bool
	// With noWait, the call fails at once if no instance can be reached.
	noWait bool
	// Calls with the same affinityKey go to the same instance while that instance is healthy. An empty key allows any instance.
	affinityKey string
	// instance is the instance of the latest attempt.
	instance balance.Instance
}

// localServingState reports whether this node serves a method itself. It is an interface, which boundCall implements, because a pair of
// function values would be allocated for each call.
type localServingState interface {
	isServing() bool
	// servingChanged returns a channel that is closed when a module starts or stops taking calls on this node.
	servingChanged() <-chan struct{}
}

// call sends a call to an instance of its module, and waits for a limited time if none can be reached. A call that an instance has not
// begun goes to the next instance. A call whose response was lost is retried at most once, and only if it is repeatable and the retry
// budget allows it.
func (r *Remote) call(ctx context.Context, out *outgoingCall) error {
	out.waitDeadline = r.waitDeadline(ctx)
	var tried []*balance.Entry
	incompatible := 0 // how many of the tried instances lack the method or its fields, and are not draining
	var lastErr error
	var firstLost *wire.LostError // set after an attempt whose response was lost, so the call may have run
	waited := false
	giveUp := func(lastErr, stopReason error) error {
		if firstLost != nil {
			return outcomeUnknownError(out.module.name, firstLost)
		}
		return unreachableError(out.module.name, lastErr, stopReason)
	}
	for {
		changed := out.module.set.Changed()
		var localChanged <-chan struct{}
		if out.local != nil {
			if localChanged = out.local.servingChanged(); out.local.isServing() {
				return errServedLocally
			}
		}
		attempt := out.module.pick(out, tried)
		if attempt.Entry == nil {
			if out.noWait {
				return wire.NotBegun(unreachableError(out.module.name, lastErr, balance.ErrWaitTimeout))
			}
			if incompatible > 0 && incompatible == len(tried) {
				return giveUp(lastErr, errAllIncompatible) // waiting a few seconds would not change that
			}
			if !waited {
				waited = true
				r.metrics.waits.Inc()
			}
			if err := r.waitForInstance(ctx, out, changed, localChanged, len(tried) > 0); err != nil {
				return giveUp(lastErr, err)
			}
			tried, incompatible = tried[:0], 0
			continue
		}
		out.instance = attempt.Instance()
		began := time.Now()
		// The endpoint is peer.send (peer.go), which peerPool.acquire has returned for this instance. It sends the call over the
		// connection to the instance's node.
		_, err := attempt.Endpoint()(ctx, out)
		if err == nil && out.background {
			attempt.MarkHealthy()
			attempt.Done(balance.Unknown) // Unknown keeps the call out of the instance's load
			return nil
		}
		if err == nil {
			attempt.Done(balance.Worked)
			return nil
		}
		lostErr, isLost := errors.AsType[*wire.LostError](err)
		unsent, isUnsent := errors.AsType[*wire.NotSentError](err)
		switch {
		case isLost:
			attempt.Done(balance.Broken)
			if firstLost != nil || !out.repeatable || !r.retryBudget.Take() {
				return outcomeUnknownError(out.module.name, lostErr)
			}
			firstLost, out.waitDeadline = lostErr, r.waitDeadline(ctx) // a new deadline, because the first attempt may have used up the old one
			r.metrics.repeats.Inc()
		case errors.Is(err, ErrUnknownMethod), isUnsent && refusalForFields(err) != nil:
			if !out.instance.Draining { // a draining instance may soon be replaced by a compatible one
				incompatible++
			}
			attempt.Done(balance.Unknown)
		case isUnsent && ctx.Err() == nil:
			attempt.Done(classifyUnsentCall(unsent))
		case errors.Is(err, errInstanceGone), errors.Is(err, errConnectTimeout), errors.Is(err, errConnClosedEarly):
			attempt.Done(balance.Unknown)
		case isUnsent, errors.Is(err, errCanceledWhileConnecting):
			attempt.Done(balance.Unknown)
			return giveUp(err, ctx.Err())
		default:
			attempt.Done(classifyCallError(err, time.Since(began)))
			return err
		}
		tried, lastErr = append(tried, attempt.Entry), err
	}
}

// classifyUnsentCall classifies an unsent call for the balancer. An instance that is shutting down or has no capacity has not failed.
func classifyUnsentCall(e *wire.NotSentError) balance.Outcome {
	switch e.Why {
	case wire.WhyGoing, wire.WhyRefused, wire.WhyFull:
		return balance.Unknown
	default:
		return balance.Unreached
	}
}

// classifyCallError classifies a call's error for the balancer. A timeout counts as a failure of the instance only if the instance had at
// least balance.HangThreshold to respond. A cancellation says nothing about the instance.
func classifyCallError(err error, took time.Duration) balance.Outcome {
	switch code := status.CodeOf(err); {
	case code == status.DeadlineExceeded && took >= balance.HangThreshold:
		return balance.Failed
	case code == status.DeadlineExceeded:
		return balance.Late
	case code == status.Canceled:
		return balance.Unknown
	case code.HTTP() >= http.StatusInternalServerError && code != status.Unimplemented:
		return balance.Erred
	default:
		return balance.Worked
	}
}

// waitDeadline returns the time until which a call may wait for an instance. It leaves half of the caller's time for the call itself.
func (r *Remote) waitDeadline(ctx context.Context) time.Time {
	now := time.Now()
	deadline, ok := ctx.Deadline()
	if !ok {
		return now.Add(r.params.Patience)
	}
	return now.Add(min(r.params.Patience, deadline.Sub(now)/2))
}

// waitForInstance pauses a call until it should pick an instance again, and counts it as waiting meanwhile. If there are instances
// that could not be reached, it also returns after balance.RetryInterval.
func (r *Remote) waitForInstance(ctx context.Context, out *outgoingCall, changed, localChanged <-chan struct{}, hasInstances bool) error {
	r.metrics.waiting.Inc()
	defer r.metrics.waiting.Dec()
	if out.waiting != nil {
		out.waiting.Add(1)
		defer out.waiting.Add(-1)
	}
	var retryAfter time.Duration
	if hasInstances {
		retryAfter = balance.RetryInterval
	}
	return balance.Wait(ctx, out.waitDeadline, retryAfter, changed, localChanged)
}

// fieldsFor returns the caller's fields of the method, if a node whose module has the given digest needs them and the header has room.
func (out *outgoingCall) fieldsFor(digest string) string {
	if out.fields == nil || digest == "" || digest == out.module.digest() {
		return ""
	}
	fields := out.fields()
	if len(fields)+len(out.request.Values)+len(out.request.Baggage) > maxCallerFields {
		return ""
	}
	return fields
}

// sendOn sends the call over conn. It first checks that the other node offers the method and is permitted to run the module. It also
// attaches the signature that proves the user's identity.
func (out *outgoingCall) sendOn(ctx context.Context, conn *wire.Conn) error {
	offered, err := checkMethodOffered(conn.Peer(), out)
	if err != nil {
		return err
	}
	out.request.Fields = out.fieldsFor(offered.Digest)
	identity := conn.VerifiedPeer()
	if !identity.Runs(out.module.name) {
		return &wire.NotSentError{Peer: conn.Peer().String(), Why: wire.WhyIdentity,
			Err: fmt.Errorf("its certificate does not name the module %s", out.module.name)}
	}
	deadline, _ := ctx.Deadline()
	out.request.Signature = identity.Vouch(out.request.Principal, deadline)
	out.request.Repeatable = out.repeatable
	return conn.Call(ctx, &out.request, out.decodeReply)
}

// checkMethodOffered returns the entry of a node's handshake that lists the method, in a major version in which this node has it too.
// A node may list a module in several major versions. The error is errInstanceGone if it does not list the module at all.
func checkMethodOffered(h wire.Hello, out *outgoingCall) (wire.Module, error) {
	err := errInstanceGone
	for _, m := range h.Modules {
		if m.Name != out.module.name {
			continue
		}
		majors, isMethod := out.module.majors[out.request.Method]
		_, hasMethod := slices.BinarySearch(m.Methods, out.request.Method)
		fitsMajor := !isMethod || slices.Contains(majors, m.Major)
		if hasMethod && fitsMajor {
			return m, nil
		}
		err = ErrUnknownMethod
	}
	return wire.Module{}, err
}

// callOnNode makes one attempt on the instance of the named node. The result does not affect the balancing of other calls.
func (r *Remote) callOnNode(ctx context.Context, out *outgoingCall, node string) error {
	e := out.module.set.PickAt(node)
	if e == nil {
		return noSuchNodeError(node)
	}
	defer e.Done(balance.Unknown)
	out.instance = e.Instance()
	_, err := e.Endpoint()(ctx, out)
	unsent, isUnsent := errors.AsType[*wire.NotSentError](err)
	lost, isLost := errors.AsType[*wire.LostError](err)
	switch {
	case errors.Is(err, errInstanceGone):
		return noSuchNodeError(node)
	case errors.Is(err, ErrUnknownMethod):
		return status.New(status.Unimplemented, "no_such_method", "node %s runs another release, which does not have %s", node, out.request.Method)
	case isLost:
		return status.New(status.DeadlineExceeded, "outcome_unknown",
			"node %s was lost before it answered: the request may have taken effect", node).WithCause(lost)
	case isUnsent && ctx.Err() == nil:
		err = unsent.Err
		fallthrough
	case errors.Is(err, errConnectTimeout), errors.Is(err, errConnClosedEarly):
		return status.New(status.Unavailable, "node_unreachable", "node %s does not accept calls on %s: %v", node, out.instance.Addr, err).
			With(status.DetailRetryAfter, "1")
	case isUnsent, errors.Is(err, errCanceledWhileConnecting):
		return status.From(ctx.Err())
	default:
		return err
	}
}
