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

// outgoing is a call on its way to another node.
type outgoing struct {
	module  *elsewhere
	request wire.Request
	// take reads the reply, which is only valid until it returns.
	take func(reply []byte) error
	// repeatable says that the call may be made again when it is not known whether it ran.
	repeatable bool
	// home tells whether the module has come to serve on this node; nil for what is never done here.
	home home
	// until is when the patience of the call ends.
	until time.Time
	// waiting counts the calls that wait for an instance, nil where nobody asks.
	waiting *atomic.Int64
	// background calls do not count as load of an instance.
	background bool
	// impatient calls do not wait for an instance.
	impatient bool
	// affinity sends calls that have the same one to the same instance, as long as that works; "" for any instance.
	affinity string
	// instance is where it was tried last, for whoever asks afterwards.
	instance balance.Instance
}

// home is the side of a method that this node may serve itself. An interface and no functions: a call of its own is one, and
// has nothing to allocate for it.
type home interface {
	serves() bool
	// turned is closed when serves may answer otherwise.
	turned() <-chan struct{}
}

// do makes the call on an instance that can be reached, and waits a while for one. Where nobody has begun the call it goes to
// another; where somebody may have, it is made once more at the most, and only when that does no harm.
func (r *Remote) do(ctx context.Context, q *outgoing) error {
	q.until = r.patienceOf(ctx)
	var tried []*balance.Entry
	others := 0 // of those tried, how many speak another version and stay
	var last error
	var lost *wire.LostError // the answer of the first attempt, which may have run
	waited := false
	nowhere := func(last, why error) error {
		if lost != nil {
			return outcomeUnknown(q.module.name, lost)
		}
		return unreached(q.module.name, last, why)
	}
	for {
		changed := q.module.set.Changed()
		var turned <-chan struct{}
		if q.home != nil {
			if turned = q.home.turned(); q.home.serves() {
				return errHere
			}
		}
		e := q.module.pick(q, tried)
		if e.Entry == nil {
			if q.impatient {
				return wire.NotBegun(unreached(q.module.name, last, balance.ErrWaitTimeout))
			}
			if others > 0 && others == len(tried) {
				return nowhere(last, errVersions) // that does not change within a call's patience
			}
			if !waited {
				waited = true
				r.metrics.waits.Inc()
			}
			if err := r.wait(ctx, q, changed, turned, len(tried) > 0); err != nil {
				return nowhere(last, err)
			}
			tried, others = tried[:0], 0
			continue
		}
		q.instance = e.Instance()
		began := time.Now()
		_, err := e.Endpoint()(ctx, q)
		if err == nil && q.background {
			e.MarkHealthy()
			e.Done(balance.Unknown) // which is not counted
			return nil
		}
		if err == nil {
			e.Done(balance.Worked)
			return nil
		}
		gone, isLost := errors.AsType[*wire.LostError](err)
		unsent, isUnsent := errors.AsType[*wire.NotSentError](err)
		switch {
		case isLost:
			e.Done(balance.Broken)
			if lost != nil || !q.repeatable || !r.budget.Take() {
				return outcomeUnknown(q.module.name, gone)
			}
			lost, q.until = gone, r.patienceOf(ctx) // the first attempt may have used it up
			r.metrics.repeats.Inc()
		case isUnsent && ctx.Err() == nil:
			e.Done(unbegun(unsent))
		case errors.Is(err, ErrUnknownMethod):
			if !q.instance.Draining { // else another may be about to take its place
				others++
			}
			e.Done(balance.Unknown)
		case errors.Is(err, errGone), errors.Is(err, errSlow), errors.Is(err, errShort):
			e.Done(balance.Unknown)
		case isUnsent, errors.Is(err, errLeft):
			e.Done(balance.Unknown)
			return nowhere(err, ctx.Err())
		default:
			e.Done(outcomeOf(err, time.Since(began)))
			return err
		}
		tried, last = append(tried, e.Entry), err
	}
}

