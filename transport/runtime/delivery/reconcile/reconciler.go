package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
	"uuid"

	"holon/transport/contract"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/encoding/payload"
	"holon/transport/runtime/tenancy"
)

const (
	// CurrentStatePrefix marks a message that carries the current state of a key instead of a logged event. Such messages repair a
	// subscriber after a restore from a backup. The prefix begins the message's replay id.
	//
	// The subscriber records such a message as handled, with two differences. The record has no key; otherwise the next check for a
	// restore would take the message for a lost event. And the record does not count for the logged event that has the same id.
	CurrentStatePrefix = "as-is-"
	// LastRepairPrefix begins the name under which a subscriber's database stores when that subscriber was last repaired after a
	// restore.
	LastRepairPrefix = "corrected "
	// pageSize limits the keys or events in one request or response.
	pageSize = 500
	// readSize is how many finished deliveries are read from the log at once. It is large because each read scans all unfinished
	// deliveries.
	readSize = 50_000
	// sendSize limits the messages in one Publish when the current state of keys is sent to a subscriber.
	sendSize = 64
)

// These functions return the names under which a database stores three ids (checkpoints) for each subscriber:
//   - log: the event id from which the publisher looks for differences after a restore
//   - inbox: the same on the subscriber's side
//   - last repair: an id that has the time at which the subscriber was last repaired
//
// The names differ because all three are in one database if a module subscribes to its own events.
func logCheckpointName(subscriber string) string        { return "log " + subscriber }
func inboxCheckpointName(subscriber string) string      { return "inbox " + subscriber }
func lastRepairCheckpointName(subscriber string) string { return LastRepairPrefix + subscriber }

// errCannotList means that a request for the list of handled events has reached a node on which the subscriber has no Forget handler.
// That can happen while a release is deployed that adds or removes the handler.
var errCannotList = errors.New("a node of the subscriber is of another release, and does not list what it has handled")

// Reconciler repairs a subscriber after its database, or the publisher's, was restored from a backup. It compares the publisher's
// event log with the subscriber's inbox, its record of handled events. It is not safe for concurrent use.
//
// Backups are taken at different times, so either side may be ahead:
//   - The subscriber has handled events that the log has lost. The subscriber then deletes its data for their keys, and receives the
//     current state of each key.
//   - The log has delivered events that the subscriber has lost. These events are delivered again.
//
// The relay delivers new events during a comparison, except while a page of keys is being corrected. A new event may so reach a key
// that is corrected later. That does no harm, because the correction replaces all of the key's data with its current state.
//
// A comparison starts at a checkpoint, the event id up to which both sides last agreed. Each restore forks the log's history, and a
// later restore may bring back another fork. So each repair moves the checkpoint back, until the log has the event at the checkpoint.
// Earlier events need no check, because two forks that share an event share all earlier events too.
//
// SQLite is restored only while its node is stopped, so the comparison runs after each start. PostgreSQL can be restored, or fail
// over, while nodes keep writing to it. So the comparison also runs whenever the database reports a possible restore, by a new value
// of model.ReconcilePort.Epoch. On PostgreSQL, event ids are not in the order of commits. The comparison therefore starts at a checkpoint
// that is stored in the database, and was restored with it.
type Reconciler struct {
	Peer
	Module string
	// Forgets is true if the subscriber has a modules.Forget handler, which can delete its data for some keys.
	Forgets bool
	// Keep is how long delivered events stay in the log. Older events are not compared.
	Keep time.Duration
	// State returns the publishing module's current state for some keys. It is nil if the module has no such function.
	State model.StateProvider
	// WithoutDeliveries calls work once the relay has no deliveries in flight to the subscriber, and starts none until work returns.
	WithoutDeliveries func(ctx context.Context, work func() error) error
	// Send publishes events directly to the subscriber, without storing them in the event log.
	Send func(ctx context.Context, deliveries []model.Delivery) error
	// Enqueue passes newly committed deliveries to the relay.
	Enqueue func([]model.Delivery)

	// comparedRun and comparedEpoch detect a restore from a backup. comparedRun is the version of the subscriber's database when it
	// last matched the event log, and comparedEpoch is the version of the publisher's database. If either version changes, the two
	// sides are compared again.
	comparedRun, comparedEpoch string
	failures                   model.OutageLogger
	progress                   progressReporter
}

// Progress returns the progress of the running comparison, or nil. Any goroutine may call it.
func (r *Reconciler) Progress() *Comparison { return r.progress.current.Load() }

