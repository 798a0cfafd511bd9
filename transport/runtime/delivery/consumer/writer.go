package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

// errRunAlone means that a handler's batch was rolled back, or that its chain has ended before its turn.
var errRunAlone = errors.New("the handler needs a new transaction of its own")

// effectWriter runs handlers in the transactions that also write their receipts. Each handler has its own transaction, unless the module
// has declared SharedCommits.
type effectWriter struct {
	separate *separateWriter
	batches  *batchWriter
	// sharesCommits is Config.SharedCommits.
	sharesCommits bool
	watchdog      handlerWatchdog
}

// queuedHandlerCall is a call of an event handler that waits for a transaction.
type queuedHandlerCall struct {
	effect model.Effect
	// handlerErr is the handler's own result, and timedOut is true if the handler exceeded its timeout.
	handlerErr error
	timedOut   bool
	// runs counts how often the handler has run in its current transaction, which may be retried.
	runs int
	// mayShare is true if the call may run in a batch.
	mayShare bool
	done     chan error
	// successors are the calls for the next events of the same key. They can run only in the batch of this call.
	successors []*queuedHandlerCall
}

// runAlone runs the handler in a transaction of its own.
func (p *queuedHandlerCall) runAlone(inbox model.InboxPort) (err error) {
	p.effect.IsNew, err = inbox.HandleOne(p.effect.Context, p.effect.Receipt, p.effect.Run)
	return err
}

// newEffectWriter returns a writer whose workers count in goroutines.
func newEffectWriter(cfg *Config, goroutines *wake.InFlight) *effectWriter {
	return &effectWriter{
		separate: newSeparateWriter(cfg.Ports, goroutines), batches: newBatchWriter(cfg.Ports, goroutines), sharesCommits: cfg.SharedCommits,
		watchdog: handlerWatchdog{timeout: cfg.Settings.Timeout, log: cfg.Log},
	}
}

// newCall returns a call of a handler for runWithReceipt. r is the receipt, the record that the event was handled.
func (w *effectWriter) newCall(ctx context.Context, r model.Receipt, handle func(context.Context) error) *queuedHandlerCall {
	p := &queuedHandlerCall{mayShare: w.sharesCommits, done: make(chan error, 1)}
	p.effect = model.Effect{Receipt: r, Context: ctx, Run: func(ctx context.Context) error {
		if p.effect.Pipelined && p.runs >= maxBatchRuns {
			return errRunAlone
		}
		p.timedOut, p.handlerErr = w.watchdog.run(ctx, r, handle)
		p.runs++
		return p.handlerErr
	}}
	return p
}

// runWithReceipt runs a handler in a transaction that also writes its receipt. If the receipt exists already, the handler is skipped. The
// result says whether the handler ran.
func (w *effectWriter) runWithReceipt(ctx context.Context, p *queuedHandlerCall) (bool, error) {
	if err := w.watchdog.errorIfStuck(p.effect.Receipt); err != nil {
		return false, err
	}
	err := errRunAlone
	if _, stuck := w.watchdog.findStuckHandler(); p.mayShare && !stuck {
		err = w.batches.submit(ctx, p)
	}
	for errors.Is(err, errRunAlone) && (!p.timedOut || p.handlerErr == nil) {
		err = w.runInOwnTransaction(ctx, p)
	}
	switch {
	case err != nil && p.timedOut:
		return false, w.watchdog.timeoutError(cmp.Or(p.handlerErr, err))
	case errors.Is(err, errNotBegun):
		return false, w.waitTimeoutError(ctx)
	}
	return p.effect.IsNew, err
}

// runDetached is like runWithReceipt, but the transaction has its own timeout, and is not canceled with ctx. Without needsTransaction, run
// has none of the module's code, so the receipt can join a batch.
func (w *effectWriter) runDetached(ctx context.Context, r model.Receipt, needsTransaction bool, run func(context.Context) error) (bool, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), w.watchdog.timeout)
	defer cancel()
	call := w.newCall(ctx, r, run)
	call.mayShare = call.mayShare || !needsTransaction
	return w.runWithReceipt(ctx, call)
}

