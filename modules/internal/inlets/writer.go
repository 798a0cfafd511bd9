package inlets

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/time/rate"

	"holon/modules/broker"
	"holon/transport/events"
	"holon/transport/wake"
)

// A transaction has at most maxTxMessages messages, and ends with the one that reaches maxTxBytes, because the module's other writes may
// wait for it. It may wait for the database for writeTimeout.
const (
	maxTxMessages = 512
	maxTxBytes    = 4 << 20
	writeTimeout  = 10 * time.Second
)

const (
	// Inlets leave the rest of delivery.max_backlog to the module's own writes. A broker keeps its messages, so its inlet stops first. The
	// sender of a webhook may give up, so a hook goes on for longer.
	receiverBacklogShare, hookBacklogShare = 0.5, 0.75
	// capacityTimeout is how long a receiver waits for the subscribers before it counts as failing. Short waits are normal while it catches up.
	capacityTimeout = 30 * time.Second
)

// writer stores the messages of one inlet during one run of its module. It is safe for concurrent use.
type writer struct {
	*inlet

	converter *converter
	outbox    *events.Outbox
	store     events.ArrivalLog
	// env is passed to the broker.
	env broker.Env
	log *slog.Logger
	// parkedLog limits the log to one line a minute.
	parkedLog rate.Sometimes
}

// convertBatch returns the arrivals of the messages that are not ignored.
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

// write stores arrivals in their order. With an error it returns those that are left.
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
				w.log.Warn("the inlet cannot store messages, so it does not acknowledge them", "err", err)
			}
			return arrivals, err
		}
		if since := w.clearBlocked(); !since.IsZero() {
			w.log.Info("the inlet stores messages again", "after", time.Since(since).Round(time.Millisecond))
		}
		w.countResults(arrivals[:n])
		arrivals = arrivals[n:]
	}
	return nil, nil
}

// awaitCapacity returns how many messages the module's backlog can take. A hook does not wait: its sender has to try again.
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

func (w *writer) writeTx(ctx context.Context, arrivals []*events.Arrival) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	err := w.outbox.Receive(ctx, w.store, arrivals)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("the database of module %s has not accepted a write for %s: %w", w.Module, writeTimeout, err)
	}
	return err
}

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
				w.log.Warn("a bad message is parked", "event", a.Event.ID, "reason", a.Reason, "parked_so_far", total,
					"hint", "holon events show "+a.Event.ID)
			})
		}
	}
}