// unbegun is what a call that nobody has begun tells of its instance. One that is going away has not failed.
func unbegun(e *wire.NotSentError) balance.Outcome {
	switch e.Why {
	case wire.WhyGoing, wire.WhyRefused, wire.WhyFull:
		return balance.Unknown
	default:
		return balance.Unreached
	}
}

// outcomeOf is what an answer tells of its instance after that time: one that never came tells of a node that hangs, unless
// its caller had no time or went away.
func outcomeOf(answer error, took time.Duration) balance.Outcome {
	switch code := status.CodeOf(answer); {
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

// patienceOf is until when a call waits for an instance.
func (r *Remote) patienceOf(ctx context.Context) time.Time {
	now := time.Now()
	deadline, ok := ctx.Deadline()
	if !ok {
		return now.Add(r.params.Patience)
	}
	return now.Add(min(r.params.Patience, deadline.Sub(now)/2))
}

// wait has a call wait, and has it counted meanwhile.
func (r *Remote) wait(ctx context.Context, q *outgoing, changed, turned <-chan struct{}, known bool) error {
	r.metrics.waiting.Inc()
	defer r.metrics.waiting.Dec()
	if q.waiting != nil {
		q.waiting.Add(1)
		defer q.waiting.Add(-1)
	}
	var retryAfter time.Duration
	if known {
		retryAfter = balance.RetryInterval
	}
	return balance.Wait(ctx, q.until, retryAfter, changed, turned)
}

func (q *outgoing) sendOn(ctx context.Context, conn *wire.Conn) error {
	if err := speaks(conn.Peer(), q); err != nil {
		return err
	}
	proved := conn.Proved()
	if !proved.Runs(q.module.name) {
		return &wire.NotSentError{Peer: conn.Peer().String(), Why: wire.WhyIdentity,
			Err: fmt.Errorf("its certificate does not name the module %s", q.module.name)}
	}
	deadline, _ := ctx.Deadline()
	q.request.Word = proved.Vouch(q.request.Principal, deadline)
	q.request.Repeatable = q.repeatable
	return conn.Call(ctx, &q.request, q.take)
}

// speaks tells whether a node has the method in the major version that this one speaks. A node may have a module in several majors.
func speaks(h wire.Hello, q *outgoing) error {
	err := errGone
	for _, m := range h.Modules {
		if m.Name != q.module.name {
			continue
		}
		major, isMethod := q.module.majors[q.request.Method]
		if _, has := slices.BinarySearch(m.Methods, q.request.Method); has && (!isMethod || m.Major == major) {
			return nil
		}
		err = ErrUnknownMethod
	}
	return err
}

// doAt makes the call on the instance of one node, once. What comes of it says nothing about where other calls should go.
func (r *Remote) doAt(ctx context.Context, q *outgoing, node string) error {
	e := q.module.set.PickAt(node)
	if e == nil {
		return noSuchNode(node)
	}
	defer e.Done(balance.Unknown)
	q.instance = e.Instance()
	_, err := e.Endpoint()(ctx, q)
	unsent, isUnsent := errors.AsType[*wire.NotSentError](err)
	lost, isLost := errors.AsType[*wire.LostError](err)
	switch {
	case errors.Is(err, errGone):
		return noSuchNode(node)
	case errors.Is(err, ErrUnknownMethod):
		return status.New(status.Unimplemented, "no_such_method", "node %s runs another release, which does not have %s", node, q.request.Method)
	case isLost:
		return status.New(status.DeadlineExceeded, "outcome_unknown",
			"node %s was lost before it answered: the request may have taken effect", node).WithCause(lost)
	case isUnsent && ctx.Err() == nil:
		err = unsent.Err
		fallthrough
	case errors.Is(err, errSlow), errors.Is(err, errShort):
		return status.New(status.Unavailable, "node_unreachable", "node %s does not accept calls on %s: %v", node, q.instance.Addr, err).
			With(status.DetailRetryAfter, "1")
	case isUnsent, errors.Is(err, errLeft):
		return status.From(ctx.Err())
	default:
		return err
	}
}
