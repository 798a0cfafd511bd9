package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/failedcall"
	"holon/transport/runtime/calls/keyscope"
	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

// jobWork is the module's code that one job runs: the middleware, the prepare function and the handler.
type jobWork struct {
	owner   *subscriberHandler
	receipt model.Receipt
	event   *model.Event
	handler Handler
	// prepareCtx is the context of the event's prepare function while that function runs, and nil otherwise.
	prepareCtx atomic.Pointer[context.Context]
}

// Run runs the event's prepare function and handler, through the middleware if there is any. It skips them if the event has been
// handled already. A job of a closed tenant does not start, and counts as done however it ends.
func (w *jobWork) Run(ctx context.Context, alreadyHandled bool) (ran bool, err error) {
	if !w.owner.isClosed(ctx, w.event) {
		ran, err = w.run(ctx, alreadyHandled)
	}
	if w.owner.isClosed(ctx, w.event) {
		return ran, nil
	}
	return ran, err
}

func (w *jobWork) run(ctx context.Context, alreadyHandled bool) (ran bool, err error) {
	if !alreadyHandled && w.owner.middleware != nil {
		return runWithMiddleware(ctx, w)
	}
	return w.prepareAndHandle(ctx, w.event, w.handler, alreadyHandled)
}

// ErrorIfOverrun returns an error if the prepare function is still running past its timeout.
func (w *jobWork) ErrorIfOverrun() error {
	ctx := w.prepareCtx.Load()
	if ctx == nil || !errors.Is((*ctx).Err(), context.DeadlineExceeded) {
		return nil
	}
	return fmt.Errorf("the job ignores its context, and %s", w.describePrepareTimeout())
}

// ErrorIfStuck returns an error if the handler is still running past its timeout.
func (w *jobWork) ErrorIfStuck() error { return w.owner.writer.watchdog.errorIfStuck(w.receipt) }

// prepareAndHandle makes one attempt to handle an event. It calls the optional prepare function outside a transaction, and then the handler
// inside a transaction. A middleware may cause several attempts for one event.
func (w *jobWork) prepareAndHandle(ctx context.Context, e *model.Event, handler Handler, alreadyHandled bool) (ran bool, err error) {
	if !alreadyHandled && handler.Prepare != nil {
		if err := w.callPrepareFunc(ctx, e, handler); err != nil {
			return false, err
		}
	}
	// The slow preparation step has succeeded, even if it exceeded its timeout. If the database is briefly unavailable, retry only the
	// transaction, so that the slow step is not repeated. This applies only to a subscriber with a concurrency limit.
	for until := time.Now().Add(w.prepareTimeout()); ; {
		var handlerErr error
		ran, err = w.owner.writer.runDetached(ctx, w.receipt, handler.NeedsTransaction, func(ctx context.Context) error {
			handlerErr = errReceiptLost
			if !alreadyHandled {
				handlerErr = handler.Handle(ctx, e)
			}
			return handlerErr
		})
		storeIsUnavailable := model.IsUnavailable(err) && !model.IsUnavailable(handlerErr)
		if !storeIsUnavailable || w.owner.jobs.Slots == nil || time.Now().After(until) {
			return ran, err
		}
		if wake.Sleep(ctx, time.Second) != nil {
			return false, err
		}
	}
}

// callPrepareFunc runs the slow part of an event's handling, which precedes the transaction, with a timeout. That part is the prepare function
// that the module has passed to delivery.OnPrepared.
func (w *jobWork) callPrepareFunc(ctx context.Context, e *model.Event, handler Handler) error {
	limited, cancel := context.WithTimeout(ctx, w.prepareTimeout())
	defer cancel()
	scope := keyscope.Of(limited)
	if scope != nil {
		scope.Origin = keyscope.Hash(w.owner.subscriber.Name + " " + e.ID)
	}
	limited, nameFailedCall := failedcall.Track(callctx.WithKeyScope(limited, scope)) // each run may use its keys once
	w.prepareCtx.Store(&limited)
	defer w.prepareCtx.Store(nil)
	liftLimit := func() context.Context {
		w.prepareCtx.Store(nil)
		return ctx
	}
	began := time.Now()
	err := handler.Prepare(jobs.WithLiftableLimit(limited, liftLimit), e)
	switch {
	case err != nil && ctx.Err() != nil:
		return context.Cause(ctx)
	case w.prepareCtx.Load() == nil: // the limit was lifted
		return err
	case err != nil && limited.Err() != nil:
		return fmt.Errorf("the job %s: %s", w.describePrepareTimeout(), nameFailedCall(err).Error()) // not wrapped, so that it always counts
	case err != nil:
		return nameFailedCall(err)
	case errors.Is(limited.Err(), context.DeadlineExceeded):
		w.owner.cfg.Log.WarnContext(ctx, "a job has succeeded, but only after its time limit",
			append(model.LogAttrs(w.owner.subscriber.Name, e), "took", time.Since(began), "hint", "it "+w.describePrepareTimeout())...)
	}
	return nil
}

// prepareTimeout returns how long the prepare function may take.
func (w *jobWork) prepareTimeout() time.Duration {
	return cmp.Or(max(w.owner.subscriber.Timeout, 0), w.owner.cfg.Settings.Timeout)
}

// describePrepareTimeout returns the part of an error message that says which timeout the prepare function has exceeded.
func (w *jobWork) describePrepareTimeout() string {
	if w.owner.subscriber.Timeout > 0 {
		return fmt.Sprintf("takes longer than the subscriber's Timeout of %s", w.prepareTimeout())
	}
	return fmt.Sprintf("takes longer than delivery.timeout (%s): declare a Timeout for the subscriber", w.prepareTimeout())
}

// errReceiptLost means that an event was recorded as handled, but the record has disappeared since the check, for example because the
// database was restored.
var errReceiptLost = status.New(status.Unavailable, "", "the event was handled, but the record of that is gone")