// Run repairs the subscriber if its database or the publisher's may have been restored from a backup since the last check. It finds
// the differences by comparing the event log with the events that the subscriber has handled. A failure is logged, and the next call
// tries again.
func (r *Reconciler) Run(ctx context.Context) {
	inbox, err := r.request(ctx, model.ReconcileRequest{Compared: r.comparedRun})
	if err != nil || inbox.Run == "" {
		return // the subscriber is unavailable, or cannot be compared
	}
	var epoch string
	if r.Ports.Shared {
		epoch, err = r.Ports.Reconcile.Epoch(ctx)
	}
	if err == nil && (inbox.Run != r.comparedRun || epoch != r.comparedEpoch) {
		r.progress.begin(r.Log.With("subscriber", r.Subscriber))
		err = r.repairSubscriber(ctx, inbox)
		r.progress.end(ctx, err)
	}
	if err == nil {
		err = r.SetCheckpoint(ctx, epoch)
	}
	if err == nil {
		r.comparedRun, r.comparedEpoch = inbox.Run, epoch
	} else if ctx.Err() == nil && r.failures.RecordFailure(err) {
		r.Log.WarnContext(ctx, "could not compare a subscriber with the log, trying again", "subscriber", r.Subscriber, "err", err)
	}
}

// SetCheckpoint records that the log and the subscriber agree up to the log's newest event. After a restore from a backup, the search
// for differences starts at that event. SetCheckpoint does nothing on SQLite, or if the subscriber has no modules.Forget handler.
//
// Pass an earlier result of model.ReconcilePort.Epoch as epoch. If the database may have been restored since that call, nothing is
// recorded. If epoch is empty, an existing record is left unchanged.
func (r *Reconciler) SetCheckpoint(ctx context.Context, epoch string) error {
	if !r.Ports.Shared || !r.Forgets {
		return nil
	}
	last, err := r.Ports.Admin.Tail(ctx, "", 1)
	if err != nil {
		return err
	}
	event := ""
	if len(last) > 0 {
		event = last[0].ID
	}
	return r.Ports.Reconcile.SetCheckpoint(ctx, logCheckpointName(r.Subscriber), event, epoch)
}

// repairSubscriber repairs the subscriber in two steps. First it undoes the events that the subscriber has handled but the log has lost. Then
// it redelivers the events that the subscriber has lost.
func (r *Reconciler) repairSubscriber(ctx context.Context, inbox model.ReconcileResponse) error {
	keys, err := r.undoEventsInIDRanges(ctx, r.Ports.Reconcile.Gaps)
	if err != nil {
		return err
	}
	from := inbox.Known
	if r.Ports.Shared {
		checkpoint, err := r.Ports.Reconcile.Checkpoint(ctx, logCheckpointName(r.Subscriber))
		if err != nil {
			return err
		}
		from = min(from, checkpoint)
	}
	for {
		n, err := r.undoEventsMissingFromLog(ctx, from)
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
	return r.redeliverLostEvents(ctx, from)
}

// undoEventsMissingFromLog undoes events that the subscriber has handled but the log does not have. It checks the events with ids above after, and
// returns the number of repaired keys.
//
// It asks the subscriber first and reads the log second, so an event that is committed in between is never taken for a lost event.
func (r *Reconciler) undoEventsMissingFromLog(ctx context.Context, after string) (keys int, err error) {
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
		unknown, err := r.Ports.Reconcile.Unknown(ctx, resp.Handled)
		if err != nil {
			return keys, err
		}
		n, err := r.undoEventsInIDRanges(ctx, func(context.Context) ([]model.Gap, error) { return lostIDRanges(after, resp.Handled, unknown), nil })
		if keys += n; err != nil || len(resp.Handled) < pageSize {
			return keys, err
		}
		after = resp.Handled[len(resp.Handled)-1]
		r.progress.advance(ctx, len(resp.Handled), after)
	}
}

