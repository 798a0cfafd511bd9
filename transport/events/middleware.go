package events

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/transport/status"
)

// Middleware runs outside the transaction. Each call of the innermost handler is a whole attempt, with its own transaction and receipt. So
// a middleware may wait, repeat or skip, and the event still has at most one effect. Every event of a subscriber with middleware is a
// job: a hand-over that times out while a middleware waits must not start the middleware again.

// chain builds a subscriber's middleware once. The first is the outermost. It returns nil for none.
func chain(middleware []message.HandlerMiddleware) message.HandlerFunc {
	if len(middleware) == 0 {
		return nil
	}
	next := message.HandlerFunc(func(m *message.Message) ([]*message.Message, error) {
		w, ok := m.Context().Value(wrappedKey{}).(*wrappedEvent)
		if !ok {
			return nil, errors.New("a middleware replaced the message's context: derive the new context from msg.Context()")
		}
		return nil, w.attempt(m)
	})
	for _, m := range slices.Backward(middleware) {
		next = m(next)
	}
	return next
}

type wrappedKey struct{}

// wrappedEvent is one event on its way through middleware.
type wrappedEvent struct {
	event   *Event
	handler Handler
	// try prepares the event and writes its effect.
	try func(context.Context, *Event, Handler) (ran bool, err error)
	// job is the context that the middleware was given.
	job context.Context

	// mu has attempts run one after the other.
	mu             sync.Mutex
	committed, ran bool
	// returned is set when the middleware has returned. A later attempt could take effect after the next event of the key.
	returned bool
	// failed is the error of the last attempt.
	failed error
	// repeat is set by Repeat, and cleared by the next attempt.
	repeat atomic.Bool
}

// throughMiddleware handles an event that has no receipt yet.
func (js *jobs) throughMiddleware(ctx context.Context, j *job, r Receipt, e *Event, handler Handler) (ran bool, err error) {
	w := &wrappedEvent{event: e, handler: handler, job: ctx}
	w.try = func(ctx context.Context, e *Event, h Handler) (bool, error) {
		if w.repeat.Swap(false) {
			if err := js.attemptAndRollBack(ctx, j, r, e, h); err != nil {
				return false, err
			}
		}
		return js.attempt(ctx, j, r, e, h, false)
	}
	m := toMessage(e, r.Replay) // a copy: Ack must not reach the relay before the commit
	m.Payload = bytes.Clone(m.Payload)
	m.SetContext(context.WithValue(ctx, wrappedKey{}, w))
	err = runChain(js.middleware, m)

	w.mu.Lock()
	defer w.mu.Unlock()
	w.returned = true
	switch {
	case w.committed:
		if err != nil {
			js.intake.params.Log.ErrorContext(ctx, "a middleware failed after the event's effect was committed", append(js.attrs(e), "err", err)...)
		}
		return w.ran, nil
	case ctx.Err() != nil:
		return false, context.Cause(ctx)
	case w.failed != nil && judge(w.failed) == notNow:
		return false, w.failed // a full disk or a module that is away must not cost the event, whatever the middleware has made of it
	case err != nil && w.failed == nil && slices.Contains(breakerOpen, err.Error()):
		return false, status.New(status.Unavailable, "circuit_open", "a circuit breaker holds the event back").WithCause(err)
	case err != nil:
		return false, err
	}
	// The middleware has dropped the event. Without a receipt it would come again after the next start.
	return js.write(ctx, r, func(context.Context) error { return nil })
}

// runChain returns the error of the middleware. A panic is one too.
func runChain(middleware message.HandlerFunc, m *message.Message) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = status.Wrap(fmt.Errorf("panic: %v\n%s", p, debug.Stack()))
		}
	}()
	produced, err := middleware(m)
	return cmp.Or(err, unsupported(m, produced))
}

// breakerOpen are the errors of watermill's CircuitBreaker, by their text, so that programs without one do not link gobreaker.
var breakerOpen = []string{"circuit breaker is open", "too many requests"}

// unsupported returns an error for what a middleware has asked of watermill's router by other means than an error.
func unsupported(m *message.Message, produced []*message.Message) error {
	if len(produced) > 0 {
		return fmt.Errorf("a middleware returned %d messages, which holon does not publish: publish them in the middleware, or announce events in the handler",
			len(produced))
	}
	select {
	case <-m.Nacked():
		return errors.New("a middleware called Nack")
	default:
		return nil
	}
}

// attempt is the innermost handler.
func (w *wrappedEvent) attempt(m *message.Message) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	ctx := m.Context()
	switch {
	case w.committed:
		return nil
	case w.returned:
		return errors.New("a middleware called the next handler after it had returned")
	case ctx.Err() != nil:
		return cmp.Or(w.failed, endedByMiddleware(ctx))
	}
	e := *w.event
	e.Data = m.Payload
	var own error
	// slow says that a middleware ended the context while the event's own code ran, and that no more than half of the attempt's time
	// went to waiting for the store.
	var slow bool
	began := time.Now()
	queued := began
	ended := func() bool { return ctx.Err() != nil && w.job.Err() == nil }
	h := w.handler
	h.handle = func(tx context.Context, e *Event) error {
		if ended() {
			return errWaited
		}
		waited := time.Since(queued)
		tooSlow := func() bool { return ended() && 2*waited <= time.Since(began) }
		defer func() { slow = tooSlow() }()
		own = bounded(ctx, tx, ended, func(tx context.Context) error { return w.handler.handle(tx, e) })
		if own != nil && ended() && !tooSlow() {
			own = errWaited
		}
		return own
	}
	if h.prepare != nil {
		h.prepare = func(ctx context.Context, e *Event) error {
			own = w.handler.prepare(ctx, e)
			slow, queued = ended(), time.Now()
			return own
		}
	}
	w.ran, w.failed = w.try(ctx, &e, h)
	w.committed = w.failed == nil
	switch {
	case !w.committed && slow && own != nil:
		w.failed = fmt.Errorf("%w: %s", endedByMiddleware(ctx), own.Error())
	case !w.committed && slow:
		w.failed = endedByMiddleware(ctx)
	case own != nil && errors.Is(w.failed, own):
		w.failed = &causedError{error: w.failed, cause: own}
	}
	return w.failed
}

// errWaited does not count as an attempt: another event or write has used up the time.
var errWaited = status.New(status.Unavailable, "", "the store did not come to the event within the time limit of a middleware")

// bounded runs a handler in its transaction, and ends its context when a middleware ends the message's. A transaction's context does not
// inherit that, because the events of a batch share the transaction.
func bounded(msg, tx context.Context, ended func() bool, handle func(context.Context) error) error {
	tx, cancel := context.WithCancelCause(tx)
	defer context.AfterFunc(msg, func() {
		if ended() {
			cancel(context.Cause(msg))
		}
	})()
	return handle(tx)
}

// endedByMiddleware counts as an attempt, which context.Canceled would not.
func endedByMiddleware(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("the time limit of a middleware has passed: %w", ctx.Err())
	}
	return errors.New("a middleware has canceled the message's context")
}

// causedError leads errors.Cause of github.com/pkg/errors, which watermill's IgnoreErrors uses, to the handler's own error.
type causedError struct {
	error

	cause error
}

func (e *causedError) Unwrap() error { return e.error }
func (e *causedError) Cause() error  { return e.cause }
