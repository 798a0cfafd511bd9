package events

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// watchdog bounds the time that handlers take in their transaction, and knows those that have passed it and not returned. A handler
// cannot be left behind: it has the module's connection, and would go on to write in somebody else's transaction.
type watchdog struct {
	timeout time.Duration
	log     *slog.Logger

	mu    sync.Mutex
	stuck map[Receipt]bool
}

// run runs a handler with a context that ends at the limit, and reports whether it did. The context does not end when the handler
// returns in time.
func (w *watchdog) run(ctx context.Context, r Receipt, handle func(context.Context) error) (timedOut bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(w.timeout, func() {
		w.setStuck(r, true)
		w.log.ErrorContext(ctx, "an event handler holds its transaction for longer than delivery.timeout, and writes of the module wait for it",
			"subscriber", r.Subscriber, "event", r.Event, "limit", w.timeout,
			"hint", "holon events drop "+r.Event+" --subscriber "+r.Subscriber+"; if the handler does not return, restart this node with HOLON_DELIVERY_PARK="+r.Event)
		cancel(context.DeadlineExceeded)
	})
	defer func() {
		if timedOut = !timer.Stop(); timedOut {
			<-ctx.Done()
			w.setStuck(r, false)
		}
	}()
	return false, handle(ctx)
}

func (w *watchdog) setStuck(r Receipt, stuck bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if stuck {
		w.stuck[r] = true
	} else {
		delete(w.stuck, r)
	}
}

// anyStuck returns the receipt of a handler that is stuck.
func (w *watchdog) anyStuck() (r Receipt, found bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for r := range w.stuck {
		return r, true
	}
	return r, false
}

// stuckError returns the refusal of an event whose handler is stuck, nil for another event.
func (w *watchdog) stuckError(r Receipt) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.stuck[r] {
		return nil
	}
	return w.timeoutError(errors.New("it ignores its context, and has not returned"))
}

// timeoutError is the error of a handler that has passed the limit. It counts as an attempt, whatever the code of err.
func (w *watchdog) timeoutError(err error) error {
	return fmt.Errorf("the handler takes longer than delivery.timeout (%s) in its transaction: %s", w.timeout, err.Error())
}
