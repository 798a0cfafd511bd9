package reconcile

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"holon/transport/events/internal/model"
)

const (
	// CurrentStatePrefix begins the replay id of a message that carries the current state of a key. Its receipt names no key, because it
	// would be found in a gap again. The inbox does not take such a receipt as proof that its event was handled.
	CurrentStatePrefix = "as-is-"
	// CorrectionPrefix begins the name of a correction checkpoint.
	CorrectionPrefix = "corrected "
	// pageSize limits the keys or events in one request or response.
	pageSize = 500
	// readSize is how many delivered events are read at once. It is large because each read scans all open deliveries.
	readSize = 50_000
	// sendSize limits the messages with current state in one Publish.
	sendSize = 64
)

// A subscriber's three checkpoints have different names, because they are in one database if a module subscribes to its own events. The
// correction checkpoint is an id with the time of the subscriber's last correction.
func logCheckpoint(subscriber string) string        { return "log " + subscriber }
func inboxCheckpoint(subscriber string) string      { return "inbox " + subscriber }
func correctionCheckpoint(subscriber string) string { return CorrectionPrefix + subscriber }

// errCannotList occurs if the subscriber's nodes run two releases, and a request reaches the earlier one.
var errCannotList = errors.New("a node of the subscriber is of an earlier release, and does not list what it has handled")

// Reconciler compares a log with a subscriber's inbox, and corrects the subscriber. It is not safe for concurrent use.
//
// The backups of two nodes are taken at different times, so after a restore either side may be ahead. The subscriber may have handled
// events that the log has lost: it then forgets their keys, and receives the current state of each. Or the log may have events as delivered
// that the subscriber has lost: they are delivered again.
//
// Each restore begins a branch of the log's history, and the next restore may bring another branch back. Two branches that share an event
// share all earlier ones too. So the comparison begins at the subscriber's checkpoint, and each correction moves that checkpoint back until
// the log has the event at the checkpoint.
//
// SQLite is restored only while its node is stopped, so it is compared after each start. PostgreSQL can be restored, or fail over, under
// running nodes that write to it before they notice, and its ids are not in the order of commits. So it is also compared whenever its epoch
// changes, beginning at a checkpoint that is stored with the data and was restored with it.
type Reconciler struct {
	Peer
	Module string
	// Forgets is true if the subscriber has an events.Forget handler.
	Forgets bool
	// Keep is Settings.Keep.
	Keep time.Duration
	// State is nil if the module cannot provide the current state of its keys.
	State model.StateProvider
	// WaitForSends waits until the relay has no deliveries in flight to the subscriber. The relay starts none during Run.
	WaitForSends func()
	// Send publishes deliveries that are not in the log.
	Send func(ctx context.Context, deliveries []model.Delivery) error
	// Enqueue passes newly committed deliveries to the relay.
	Enqueue func([]model.Delivery)

	// comparedRun is the subscriber's run, and comparedEpoch the log's epoch, at the last successful comparison.
	comparedRun, comparedEpoch string
	failures                   model.Outage
}

// Run compares the two sides if either may have been restored since the last comparison. It logs a failure, and the next call tries again.
func (r *Reconciler) Run(ctx context.Context) {
	inbox, err := r.request(ctx, model.ReconcileRequest{Compared: r.comparedRun})
	if err != nil || inbox.Run == "" {
		return // the subscriber is unavailable, or cannot be compared
	}
	var epoch string
	if r.Store.Shared {
		epoch, err = r.Store.Reconcile.Epoch(ctx)
	}
	if err == nil && (inbox.Run != r.comparedRun || epoch != r.comparedEpoch) {
		err = r.correct(ctx, inbox)
	}
	if err == nil && inbox.Lists { // otherwise the checkpoint stays until the subscriber's node is upgraded
		err = r.SetCheckpoint(ctx, epoch)
	}
	if err == nil {
		r.comparedRun, r.comparedEpoch = inbox.Run, epoch
	} else if ctx.Err() == nil && r.failures.Failed(err) {
		r.Log.WarnContext(ctx, "could not compare a subscriber with the log, trying again", "subscriber", r.Subscriber, "err", err)
	}
}

