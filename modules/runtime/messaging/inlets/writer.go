package inlets

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/time/rate"

	"holon/modules/broker"
	"holon/transport/events"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/wake"
)

// These constants keep each transaction that stores incoming messages short, because the module's other writes may have to wait for
// it. They limit the number of messages, their total size and the duration. The last message may exceed the size limit.
const (
	maxTxMessages = 512
	maxTxBytes    = 4 << 20
	writeTimeout  = 10 * time.Second
)

const (
	// These fractions limit how much of a module's backlog of undelivered events (the setting delivery.max_backlog) incoming messages
	// may fill. The rest is reserved for the module's own events. Brokers get the lower limit, because they keep unread messages.
	// Webhooks get the higher limit, because their senders may give up.
	receiverBacklogShare, hookBacklogShare = 0.5, 0.75
	// capacityTimeout is how long a broker's messages may wait while the module has too many undelivered events. After that, the
	// broker's state is reported as "failing". Short waits are normal while a module catches up.
	capacityTimeout = 30 * time.Second
)

// messageWriter stores the messages from one broker or webhook in a module's outbox. Each start of the module creates a new writer. It
// is safe for concurrent use.
type messageWriter struct {
	*inlet

	converter *messageConverter
	outbox    *delivery.Outbox
	store     delivery.ArrivalLog
	// env is the environment, such as the logger, with which the broker's client or the webhook is opened. The writer uses the same
	// logger.
	env broker.Env
	// parkedLog limits the warnings about invalid messages, which become dead letters, to one per minute.
	parkedLog rate.Sometimes
}

// writersByInlet holds the writers of a module's inlets, by the inlet's name.
type writersByInlet map[string]*messageWriter

// retryIfParked passes an event that holds a parked message back to its inlet. The relay calls it for each delivery, and sends the
// other events to their subscribers.
func (writers writersByInlet) retryIfParked(ctx context.Context, e *model.Event) (isParked bool, err error) {
	if !bytes.HasPrefix(e.Data, []byte(parkedPrefix)) {
		return false, nil
	}
	switch inlet, m, err := decodeParkedMessage(e.Data); {
	case err != nil:
		return true, events.Permanent(err)
	case writers[inlet] == nil:
		return true, events.Permanent(fmt.Errorf("the message came from the inlet %s, which this node lacks: configure inlets.%[1]s again, and retry it", inlet))
	default:
		return true, writers[inlet].retryParked(ctx, e.ID, m)
	}
}

// convertParked returns the event that retryIfParked would store for a parked message, or nil.
func (writers writersByInlet) convertParked(e *model.Event) *delivery.Arrival {
	inlet, m, err := decodeParkedMessage(e.Data)
	w := writers[inlet]
	if err != nil || w == nil {
		return nil
	}
	a, err := w.converter.toArrival(m, w.Adapters, e.ID)
	if err != nil {
		return nil
	}
	return a
}

// convertBatch turns messages into events that are ready to be stored. It counts and omits the messages whose type the settings
// ignore.
func (w *messageWriter) convertBatch(batch []broker.Message) []*delivery.Arrival {
	arrivals := make([]*delivery.Arrival, 0, len(batch))
	for _, m := range batch {
		if a, _ := w.converter.convert(m); a != nil { // a bad message is stored too
			arrivals = append(arrivals, a)
		}
	}
	w.ignored.Add(int64(len(batch) - len(arrivals)))
	return arrivals
}

// retryParked converts a parked message again, and stores it as a new event if it is valid now. A message without an ID gets the ID
// of the parked event, so that a second retry counts as a duplicate.
func (w *messageWriter) retryParked(ctx context.Context, parkedEventID string, m broker.Message) error {
	a, err := w.converter.toArrival(m, w.Adapters, parkedEventID)
	switch {
	case err != nil:
		return events.Permanent(w.converter.suggestAdapter(m, err))
	case a == nil:
		return nil
	}
	a.Event.Timer = parkedEventID
	// The new event replaces the parked one, so it need not wait for the inlet's share of the backlog.
	return w.writeTx(ctx, []*delivery.Arrival{a})
}

// write stores incoming messages in order, in as many transactions as the limits on size and backlog require. On an error it returns
// the messages that it has not stored.
func (w *messageWriter) write(ctx context.Context, arrivals []*delivery.Arrival) (remaining []*delivery.Arrival, err error) {
	for len(arrivals) > 0 {
		capacity, err := w.awaitBacklogCapacity(ctx)
		n := 0
		for size := 0; n < min(len(arrivals), maxTxMessages, capacity) && size < maxTxBytes; n++ {
			size += len(arrivals[n].Event.Data)
		}
		if err == nil {
			err = w.writeTx(ctx, arrivals[:n])
		}
		if err != nil {
			if ctx.Err() == nil && w.markStoreFailing("messages cannot be stored: "+err.Error()) {
				w.env.Log.Warn("the inlet cannot store messages, so it does not acknowledge them", "err", err)
			}
			return arrivals, err
		}
		if since := w.clearStoreFailure(); !since.IsZero() {
			w.env.Log.Info("the inlet stores messages again", "after", time.Since(since).Round(time.Millisecond))
		}
		w.countResults(arrivals[:n])
		arrivals = arrivals[n:]
	}
	return nil, nil
}

// awaitBacklogCapacity returns how many more messages fit into the module's backlog of undelivered events. If the backlog is full, it
// waits up to capacityTimeout for a broker's messages. For a webhook it fails at once, and the sender has to retry.
func (w *messageWriter) awaitBacklogCapacity(ctx context.Context) (int, error) {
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

// writeTx stores incoming messages in one transaction.
func (w *messageWriter) writeTx(ctx context.Context, arrivals []*delivery.Arrival) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	err := w.outbox.Receive(ctx, w.store, arrivals)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("the database of module %s has not accepted a write for %s: %w", w.Module, writeTimeout, err)
	}
	return err
}

// countResults updates the counters of stored messages, duplicates and dead letters after a write. It logs a warning about dead
// letters.
func (w *messageWriter) countResults(arrivals []*delivery.Arrival) {
	for _, a := range arrivals {
		switch {
		case a.IsDropped:
			w.ignored.Add(1)
		case !a.New:
			w.repeated.Add(1)
		case a.Reason == "":
			w.stored.Add(1)
		default:
			total := w.parked.Add(1)
			w.parkedLog.Do(func() {
				w.env.Log.Warn("a bad message is parked", tenancy.LogAttrs(a.Event.Key, "event", a.Event.ID, "reason", a.Reason,
					"parked_so_far", total, "hint", "holon events show "+a.Event.ID)...)
			})
		}
	}
}
