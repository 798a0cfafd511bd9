package rpc

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"holon/transport/balance"
	"holon/transport/status"
	"holon/transport/wire"
)

// outgoingCall is a call on its way to another node.
type outgoingCall struct {
	module  *remoteModule
	request wire.Request
	// decodeReply reads the reply, which is only valid until it returns.
	decodeReply func(reply []byte) error
	// repeatable says that the call may be made again when it is not known whether it ran.
	repeatable bool
	// local tells whether the module has come to serve on this node; nil for what is never done here.
	local localMethod
	// waitDeadline is when the patience of the call ends.
	waitDeadline time.Time
	// waiting counts the calls that wait for an instance, nil where nobody asks.
	waiting *atomic.Int64
	// background calls do not count as load of an instance.
	background bool
	// noWait calls do not wait for an instance.
	noWait bool
	// affinityKey sends calls that have the same one to the same instance, as long as that works; "" for any instance.
	affinityKey string
	// instance is where it was tried last, for whoever asks afterwards.
	instance balance.Instance
}

// localMethod is the side of a method that this node may serve itself. An interface and no functions: a call of its own is one, and
// has nothing to allocate for it.
type localMethod interface {
	isServing() bool
	// servingChanged is closed when serves may answer otherwise.
	servingChanged() <-chan struct{}
}

// call makes the call on an instance that can be reached, and waits a while for one. Where nobody has begun the call it goes to
// another; where somebody may have, it is made once more at the most, and only when that does no harm.
func (r *Remote) call(ctx context.Context, out *outgoingCall) error {
	out.waitDeadline = r.waitDeadline(ctx)
	var tried []*balance.Entry
	incompatible := 0 // of those tried, how many speak another version and stay
	var lastErr error
	var firstLost *wire.LostError // the answer of the first attempt, which may have run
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
		e := out.module.pick(out, tried)
		if e.Entry == nil {
			if out.noWait {
				return wire.NotBegun(unreachableError(out.module.name, lastErr, balance.ErrWaitTimeout))
			}
			if incompatible > 0 && incompatible == len(tried) {
				return giveUp(lastErr, errAllIncompatible) // that does not change within a call's patience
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
		out.instance = e.Instance()
		began := time.Now()
		_, err := e.Endpoint()(ctx, out)
		if err == nil && out.background {
			e.MarkHealthy()
			e.Done(balance.Unknown) // which is not counted
			return nil
		}
		if err == nil {
			e.Done(balance.Worked)
			return nil
		}
		lostErr, isLost := errors.AsType[*wire.LostError](err)
		unsent, isUnsent := errors.AsType[*wire.NotSentError](err)
		switch {
		case isLost:
			e.Done(balance.Broken)
			if firstLost != nil || !out.repeatable || !r.retryBudget.Take() {
				return outcomeUnknownError(out.module.name, lostErr)
			}
			firstLost, out.waitDeadline = lostErr, r.waitDeadline(ctx) // the first attempt may have used it up
			r.metrics.repeats.Inc()
		case isUnsent && ctx.Err() == nil:
			e.Done(notSentOutcome(unsent))
		case errors.Is(err, ErrUnknownMethod):
			if !out.instance.Draining { // else another may be about to take its place
				incompatible++
			}
			e.Done(balance.Unknown)
		case errors.Is(err, errInstanceGone), errors.Is(err, errConnectTimeout), errors.Is(err, errConnClosedEarly):
			e.Done(balance.Unknown)
		case isUnsent, errors.Is(err, errCanceledWhileConnecting):
			e.Done(balance.Unknown)
			return giveUp(err, ctx.Err())
		default:
			e.Done(errorOutcome(err, time.Since(began)))
			return err
		}
		tried, lastErr = append(tried, e.Entry), err
	}
}

// notSentOutcome is what a call that nobody has begun tells of its instance. One that is going away has not failed.
func notSentOutcome(e *wire.NotSentError) balance.Outcome {
	switch e.Why {
	case wire.WhyGoing, wire.WhyRefused, wire.WhyFull:
		return balance.Unknown
	default:
		return balance.Unreached
	}
}

// errorOutcome is what an answer tells of its instance after that time: one that never came tells of a node that hangs, unless
// its caller had no time or went away.
func errorOutcome(err error, took time.Duration) balance.Outcome {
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

// waitDeadline is until when a call waits for an instance.
func (r *Remote) waitDeadline(ctx context.Context) time.Time {
	now := time.Now()
	deadline, ok := ctx.Deadline()
	if !ok {
		return now.Add(r.params.Patience)
	}
	return now.Add(min(r.params.Patience, deadline.Sub(now)/2))
}

// waitForInstance has a call wait, and has it counted meanwhile.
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

func (out *outgoingCall) sendOn(ctx context.Context, conn *wire.Conn) error {
	if err := checkMethodOffered(conn.Peer(), out); err != nil {
		return err
	}
	identity := conn.Proved()
	if !identity.Runs(out.module.name) {
		return &wire.NotSentError{Peer: conn.Peer().String(), Why: wire.WhyIdentity,
			Err: fmt.Errorf("its certificate does not name the module %s", out.module.name)}
	}
	deadline, _ := ctx.Deadline()
	out.request.Word = identity.Vouch(out.request.Principal, deadline)
	out.request.Repeatable = out.repeatable
	return conn.Call(ctx, &out.request, out.decodeReply)
}

// checkMethodOffered tells whether a node has the method in the major version that this one speaks. A node may have a module in several majors.
func checkMethodOffered(h wire.Hello, out *outgoingCall) error {
	err := errInstanceGone
	for _, m := range h.Modules {
		if m.Name != out.module.name {
			continue
		}
		major, isMethod := out.module.majors[out.request.Method]
		if _, has := slices.BinarySearch(m.Methods, out.request.Method); has && (!isMethod || m.Major == major) {
			return nil
		}
		err = ErrUnknownMethod
	}
	return err
}

// callAt makes the call on the instance of one node, once. What comes of it says nothing about where other calls should go.
func (r *Remote) callAt(ctx context.Context, out *outgoingCall, node string) error {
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
