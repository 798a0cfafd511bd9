package events

import (
	"context"
	"errors"
	"slices"
)

// A file goes back only while its node is stopped, and its ids are in the order of commits. Neither is so on a server: a restore or a
// failover can take it back under running nodes, which write to it before they notice. So data on a server has an epoch, and is compared
// whenever that changes. The comparison begins at a checkpoint, which is kept with the data and has gone back with it.

// Checkpointed is a Log and an Inbox whose data can go back while nodes use it.
type Checkpointed interface {
	// Shared reports whether that is so. If not, only Handled may be called.
	Shared() bool
	// Epoch changes whenever the data may have gone back.
	Epoch(ctx context.Context) (string, error)
	// Checkpoint returns an id below those of all events that were committed after a checkpoint was set, or of all events where there is none.
	Checkpoint(ctx context.Context, name string) (after string, err error)
	// SetCheckpoint moves a checkpoint to an event, unless the epoch is over. With the epoch "" it only sets one that is not there yet.
	SetCheckpoint(ctx context.Context, name, event, epoch string) error
	// Handled returns up to limit events after one that a subscriber has handled and can forget, oldest first.
	Handled(ctx context.Context, subscriber, after string, limit int) ([]string, error)
	// Unknown returns those of the events that the log does not have, and has not removed for their age either.
	Unknown(ctx context.Context, events []string) ([]string, error)
}

// rewinder is a Checkpointed whose methods also work on a file, and that can prepare an inbox for a correction.
type rewinder interface {
	Checkpointed
	// Rewind marks the receipts of some keys in the gaps with a replay id, so that their events count as missed. It moves the checkpoint
	// back to the last receipt before them.
	Rewind(ctx context.Context, subscriber, checkpoint, replay string, gaps []Gap, keys []string) error
}

// The names of a subscriber's checkpoints. They are in one database when a module hears its own events. The third has the time of the
// subscriber's last correction.
func logCheckpoint(subscriber string) string        { return "log " + subscriber }
func inboxCheckpoint(subscriber string) string      { return "inbox " + subscriber }
func correctionCheckpoint(subscriber string) string { return "corrected " + subscriber }

// epoch returns that of the log, "" for a file.
func (o *Outbox) epoch(ctx context.Context) (string, error) {
	if o.store.checkpoints == nil {
		return "", nil
	}
	return o.store.checkpoints.Epoch(ctx)
}

// setCheckpoint notes that the subscriber has handled nothing so far that the log lacks.
func (l *line) setCheckpoint(ctx context.Context, epoch string) error {
	if l.outbox.store.checkpoints == nil || !l.forgets {
		return nil
	}
	last, err := l.outbox.store.Tail(ctx, "", 1)
	if err != nil {
		return err
	}
	event := ""
	if len(last) > 0 {
		event = last[0].ID
	}
	return l.outbox.store.checkpoints.SetCheckpoint(ctx, logCheckpoint(l.name), event, epoch)
}

// errNoList is the error of a subscriber whose nodes run two releases, when the question reaches the earlier one.
var errNoList = errors.New("a node of the subscriber is of an earlier release, and does not list what it has handled")

// strays calls found with ranges of events after one that the subscriber has handled and the log does not have. The log is read after
// the subscriber's receipts, so an event that is committed meanwhile is never among them.
func (l *line) strays(ctx context.Context, side Inquired, after string, found func([]Gap) error) error {
	for {
		r, err := side.Ask(ctx, l.name, Question{HandledAfter: &after})
		switch {
		case err != nil:
			return err
		case !r.Lists:
			return errNoList
		case len(r.Handled) == 0:
			return nil
		}
		unknown, err := l.outbox.store.finder.Unknown(ctx, r.Handled)
		if err != nil {
			return err
		}
		if err := found(gapsOf(after, r.Handled, unknown)); err != nil || len(r.Handled) < comparePageSize {
			return err
		}
		after = r.Handled[len(r.Handled)-1]
	}
}

// gapsOf returns a range for each run of unknown events among the sorted ones that follow after.
func gapsOf(after string, events, unknown []string) (gaps []Gap) {
	inRun := false
	for _, id := range events {
		stray := slices.Contains(unknown, id)
		if stray && !inRun {
			gaps = append(gaps, Gap{After: after})
		}
		if stray {
			gaps[len(gaps)-1].Before = id + " " // no id lies between
		}
		after, inRun = id, stray
	}
	return gaps
}