// SetCheckpoint records in a shared log that the log has every event that the subscriber has handled so far. epoch is as for
// model.Store.SetCheckpoint.
func (r *Reconciler) SetCheckpoint(ctx context.Context, epoch string) error {
	if !r.Store.Shared || !r.Forgets {
		return nil
	}
	last, err := r.Store.Admin.Tail(ctx, "", 1)
	if err != nil {
		return err
	}
	event := ""
	if len(last) > 0 {
		event = last[0].ID
	}
	return r.Store.Reconcile.SetCheckpoint(ctx, logCheckpoint(r.Subscriber), event, epoch)
}

// correct undoes the effects of events that the log has lost, and then redelivers the events that the subscriber has lost.
func (r *Reconciler) correct(ctx context.Context, inbox model.ReconcileResponse) error {
	gaps, err := r.Store.Reconcile.Gaps(ctx)
	if err != nil {
		return err
	}
	keys, err := r.undoGaps(ctx, gaps)
	if err != nil {
		return err
	}
	from := inbox.Known
	if r.Store.Shared && inbox.Lists {
		checkpoint, err := r.Store.Reconcile.Checkpoint(ctx, logCheckpoint(r.Subscriber))
		if err != nil {
			return err
		}
		from = min(from, checkpoint)
	}
	for inbox.Lists {
		n, err := r.undoUnknown(ctx, from)
		if keys += n; err != nil {
			return err
		}
		if inbox, err = r.request(ctx, model.ReconcileRequest{}); err != nil {
			return err
		}
		if inbox.Known >= from {
			break
		}
		from = inbox.Known // a correction has moved the checkpoint back
	}
	if keys > 0 {
		r.Log.WarnContext(ctx, "corrected a subscriber that had handled events which the log has lost: one of the two modules was restored from a backup",
			"subscriber", r.Subscriber, "keys", keys)
	}
	return r.redeliver(ctx, from)
}

// undoUnknown undoes the events after an id that the subscriber has handled and the log does not have, and returns the number of keys. It
// reads the log after the receipts, so an event that is committed meanwhile is never taken for a lost one.
func (r *Reconciler) undoUnknown(ctx context.Context, after string) (keys int, err error) {
	for {
		resp, err := r.request(ctx, model.ReconcileRequest{HandledAfter: &after})
		switch {
		case err != nil:
			return keys, err
		case !resp.Lists:
			return keys, errCannotList
		case len(resp.Handled) == 0:
			return keys, nil
		}
		unknown, err := r.Store.Reconcile.Unknown(ctx, resp.Handled)
		if err != nil {
			return keys, err
		}
		n, err := r.undoGaps(ctx, gapsOf(after, resp.Handled, unknown))
		if keys += n; err != nil || len(resp.Handled) < pageSize {
			return keys, err
		}
		after = resp.Handled[len(resp.Handled)-1]
	}
}

// gapsOf returns a gap for each sequence of unknown events. events are sorted, and follow the id after.
func gapsOf(after string, events, unknown []string) (gaps []model.Gap) {
	inGap := false
	for _, id := range events {
		lost := slices.Contains(unknown, id)
		if lost && !inGap {
			gaps = append(gaps, model.Gap{After: after})
		}
		if lost {
			gaps[len(gaps)-1].Before = id + " " // no id sorts between this bound and id
		}
		after, inGap = id, lost
	}
	return gaps
}

// undoGaps makes the subscriber forget the keys of the events that it has handled in the gaps, sends it their current state, and removes
// the receipts. It returns the number of keys.
func (r *Reconciler) undoGaps(ctx context.Context, gaps []model.Gap) (keys int, err error) {
	for len(gaps) > 0 {
		found, err := r.request(ctx, model.ReconcileRequest{Gaps: gaps})
		if err != nil || len(found.Keys) == 0 {
			return keys, err
		}
		if r.State == nil {
			return keys, fmt.Errorf("%s has handled events that the log of %s has lost, and that module has no state provider (modules.Presents) to correct it; the first key is %s",
				r.Subscriber, r.Module, found.Keys[0])
		}
		r.WaitForSends()
		if _, err := r.request(ctx, model.ReconcileRequest{Gaps: gaps, Forget: found.Keys}); err != nil {
			return keys, err
		}
		if err := r.sendCurrentState(ctx, gaps[0].After, found.Keys); err != nil {
			return keys, err
		}
		if _, err := r.request(ctx, model.ReconcileRequest{Gaps: gaps, Unhear: found.Keys}); err != nil {
			return keys, err
		}
		keys += len(found.Keys)
	}
	return 0, nil
}

