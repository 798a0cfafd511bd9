package events

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// overruns bounds the time that handlers take in their transaction, and knows those that have passed it and not returned. A handler
// cannot be left behind: it has the module's connection, and would go on to write in somebody else's transaction.
type overruns struct {
	limit time.Duration
	log   *slog.Logger

	mu    sync.Mutex
	stuck map[Receipt]bool
}

// run runs a handler with a context that ends at the limit, and reports whether it did. The context does not end when the handler
// returns in time.
func (o *overruns) run(ctx context.Context, r Receipt, handle func(context.Context) error) (overran bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(o.limit, func() {
		o.set(r, true)
		o.log.ErrorContext(ctx, "an event handler holds its transaction for longer than delivery.timeout, and writes of the module wait for it",
			"subscriber", r.Subscriber, "event", r.Event, "limit", o.limit,
			"hint", "holon events drop "+r.Event+" --subscriber "+r.Subscriber+"; if the handler does not return, restart this node with HOLON_DELIVERY_PARK="+r.Event)
		cancel(context.DeadlineExceeded)
	})
	defer func() {
		if overran = !timer.Stop(); overran {
			<-ctx.Done()
			o.set(r, false)
		}
	}()
	return false, handle(ctx)
}

func (o *overruns) set(r Receipt, stuck bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if stuck {
		o.stuck[r] = true
	} else {
		delete(o.stuck, r)
	}
}

// any returns the receipt of a handler that is stuck.
func (o *overruns) any() (r Receipt, found bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for r := range o.stuck {
		return r, true
	}
	return r, false
}

// stuckOn returns the refusal of an event whose handler is stuck, nil for another event.
func (o *overruns) stuckOn(r Receipt) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.stuck[r] {
		return nil
	}
	return o.refusal(errors.New("it ignores its context, and has not returned"))
}

// refusal is the error of a handler that has passed the limit. It counts as an attempt, whatever the code of err.
func (o *overruns) refusal(err error) error {
	return fmt.Errorf("the handler takes longer than delivery.timeout (%s) in its transaction: %s", o.limit, err.Error())
}
