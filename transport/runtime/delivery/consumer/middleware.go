package consumer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/keyscope"
	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/delivery/model"
	"holon/transport/status"
)

// Middleware runs outside the transaction. Each call of the innermost handler is a complete attempt with its own transaction. So a
// middleware may wait, repeat or skip, and the handler's changes are still committed at most once.
//
// Events with middleware are always handled in a background job. Otherwise a delivery that timed out during a middleware's wait would
// be sent again, and start the middleware a second time.

// buildMiddlewareChain wraps the innermost handler in the given middleware, with the first element outermost. It returns nil if there is no
// middleware.
func buildMiddlewareChain(middleware []message.HandlerMiddleware) (message.HandlerFunc, error) {
	if len(middleware) == 0 {
		return nil, nil
	}
	next := message.HandlerFunc(func(m *message.Message) ([]*message.Message, error) {
		w, ok := m.Context().Value(middlewareCallKey{}).(*middlewareCall)
		if !ok {
			return nil, errors.New("a middleware replaced the message's context: derive the new context from msg.Context()")
		}
		return nil, w.attemptHandling(m)
	})
	for _, m := range slices.Backward(middleware) {
		next = m(next)
		if isDeduplicator(next) {
			return nil, errDeduplicator
		}
	}
	return next, nil
}

var errDeduplicator = errors.New("remove watermill's Deduplicator from the event middleware: it would drop the retry of a failed event, " +
	"and holon already skips an event that was handled")

// isDeduplicator recognizes the handler of watermill's Deduplicator by its source file. Its behavior does not tell it from a middleware
// that gives an event up on purpose.
func isDeduplicator(h message.HandlerFunc) bool {
	f := runtime.FuncForPC(reflect.ValueOf(h).Pointer())
	if f == nil {
		return false
	}
	file, _ := f.FileLine(f.Entry())
	return strings.HasSuffix(file, "/message/router/middleware/deduplicator.go")
}

type middlewareCallKey struct{}

// middlewareCall is the state of one event on its way through the middleware.
type middlewareCall struct {
	event   *model.Event
	handler Handler
	// runAttempt runs the event's prepare function, and then its handler in a transaction.
	runAttempt func(context.Context, *model.Event, Handler) (ran bool, err error)
	// jobCtx is the context of the event's background job, before any middleware has added a timeout or a cancellation.
	jobCtx context.Context

	// mu serializes the attempts, and guards the fields below except repeat.
	mu             sync.Mutex
	committed, ran bool
	// returned is true once the middleware chain has returned. A middleware that calls the handler after that gets an error. Such a
	// late call could commit after the next event of the same key.
	returned bool
	// lastErr is the error of the last attempt.
	lastErr error
	// repeat makes the next attempt run twice, with a rollback in between. The test middleware Repeat sets it.
	repeat atomic.Bool
}

// runWithMiddleware passes an event that has not been handled yet through the middleware chain, and converts the chain's result into
// the result of the delivery.
func runWithMiddleware(ctx context.Context, w *jobWork) (ran bool, err error) {
	call := &middlewareCall{event: w.event, handler: w.handler, jobCtx: ctx}
	call.runAttempt = func(ctx context.Context, e *model.Event, h Handler) (bool, error) {
		if call.repeat.Swap(false) {
			if err := attemptAndRollBack(ctx, w, e, h); err != nil {
				return false, err
			}
		}
		return w.prepareAndHandle(ctx, e, h, false)
	}
	m := model.ToMessage(w.event, w.receipt.Replay) // a new message, because a middleware's Ack must not reach the relay before the commit
	m.Payload = bytes.Clone(m.Payload)
	m.SetContext(context.WithValue(ctx, middlewareCallKey{}, call))
	err = runMiddlewareChain(w.owner.middleware, m)

	call.mu.Lock()
	defer call.mu.Unlock()
	call.returned = true
	switch {
	case call.committed:
		if err != nil {
			w.owner.cfg.Log.ErrorContext(ctx, "a middleware failed after the event's effect was committed", append(model.LogAttrs(w.owner.subscriber.Name, w.event), "err", err)...)
		}
		return call.ran, nil
	case ctx.Err() != nil:
		return false, context.Cause(ctx)
	case call.lastErr != nil && jobs.VerdictForError(call.lastErr) == model.VerdictPostponed:
		return false, call.lastErr // a full disk or an unavailable module must not cost an attempt, whatever the middleware has returned
	case err != nil && call.lastErr == nil && slices.Contains(breakerErrors, err.Error()):
		return false, status.New(status.Unavailable, "circuit_open", "a circuit breaker holds the event back").WithCause(err)
	case err != nil:
		return false, err
	}
	// The middleware has skipped the event. Record the event as handled anyway, or it would be handled after the next restart.
	return w.owner.writer.runDetached(ctx, w.receipt, false, func(context.Context) error { return nil })
}

// runMiddlewareChain runs the middleware and returns its error. It converts a panic into an error.
func runMiddlewareChain(middleware message.HandlerFunc, m *message.Message) (err error) {
	defer model.RecoverPanic(&err)
	produced, err := middleware(m)
	return cmp.Or(err, validateMiddlewareResult(m, produced))
}

// breakerErrors are the error texts of watermill's CircuitBreaker middleware. They are compared as text, so that programs without a
// circuit breaker do not link the gobreaker library.
var breakerErrors = []string{"circuit breaker is open", "too many requests"}

