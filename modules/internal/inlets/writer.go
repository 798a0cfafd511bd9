package inlets

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/time/rate"

	"holon/modules/broker"
	"holon/transport/events"
	"holon/transport/wake"
)

// These constants limit one transaction, because the module's other writes may have to wait for it. A transaction holds at most
// maxTxMessages messages, and ends with the message that reaches maxTxBytes. It fails after writeTimeout.
const (
	maxTxMessages = 512
	maxTxBytes    = 4 << 20
	writeTimeout  = 10 * time.Second
)

const (
	// An inlet stops storing when the backlog reaches its share of delivery.max_backlog, which leaves the remainder to the module's
	// own writes. A receiver stops first, because a broker keeps its messages. A hook continues longer, because the sender of a
	// webhook may give up.
	receiverBacklogShare, hookBacklogShare = 0.5, 0.75
	// capacityTimeout is how long a receiver waits for the backlog to shrink before the inlet is reported as failing. Short waits are
	// normal while an inlet catches up.
	capacityTimeout = 30 * time.Second
)

// writer stores the messages of one inlet during one run of its module. It is safe for concurrent use.
type writer struct {
	*inlet

	converter *converter
	outbox    *events.Outbox
	store     events.ArrivalLog
	// env is passed to the Open method of the inlet's Source or Hook. The writer logs to env.Log too.
	env broker.Env
	// parkedLog limits the warnings about parked messages to one per minute.
	parkedLog rate.Sometimes
}

// convertBatch converts messages to arrivals. It counts and omits the messages that the inlet ignores.
func (w *writer) convertBatch(batch []broker.Message) []*events.Arrival {
	arrivals := make([]*events.Arrival, 0, len(batch))
	for _, m := range batch {
		if a := w.converter.convert(m); a != nil {
			arrivals = append(arrivals, a)
		}
	}
	w.ignored.Add(int64(len(batch) - len(arrivals)))
	return arrivals
}

// write stores arrivals in order, in as many transactions as the limits require. On an error it returns the arrivals that it has not
// stored.
func (w *writer) write(ctx context.Context, arrivals []*events.Arrival) (remaining []*events.Arrival, err error) {
	for len(arrivals) > 0 {
		capacity, err := w.awaitCapacity(ctx)
		n := 0
		for size := 0; n < min(len(arrivals), maxTxMessages, capacity) && size < maxTxBytes; n++ {
			size += len(arrivals[n].Event.Data)
		}
		if err == nil {
			err = w.writeTx(ctx, arrivals[:n])
		}
		if err != nil {
			if ctx.Err() == nil && w.markBlocked("messages cannot be stored: "+err.Error()) {
				w.env.Log.Warn("the inlet cannot store messages, so it does not acknowledge them", "err", err)
			}
			return arrivals, err
		}
		if since := w.clearBlocked(); !since.IsZero() {
			w.env.Log.Info("the inlet stores messages again", "after", time.Since(since).Round(time.Millisecond))
		}
		w.countResults(arrivals[:n])
		arrivals = arrivals[n:]
	}
	return nil, nil
}

// awaitCapacity returns how many more messages the module's backlog can hold. If the backlog is full, a receiver waits for up to
// capacityTimeout. A hook fails at once, and the sender has to retry.
func (w *writer) awaitCapacity(ctx context.Context) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, capacityTimeout)
	defer cancel()
	if w.Hook != nil {
		return w.outbox.InletCapacity(ctx, hookBacklogShare)
	}
	for {
		if n, err := w.outbox.InletCapacity(ctx, receiverBacklogShare); err == nil || wake.Sleep(ctx, writeBackoff.Min) != nil {
			return n, err
		}
	}
}

// writeTx stores arrivals in one transaction.
func (w *writer) writeTx(ctx context.Context, arrivals []*events.Arrival) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	err := w.outbox.Receive(ctx, w.store, arrivals)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("the database of module %s has not accepted a write for %s: %w", w.Module, writeTimeout, err)
	}
	return err
}

// countResults adds stored arrivals to the inlet's counters, and warns about the parked ones.
func (w *writer) countResults(arrivals []*events.Arrival) {
	for _, a := range arrivals {
		switch {
		case !a.New:
			w.repeated.Add(1)
		case a.Reason == "":
			w.stored.Add(1)
		default:
			total := w.parked.Add(1)
			w.parkedLog.Do(func() {
				w.env.Log.Warn("a bad message is parked", "event", a.Event.ID, "reason", a.Reason, "parked_so_far", total,
					"hint", "holon events show "+a.Event.ID)
			})
		}
	}
}
