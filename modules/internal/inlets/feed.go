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

// A transaction has at most maxPiece messages, and ends with the one that reaches maxPieceBytes, because the module's other writes may
// wait for it. It may wait for the database for writeTimeout.
const (
	maxPiece      = 512
	maxPieceBytes = 4 << 20
	writeTimeout  = 10 * time.Second
)

const (
	// Inlets leave the rest of delivery.max_backlog to the module's own writes. A broker keeps its messages, so its inlet stops first. The
	// sender of a webhook may give up, so a hook goes on for longer.
	receiverShare, hookShare = 0.5, 0.75
	// stalledAfter is how long a receiver waits for the subscribers before it counts as failing. Short waits are normal while it catches up.
	stalledAfter = 30 * time.Second
)

// feed stores the messages of one inlet during one run of its module. It is safe for concurrent use.
type feed struct {
	*inlet

	reader *reader
	outbox *events.Outbox
	store  events.ArrivalLog
	// env is passed to the broker.
	env broker.Env
	log *slog.Logger
	// parkedLog limits the log to one line a minute.
	parkedLog rate.Sometimes
}

// read returns the arrivals of the messages that are not ignored.
func (f *feed) read(batch []broker.Message) []*events.Arrival {
	arrivals := make([]*events.Arrival, 0, len(batch))
	for _, m := range batch {
		if a := f.reader.read(m); a != nil {
			arrivals = append(arrivals, a)
		}
	}
	f.ignored.Add(int64(len(batch) - len(arrivals)))
	return arrivals
}

// write stores arrivals in their order. With an error it returns those that are left.
func (f *feed) write(ctx context.Context, arrivals []*events.Arrival) (left []*events.Arrival, err error) {
	for len(arrivals) > 0 {
		capacity, err := f.awaitCapacity(ctx)
		n := 0
		for size := 0; n < min(len(arrivals), maxPiece, capacity) && size < maxPieceBytes; n++ {
			size += len(arrivals[n].Event.Data)
		}
		if err == nil {
			err = f.writePiece(ctx, arrivals[:n])
		}
		if err != nil {
			if ctx.Err() == nil && f.block("messages cannot be stored: "+err.Error()) {
				f.log.Warn("the inlet cannot store messages, and acknowledges none", "err", err)
			}
			return arrivals, err
		}
		if since := f.unblock(); !since.IsZero() {
			f.log.Info("the inlet stores messages again", "after", time.Since(since).Round(time.Millisecond))
		}
		f.count(arrivals[:n])
		arrivals = arrivals[n:]
	}
	return nil, nil
}

// awaitCapacity returns how many messages the module's backlog can take. A hook does not wait: its sender has to try again.
func (f *feed) awaitCapacity(ctx context.Context) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, stalledAfter)
	defer cancel()
	if f.Hook != nil {
		return f.outbox.InletCapacity(ctx, hookShare)
	}
	for {
		if n, err := f.outbox.InletCapacity(ctx, receiverShare); err == nil || wake.Sleep(ctx, writeBackoff.Min) != nil {
			return n, err
		}
	}
}

func (f *feed) writePiece(ctx context.Context, piece []*events.Arrival) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	err := f.outbox.Receive(ctx, f.store, piece)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("the database of module %s has taken no write for %s: %w", f.Module, writeTimeout, err)
	}
	return err
}

func (f *feed) count(piece []*events.Arrival) {
	for _, a := range piece {
		switch {
		case !a.New:
			f.repeated.Add(1)
		case a.Reason == "":
			f.stored.Add(1)
		default:
			total := f.parked.Add(1)
			f.parkedLog.Do(func() {
				f.log.Warn("a bad message is parked", "event", a.Event.ID, "reason", a.Reason, "parked_so_far", total,
					"hint", "holon events show "+a.Event.ID)
			})
		}
	}
}