// runInOwnTransaction runs one handler in a transaction of its own. While another handler is stuck past its timeout, it does not queue
// behind that handler. On PostgreSQL it can use another connection.
func (w *effectWriter) runInOwnTransaction(ctx context.Context, p *queuedHandlerCall) (err error) {
	p.runs = 0
	p.effect.Pipelined = false
	if _, stuck := w.watchdog.findStuckHandler(); stuck {
		err = p.runAlone(w.separate.inbox)
	} else {
		err = w.separate.submit(ctx, p)
	}
	if err == nil || ctx.Err() == nil {
		return err
	}
	onlyStoreWasCanceled := p.handlerErr == nil && errors.Is(err, ctx.Err())
	if p.runs == 0 || onlyStoreWasCanceled {
		return errNotBegun
	}
	return err
}

// waitTimeoutError returns the error for an event whose context ended while it waited for the database, before its handler started. It
// does not count as a failed attempt.
func (w *effectWriter) waitTimeoutError(ctx context.Context) error {
	if r, stuck := w.watchdog.findStuckHandler(); stuck {
		return status.New(status.Unavailable, "", "the store waits for the handler of %s on event %s", r.Subscriber, r.Event)
	}
	return status.New(status.Unavailable, "", "timed out waiting for the store").WithCause(ctx.Err())
}

// handlerWatchdog limits the time that handlers spend in their transaction. It also tracks stuck handlers, which have exceeded the limit and
// not returned. A stuck handler cannot be abandoned, because it holds the module's database connection and would write into the next
// transaction.
type handlerWatchdog struct {
	timeout time.Duration
	log     *slog.Logger
	// stuck is the set of handlers that have exceeded the timeout and not returned. Each key is a model.Receipt, which names the
	// subscriber and the event.
	stuck sync.Map
}

// run runs a handler with a context that is canceled at the timeout, and reports whether that happened. The context stays valid if the
// handler returns in time.
func (w *handlerWatchdog) run(ctx context.Context, r model.Receipt, handle func(context.Context) error) (timedOut bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(w.timeout, func() {
		w.stuck.Store(r, true)
		w.log.ErrorContext(ctx, "an event handler holds its transaction for longer than delivery.timeout, and writes of the module wait for it",
			"subscriber", r.Subscriber, "event", r.Event, "limit", w.timeout,
			"hint", "holon events drop "+r.Event+" --subscriber "+r.Subscriber+"; if the handler does not return, restart this node with HOLON_DELIVERY_PARK="+r.Event)
		cancel(context.DeadlineExceeded)
	})
	defer func() {
		if timedOut = !timer.Stop(); timedOut {
			<-ctx.Done()
			w.stuck.Delete(r)
		}
	}()
	return false, handle(ctx)
}

// findStuckHandler reports whether any handler is still running past its timeout, and identifies the event of one such handler.
func (w *handlerWatchdog) findStuckHandler() (r model.Receipt, found bool) {
	for key := range w.stuck.Range {
		return key.(model.Receipt), true
	}
	return r, false
}

// errorIfStuck returns an error if the handler of the given event is still running past its timeout, and otherwise nil.
func (w *handlerWatchdog) errorIfStuck(r model.Receipt) error {
	if _, stuck := w.stuck.Load(r); !stuck {
		return nil
	}
	return w.timeoutError(errors.New("it ignores its context, and has not returned"))
}

// timeoutError returns the error for a handler that has exceeded the timeout. It always counts as a failed attempt, even if err has
// the code Unavailable.
func (w *handlerWatchdog) timeoutError(err error) error {
	return fmt.Errorf("the handler takes longer than delivery.timeout (%s) in its transaction: %s", w.timeout, err.Error())
}