// lostIDRanges groups the events that the log has lost into id ranges, with one range for each consecutive series. events lists the
// ids that the subscriber has handled, sorted, and all greater than the argument after. unknown lists which of these ids the log
// lacks.
func lostIDRanges(after string, events, unknown []string) (gaps []model.Gap) {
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

// gapReader returns ranges of event ids in which the log has no events. The newest range may have no end yet, and then shrinks when
// the next event is published.
type gapReader func(context.Context) ([]model.Gap, error)

// undoEventsInIDRanges undoes the events that the subscriber has handled in the gaps of the log. It returns the number of corrected keys.
func (r *Reconciler) undoEventsInIDRanges(ctx context.Context, readGaps gapReader) (keys int, err error) {
	for {
		if _, found, err := r.findKeysInGaps(ctx, readGaps); err != nil || len(found) == 0 {
			return keys, err
		}
		corrected := 0
		err := r.WithoutDeliveries(ctx, func() (err error) {
			corrected, err = r.correctKeys(ctx, readGaps)
			return err
		})
		if keys += corrected; err != nil {
			return keys, err
		}
		r.progress.addCorrected(ctx, corrected)
	}
}

// findKeysInGaps returns the gaps of the log, and one page of the keys for which the subscriber has handled events in them.
func (r *Reconciler) findKeysInGaps(ctx context.Context, readGaps gapReader) (gaps []model.Gap, keys []string, err error) {
	if gaps, err = readGaps(ctx); err != nil || len(gaps) == 0 {
		return nil, nil, err
	}
	found, err := r.request(ctx, model.ReconcileRequest{Gaps: gaps})
	return gaps, found.Keys, err
}

// correctKeys corrects one page of keys, and returns their number. The subscriber deletes its data for the keys, receives each key's
// current state, and then deletes its records of the lost events.
//
// No delivery may be in flight. The gaps are read only now, because a new event that was delivered since an earlier read could lie in
// a gap of that read, and would be taken for a lost event.
func (r *Reconciler) correctKeys(ctx context.Context, readGaps gapReader) (int, error) {
	gaps, keys, err := r.findKeysInGaps(ctx, readGaps)
	if err != nil || len(keys) == 0 {
		return 0, err
	}
	if erased := slices.DeleteFunc(slices.Clone(keys), r.isOfOpenTenant); len(erased) > 0 { // no restore has removed their events
		_, err := r.request(ctx, model.ReconcileRequest{Gaps: gaps, DeleteReceipts: erased})
		return 0, err
	}
	if r.State == nil {
		first, tenant := tenancy.Split(keys[0])
		if tenant.ID != "" {
			first = tenancy.Quote(keys[0])
		}
		return 0, fmt.Errorf("%s has handled events that the log of %s has lost, and that module has no state provider (modules.ProvideState) to correct it; the first key is %s",
			r.Subscriber, r.Module, first)
	}
	if _, err := r.request(ctx, model.ReconcileRequest{Gaps: gaps, Forget: keys}); err != nil {
		return 0, err
	}
	for tenant, ownKeys := range tenancy.ByTenant(keys) {
		if err := r.sendCurrentState(ctx, gaps[0].After, tenant, ownKeys); err != nil {
			return 0, err
		}
	}
	r.reportShortenedKeys(ctx, keys)
	_, err = r.request(ctx, model.ReconcileRequest{Gaps: gaps, DeleteReceipts: keys})
	return len(keys), err
}

func (r *Reconciler) isOfOpenTenant(key string) bool { return !r.Ports.Closed.OwnsKey(key) }

// reportShortenedKeys logs the keys that cannot be corrected, because neither module would recognize what is left of them.
func (r *Reconciler) reportShortenedKeys(ctx context.Context, keys []string) {
	for _, stored := range keys {
		if key, isKnown := tenancy.OriginalKey(tenancy.PlainKey(stored)); !isKnown {
			r.Log.ErrorContext(ctx, "a subscriber has handled events that the log has lost, and their key is too long to be corrected",
				tenancy.LogAttrs(stored, "subscriber", r.Subscriber, "key", key, "hint", "correct the subscriber's data for this key by hand")...)
		}
	}
}

// sendCurrentState sends the subscriber the current state of some keys of a tenant, in the form of events. All these events get the
// id eventID, which belongs to a past event. So they sort before all later events.
func (r *Reconciler) sendCurrentState(ctx context.Context, eventID string, tenant tenancy.Tenant, keys []string) error {
	facts, err := r.readConfirmedState(ctx, tenant, keys)
	if err != nil {
		return fmt.Errorf("read the current state: %w", err)
	}
	var errs []error // a batch that fails does not stop the others
	for batch := range slices.Chunk(facts, sendSize) {
		deliveries := make([]model.Delivery, len(batch))
		for i, f := range batch {
			data, err := payload.Marshal(f.Event)
			if err != nil {
				return fmt.Errorf("encode %s: %w", f.Topic, err)
			}
			e := &model.Event{
				ID: cmp.Or(eventID, uuid.Nil().String()), Topic: f.Topic, Key: tenant.Key(tenancy.ListedKey(f.Key)),
				Version: f.Version, Schema: f.Schema, Time: time.Now().UTC(), Data: data,
			}
			model.SetEnvelope(e, model.Envelope{Values: tenant.AddTo("")})
			deliveries[i] = model.Delivery{Replay: CurrentStatePrefix + uuid.NewV7().String(), Event: e}
		}
		errs = append(errs, r.Send(ctx, deliveries))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("send the current state to %s: %w", r.Subscriber, err)
	}
	return nil
}

// readConfirmedState returns the current state of some keys of a tenant, once the synchronous standby has it too. Otherwise a correction
// could give the subscriber a change that a failover then loses, and no later comparison would find that.
func (r *Reconciler) readConfirmedState(ctx context.Context, tenant tenancy.Tenant, keys []string) ([]contract.Fact, error) {
	if !r.Ports.Shared {
		return r.State(tenant.With(ctx), keys)
	}
	epoch, err := r.Ports.Reconcile.Epoch(ctx)
	if err != nil {
		return nil, err
	}
	facts, err := r.State(tenant.With(ctx), keys)
	if err != nil {
		return nil, err
	}
	return facts, r.Ports.Poller.Confirm(ctx, epoch)
}

// redeliverLostEvents sends events again that were delivered, but that the subscriber has lost in a restore. It does nothing if the subscriber
// has all delivered events with ids above from.
func (r *Reconciler) redeliverLostEvents(ctx context.Context, from string) error {
	r.progress.beginStep(stepSubscriber)
	missed, _, err := r.findMissedDeliveries(ctx, from)
	if err != nil || len(missed) == 0 {
		return err
	}
	// The subscriber was restored. Events are not handled in the order of their ids, so the whole log has to be checked.
	r.progress.beginStep(stepSubscriber)
	replay, n := uuid.NewV7().String(), 0
	for after, more := "", true; more; {
		page, last, err := r.findMissedDeliveries(ctx, after)
		if err != nil {
			return err
		}
		if len(page) > 0 {
			if err := r.Ports.Reconcile.Redeliver(ctx, r.Subscriber, replay, page, r.Enqueue); err != nil {
				return err
			}
		}
		n, after, more = n+len(page), last, last != ""
	}
	r.Log.WarnContext(ctx, "a subscriber has lost events that it had handled, and gets them again: it was restored from a backup",
		"subscriber", r.Subscriber, "events", n)
	return nil
}

// findMissedDeliveries finds events that were delivered, but that the subscriber has no record of. It reads the log in pages, starting
// above the event id in the argument after. It stops at the first page that has such events. last is the id of the last event checked,
// or empty at the end of the log.
func (r *Reconciler) findMissedDeliveries(ctx context.Context, after string) (missed []model.Delivery, last string, err error) {
	since := time.Now().Add(-r.Keep) // the receipts of older events may have been removed
	for len(missed) == 0 {
		delivered, err := r.Ports.Reconcile.Delivered(ctx, r.Subscriber, after, since, readSize)
		if err != nil || len(delivered) == 0 {
			return nil, "", err
		}
		after = delivered[len(delivered)-1].EventID
		isLastRead := len(delivered) < readSize // another read would only find the events that were delivered meanwhile
		// The relay finishes the deliveries of a closed tenant without sending them.
		delivered = slices.DeleteFunc(delivered, func(d model.Delivery) bool { return r.Ports.Closed.OwnsKey(d.Key) })
		for page := range slices.Chunk(delivered, pageSize) {
			ids := make([]string, len(page))
			for i, d := range page {
				ids[i] = d.EventID
			}
			resp, err := r.request(ctx, model.ReconcileRequest{Events: ids})
			if err != nil {
				return nil, "", err
			}
			r.progress.advance(ctx, len(ids), ids[len(ids)-1])
			missed = append(missed, slices.DeleteFunc(page, func(d model.Delivery) bool { return !slices.Contains(resp.Missed, d.EventID) })...)
		}
		if isLastRead {
			return missed, "", nil
		}
	}
	return missed, after, nil
}

func (r *Reconciler) request(ctx context.Context, req model.ReconcileRequest) (model.ReconcileResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return r.Publisher.Query(ctx, r.Subscriber, req)
}