// validateMiddlewareResult returns an error if a middleware has produced messages or called Nack, which only watermill's own router
// supports.
func validateMiddlewareResult(m *message.Message, produced []*message.Message) error {
	if len(produced) > 0 {
		return fmt.Errorf("a middleware returned %d messages, which holon does not publish: publish them in the middleware, or call Outbox.Publish in the handler",
			len(produced))
	}
	select {
	case <-m.Nacked():
		return errors.New("a middleware called Nack")
	default:
		return nil
	}
}

// attemptHandling is the innermost handler of the middleware chain. It runs the event's prepare function and handler once, unless an earlier
// attempt has committed.
func (c *middlewareCall) attemptHandling(m *message.Message) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	ctx := m.Context()
	switch {
	case c.committed:
		return nil
	case c.returned:
		return errors.New("a middleware called the next handler after it had returned")
	case ctx.Err() != nil:
		return cmp.Or(c.lastErr, middlewareCancelError(ctx))
	}
	e := *c.event
	e.Data = m.Payload
	var handlerErr error
	// slow is true if this event's own code has caused a middleware's timeout. Only such a timeout counts as a failed attempt. The
	// code must have been running when the timeout passed, and waiting for the database must have taken at most half of the time.
	var slow bool
	began := time.Now()
	queuedAt := began
	canceled := func() bool { return ctx.Err() != nil && c.jobCtx.Err() == nil }
	h := c.handler
	h.Handle = func(tx context.Context, e *model.Event) error {
		if canceled() {
			return errStoreWait
		}
		waited := time.Since(queuedAt)
		tooSlow := func() bool { return canceled() && 2*waited <= time.Since(began) }
		defer func() { slow = tooSlow() }()
		handlerErr = runWithCancel(ctx, tx, canceled, func(tx context.Context) error { return c.handler.Handle(tx, e) })
		if handlerErr != nil && canceled() && !tooSlow() {
			handlerErr = errStoreWait
		}
		return handlerErr
	}
	if h.Prepare != nil {
		h.Prepare = func(ctx context.Context, e *model.Event) error {
			handlerErr = c.handler.Prepare(ctx, e)
			slow, queuedAt = canceled(), time.Now()
			return handlerErr
		}
	}
	c.ran, c.lastErr = c.runAttempt(ctx, &e, h)
	c.committed = c.lastErr == nil
	switch {
	case !c.committed && slow && handlerErr != nil:
		c.lastErr = fmt.Errorf("%w: %s", middlewareCancelError(ctx), handlerErr.Error())
	case !c.committed && slow:
		c.lastErr = middlewareCancelError(ctx)
	case handlerErr != nil && errors.Is(c.lastErr, handlerErr):
		c.lastErr = &errorWithCause{error: c.lastErr, cause: handlerErr}
	}
	return c.lastErr
}

// errStoreWait means that a middleware's timeout passed while the event waited for the database. It does not count as a failed
// attempt, because other writes used up the time.
var errStoreWait = status.New(status.Unavailable, "", "a middleware's timeout passed while the event waited for the store")

// runWithCancel runs a handler in its transaction, and cancels the handler if a middleware cancels the message's context. The
// transaction's context cannot simply derive from the message's, because several events share one transaction.
func runWithCancel(msgCtx, txCtx context.Context, canceled func() bool, handle func(context.Context) error) error {
	txCtx, cancel := context.WithCancelCause(txCtx)
	defer context.AfterFunc(msgCtx, func() {
		if canceled() {
			cancel(context.Cause(msgCtx))
		}
	})()
	return handle(txCtx)
}

// middlewareCancelError returns the error for a context that a middleware has canceled or timed out. Unlike context.Canceled, this
// error counts as a failed delivery attempt.
func middlewareCancelError(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("the time limit of a middleware has passed: %w", ctx.Err())
	}
	return errors.New("a middleware has canceled the message's context")
}

// errorWithCause wraps an error so that watermill's IgnoreErrors middleware can find the handler's original error. That middleware
// calls errors.Cause of github.com/pkg/errors.
type errorWithCause struct {
	error

	cause error
}

func (e *errorWithCause) Unwrap() error { return e.error }

func (e *errorWithCause) Cause() error { return e.cause }

// Repeat is a middleware for tests that makes each event's handler run twice, with a rollback in between. Package events exports it.
func Repeat(next message.HandlerFunc) message.HandlerFunc {
	return func(m *message.Message) ([]*message.Message, error) {
		if w, ok := m.Context().Value(middlewareCallKey{}).(*middlewareCall); ok {
			w.repeat.Store(true)
		}
		return next(m)
	}
}

var errRolledBack = errors.New("rolled back by events.Repeat")

// attemptAndRollBack runs the event's prepare function and handler, and then rolls back, as if the commit were lost. It uses a
// transaction of its own, so that no other event is rolled back.
func attemptAndRollBack(ctx context.Context, w *jobWork, e *model.Event, handler Handler) error {
	if handler.Prepare != nil {
		scope := &keyscope.Scope{Facts: cmp.Or(keyscope.Of(ctx), new(keyscope.Scope)).Facts, IsBackground: true, IsRepeated: true}
		if err := w.callPrepareFunc(callctx.WithKeyScope(ctx, scope), e, handler); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), w.owner.cfg.Settings.Timeout)
	defer cancel()
	call := w.owner.writer.newCall(ctx, w.receipt, func(ctx context.Context) error { return cmp.Or(handler.Handle(ctx, e), errRolledBack) })
	call.mayShare = false
	_, err := w.owner.writer.runWithReceipt(ctx, call)
	if errors.Is(err, errRolledBack) {
		return nil
	}
	return err
}