// sendCurrentState sends the current state of keys as events. They all get the id of an event that the log has or had, so that they are
// older than every event that follows.
func (r *Reconciler) sendCurrentState(ctx context.Context, eventID string, keys []string) error {
	facts, err := r.State(ctx, keys)
	if err != nil {
		return fmt.Errorf("read the current state: %w", err)
	}
	var errs []error // a batch that fails does not stop the others
	for batch := range slices.Chunk(facts, sendSize) {
		deliveries := make([]model.Delivery, len(batch))
		for i, f := range batch {
			data, err := json.Marshal(f.Event)
			if err != nil {
				return fmt.Errorf("encode %s: %w", f.Topic, err)
			}
			deliveries[i] = model.Delivery{Replay: CurrentStatePrefix + model.NewID(), Event: &model.Event{
				ID: cmp.Or(eventID, uuid.Nil.String()), Topic: f.Topic, Key: f.Key, Version: f.Version, Schema: f.Schema, Time: time.Now().UTC(), Data: data,
			}}
		}
		errs = append(errs, r.Send(ctx, deliveries))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("send the current state to %s: %w", r.Subscriber, err)
	}
	return nil
}

// redeliver delivers the events again that the subscriber had handled and has lost, if there are any after the id from.
func (r *Reconciler) redeliver(ctx context.Context, from string) error {
	missed, _, err := r.findMissed(ctx, from)
	if err != nil || len(missed) == 0 {
		return err
	}
	// The subscriber was restored. Events are not handled in the order of their ids, so the whole log has to be checked.
	replay, n := model.NewID(), 0
	for after, more := "", true; more; {
		page, last, err := r.findMissed(ctx, after)
		if err != nil {
			return err
		}
		if len(page) > 0 {
			if err := r.Store.Reconcile.Again(ctx, r.Subscriber, replay, page, r.Enqueue); err != nil {
				return err
			}
		}
		n, after, more = n+len(page), last, last != ""
	}
	r.Log.WarnContext(ctx, "a subscriber has lost events that it had handled, and gets them again: it was restored from a backup",
		"subscriber", r.Subscriber, "events", n)
	return nil
}

// findMissed returns finished deliveries after an event for which the subscriber has no receipt. It reads the log page by page, and stops
// after the first page that has any. last is the last event that it checked, or empty at the end of the log.
func (r *Reconciler) findMissed(ctx context.Context, after string) (missed []model.Delivery, last string, err error) {
	since := time.Now().Add(-r.Keep) // the receipts of older events may have been removed
	for len(missed) == 0 {
		delivered, err := r.Store.Reconcile.Delivered(ctx, r.Subscriber, after, since, readSize)
		if err != nil || len(delivered) == 0 {
			return nil, "", err
		}
		after = delivered[len(delivered)-1].EventID
		for page := range slices.Chunk(delivered, pageSize) {
			ids := make([]string, len(page))
			for i, d := range page {
				ids[i] = d.EventID
			}
			resp, err := r.request(ctx, model.ReconcileRequest{Events: ids})
			if err != nil {
				return nil, "", err
			}
			missed = append(missed, slices.DeleteFunc(page, func(d model.Delivery) bool { return !slices.Contains(resp.Missed, d.EventID) })...)
		}
	}
	return missed, after, nil
}

func (r *Reconciler) request(ctx context.Context, req model.ReconcileRequest) (model.ReconcileResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return r.Publisher.Ask(ctx, r.Subscriber, req)
}
