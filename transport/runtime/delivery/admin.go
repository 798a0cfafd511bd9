package delivery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"
	"uuid"

	"holon/transport/contract"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/delivery/reconcile"
	"holon/transport/runtime/delivery/relay"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

// Admin executes an operator's commands and queries, such as those of "holon events", on all outboxes of a node. Modules do not use
// it.
type Admin struct {
	outboxes    []*Outbox
	subscribers map[string]contract.Subscriber
}

// NewAdmin returns an Admin for the given outboxes. The outboxes may be running, and may belong to other Admins too. subscribers must
// list the subscribers of every module of the program.
func NewAdmin(outboxes []*Outbox, subscribers []contract.Subscriber) *Admin {
	a := &Admin{outboxes: slices.Clone(outboxes), subscribers: make(map[string]contract.Subscriber)}
	slices.SortFunc(a.outboxes, func(x, y *Outbox) int { return strings.Compare(x.module, y.module) })
	for _, s := range subscribers {
		a.subscribers[s.Name] = s
	}
	return a
}

// ModuleBacklog is the backlog of one subscriber in one module's log.
type ModuleBacklog struct {
	Module string
	model.Backlog
	// Comparison is nil unless this node is comparing the log with the subscriber.
	Comparison *reconcile.Comparison
	Failures   relay.Failures
}

// Backlog counts the unfinished deliveries, by module and subscriber.
func (a *Admin) Backlog(ctx context.Context) ([]ModuleBacklog, error) {
	var out []ModuleBacklog
	for _, o := range a.outboxes {
		backlog, err := o.Backlog(ctx)
		if err != nil {
			return nil, err
		}
		for _, b := range backlog {
			out = append(out, ModuleBacklog{
				Module: o.module, Backlog: b, Comparison: o.relay.Comparison(b.Subscriber), Failures: o.relay.Failures(b.Subscriber, b.Open),
			})
		}
	}
	return out, nil
}

// LastBacklog returns the result of the last periodic count of the backlog, which is some seconds old. It reads no log, and leaves out a
// module that has not been counted yet.
func (a *Admin) LastBacklog() []ModuleBacklog {
	var out []ModuleBacklog
	for _, o := range a.outboxes {
		for _, b := range o.backlog.lastCount() {
			out = append(out, ModuleBacklog{Module: o.module, Backlog: b, Failures: o.relay.Failures(b.Subscriber, b.Open)})
		}
	}
	return out
}

// RelayStates returns the state of the deliveries from each module of this node to each of its subscribers.
func (a *Admin) RelayStates() []relay.RelayState {
	var out []relay.RelayState
	for _, o := range a.outboxes {
		out = append(out, o.RelayStates()...)
	}
	return out
}

// Traffic returns how many events have been delivered and how many are waiting, for each module of this node and each subscriber. It
// is cheap enough to call every second.
func (a *Admin) Traffic() []relay.Traffic {
	var out []relay.Traffic
	for _, o := range a.outboxes {
		last := o.backlog.lastCount()
		for _, name := range o.relay.Subscribers() {
			counted := model.Backlog{Subscriber: name}
			if i := slices.IndexFunc(last, func(b model.Backlog) bool { return b.Subscriber == name }); i >= 0 {
				counted = last[i]
			}
			out = append(out, o.relay.Traffic(counted))
		}
	}
	return out
}

// Disks returns the state of each module's disk.
func (a *Admin) Disks() []DiskState {
	out := make([]DiskState, 0, len(a.outboxes))
	for _, o := range a.outboxes {
		out = append(out, o.Disk())
	}
	return out
}

// ClockJump returns the current sudden change of this node's wall clock, or the zero value if there is none. A change is reported for
// an hour, after which [Clock] accepts the new time as correct.
func (a *Admin) ClockJump() ClockJump {
	if len(a.outboxes) == 0 {
		return ClockJump{}
	}
	return a.outboxes[0].clock.Jump()
}

// Wake ends the backoff of the deliveries to a module's subscribers. Call it when an instance of that module has become available.
func (a *Admin) Wake(module string) {
	for _, o := range a.outboxes {
		o.relay.RetryNow(func(subscriber string) bool { return strings.HasPrefix(subscriber, module+".") })
	}
}

// List returns the deliveries that match the filter, from the event logs of all modules, newest event first. The deliveries of one
// event stay together, so the result may be longer than f.Limit. The filters Waiting and Retrying also select deliveries that are Running.
func (a *Admin) List(ctx context.Context, f model.Filter) ([]model.Entry, error) {
	if err := a.validateFilter(ctx, f); err != nil {
		return nil, err
	}
	var all []model.Entry
	for _, o := range a.outboxes {
		entries, err := listDeliveries(ctx, o, f)
		if ofInlet := tenancy.ForeignKey(f.Key); err == nil && len(entries) == 0 && ofInlet != f.Key {
			other := f
			other.Key = ofInlet
			entries, err = listDeliveries(ctx, o, other)
		}
		if err != nil {
			return nil, fmt.Errorf("list events of %s: %w", o.module, err)
		}
		for _, entry := range append(entries, listStuck(o, f)...) {
			entry.Event.Cause = entry.Event.CauseWithoutAttributes()
			all = append(all, entry)
		}
	}
	slices.SortStableFunc(all, func(a, b model.Entry) int { return strings.Compare(b.Event.ID, a.Event.ID) })
	if f.Limit <= 0 || len(all) <= f.Limit {
		return all, nil
	}
	cut := f.Limit
	for cut < len(all) && all[cut].Event.ID == all[cut-1].Event.ID {
		cut++ // keep an event's entries together, so that the next page begins with another event
	}
	return all[:cut], nil
}

// Event returns an event with its payload, and the state of its delivery to each subscriber. It fails with NotFound if no module of
// this node has the event.
func (a *Admin) Event(ctx context.Context, id string) (*model.Event, []model.Entry, error) {
	for _, o := range a.outboxes {
		e, err := o.ports.Admin.Event(ctx, id)
		if err != nil {
			return nil, nil, fmt.Errorf("read event %s of %s: %w", id, o.module, err)
		}
		if e == nil {
			continue
		}
		entries, err := listDeliveries(ctx, o, model.Filter{ID: id})
		if err != nil {
			return nil, nil, fmt.Errorf("list deliveries of event %s: %w", id, err)
		}
		return e, entries, nil
	}
	return nil, nil, status.New(status.NotFound, "event_not_found", "no log of this node has event %q", id).
		With(status.DetailHint, "holon events ls shows what there is; delivered events are kept for delivery.keep")
}

// Retry sends the matching deliveries again at once, and returns their number. It applies to deliveries that wait for a retry or are
// parked as dead letters.
//
// A parked delivery stays parked if its subscriber has handled a later event of the same key, or is handling one. Retry then retries the
// others, and fails with Conflict "event_overtaken". accept overrules that; see [model.Accept].
func (a *Admin) Retry(ctx context.Context, f model.Filter, accept ...string) (int, error) {
	var overtaken []model.Overtaken
	total, err := a.changeInEachOutbox(ctx, f, func(o *Outbox) (int, error) {
		n, refused, err := o.retry(ctx, f, accept)
		overtaken = append(overtaken, refused...)
		return n, err
	})
	return total, cmp.Or(err, retryRefusal(overtaken, total))
}

// Cancel ends the contexts of an event's running jobs within seconds, on whichever node they run, and returns their number. A job that
// then fails is parked. An empty subscriber matches all.
func (a *Admin) Cancel(ctx context.Context, id, subscriber string) (int, error) {
	return a.changeInEachOutbox(ctx, model.Filter{Subscriber: subscriber}, func(o *Outbox) (int, error) {
		if e, err := o.ports.Admin.Event(ctx, id); e == nil {
			return 0, err
		}
		jobs, err := listRunning(ctx, o, model.Filter{Subscriber: subscriber}, model.JobRequest{CancelEvent: id})
		return len(jobs), err
	})
}

// Drop permanently removes the matching unfinished deliveries, and returns their number.
func (a *Admin) Drop(ctx context.Context, f model.Filter) (int, error) {
	return a.changeInEachOutbox(ctx, f, func(o *Outbox) (int, error) { return o.Drop(ctx, f) })
}

// Replay sends the matching events once more to the subscriber that the filter names. It returns the number of events and the replay's
// id.
//
// It fails with Invalid if the filter names no subscriber, and with Conflict "replay_forbidden" if the subscriber is not Replayable.
// If an outlet would get an overtaken event that it has never got, Replay sends nothing and fails like Retry, unless accept overrules that.
func (a *Admin) Replay(ctx context.Context, f model.Filter, accept ...string) (n int, replayID string, err error) {
	s, known := a.subscribers[f.Subscriber]
	switch {
	case f.Subscriber == "":
		return 0, "", status.New(status.Invalid, "", "a replay is for one subscriber, and none is named")
	case !known:
		return 0, "", a.unknownSubscriberError(f.Subscriber)
	case !s.Replayable:
		return 0, "", status.New(status.Conflict, "replay_forbidden",
			"subscriber %s forbids replays: its effects would happen again", f.Subscriber)
	case f.Topic != "" && !slices.ContainsFunc(s.Topics, func(t contract.AnyTopic) bool { return t.Info().Name == f.Topic }):
		return 0, "", status.New(status.Invalid, "", "subscriber %s does not listen to topic %s", f.Subscriber, f.Topic)
	}
	for _, o := range a.outboxes {
		if err := o.checkReplayOrder(ctx, f, accept); err != nil {
			return 0, "", err
		}
	}
	replayID = uuid.NewV7().String()
	n, err = a.changeInEachOutbox(ctx, f, func(o *Outbox) (int, error) { return o.Replay(ctx, f.Subscriber, replayID, f) })
	return n, replayID, err
}

// changeInEachOutbox validates a filter, runs a command on each outbox, and returns the total number of changed deliveries.
func (a *Admin) changeInEachOutbox(ctx context.Context, f model.Filter, do func(*Outbox) (int, error)) (int, error) {
	if f.State == model.Running {
		return 0, status.New(status.Invalid, "", "this command cannot select running jobs").With(status.DetailHint, "holon events cancel ID ends one")
	}
	if err := a.validateFilter(ctx, f); err != nil {
		return 0, err
	}
	total := 0
	for _, o := range a.outboxes {
		n, err := do(o)
		total += n
		if err != nil {
			return total, err
		}
	}
	return total, nil
}

// validateFilter rejects a filter with an unknown state, subscriber or topic, which is probably misspelled. It accepts a subscriber
// that the program no longer has, as long as deliveries wait for it.
func (a *Admin) validateFilter(ctx context.Context, f model.Filter) error {
	if f.State != "" && f.State != model.Running && !slices.Contains(model.States(), f.State) {
		return status.New(status.Invalid, "", "state must be waiting, running, retrying, parked or delivered, not %q", f.State)
	}
	if _, known := a.subscribers[f.Subscriber]; f.Subscriber != "" && !known {
		backlog, err := a.Backlog(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(backlog, func(b ModuleBacklog) bool { return b.Subscriber == f.Subscriber }) {
			return a.unknownSubscriberError(f.Subscriber)
		}
	}
	if f.Topic == "" {
		return nil
	}
	var topics []string
	for _, o := range a.outboxes {
		topics = slices.AppendSeq(topics, maps.Keys(o.topics))
	}
	slices.Sort(topics)
	if !slices.Contains(topics, f.Topic) {
		return status.New(status.Invalid, "", "no module of this node publishes topic %q; the topics are %s", f.Topic,
			strings.Join(topics, ", "))
	}
	return nil
}

func (a *Admin) unknownSubscriberError(name string) error {
	names := slices.Sorted(maps.Keys(a.subscribers))
	return status.New(status.Invalid, "", "unknown subscriber %q; the subscribers are %s", name, strings.Join(names, ", "))
}

// MaxTimersCounted is the number at which TimerCounts stops counting, so that it stays cheap with a million timers.
const MaxTimersCounted = 10_000

// TimerCount says how many timers a module has, and when the earliest is due. The field Waiting has the number of timers, but at most
// MaxTimersCounted.
type TimerCount struct {
	Module  string
	Waiting int
	Next    time.Time
}

// Timers returns up to limit timers of this node's modules, earliest first. An empty topic matches all. key is a tenancy.Pattern.
func (a *Admin) Timers(ctx context.Context, topic, key string, limit int) (all []model.Timer, err error) {
	if err := a.validateFilter(ctx, model.Filter{Topic: topic}); err != nil {
		return nil, err
	}
	for _, o := range a.outboxes {
		some, err := o.ports.Timers.Timers(ctx, topic, key, limit)
		if err != nil {
			return nil, fmt.Errorf("list timers of %s: %w", o.module, err)
		}
		all = append(all, some...)
	}
	slices.SortStableFunc(all, func(a, b model.Timer) int { return a.Due.Compare(b.Due) })
	return all[:min(len(all), limit)], nil
}

// TimerCounts returns a count for each of this node's modules that has timers.
func (a *Admin) TimerCounts(ctx context.Context) (all []TimerCount, err error) {
	for _, o := range a.outboxes {
		n, next, err := o.ports.Timers.CountTimers(ctx, MaxTimersCounted)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", o.module, err)
		}
		if n > 0 {
			all = append(all, TimerCount{Module: o.module, Waiting: n, Next: next})
		}
	}
	return all, nil
}

// MoveTimer changes a timer's due time, or removes the timer if due is zero. key is the stored key, as in [model.Timer]. MoveTimer fails
// with NotFound if there is no such timer.
func (a *Admin) MoveTimer(ctx context.Context, topic, key string, due time.Time) error {
	if err := a.validateFilter(ctx, model.Filter{Topic: topic}); err != nil {
		return err
	}
	for _, o := range a.outboxes {
		if o.topics[topic] == nil {
			continue
		}
		if !due.IsZero() {
			due = o.clock.dueTime(due)
		}
		was, err := o.ports.Timers.MoveTimer(ctx, topic, key, due)
		if was {
			wake.Notify(o.timers.changed)
		}
		if was || err != nil {
			return err
		}
	}
	return status.New(status.NotFound, "timer_not_found", "no event of topic %q and key %s is due later", topic, tenancy.Quote(key)).
		With(status.DetailHint, "holon events due lists them")
}

// ShortenWaits makes all timers and retries due earlier, and returns the time until the next is due. That is 0 while there is work to do.
// Deliveries then pause until a call with by set to 0. This is the machinery of modulestest's Node.Advance, which tests call instead.
func (a *Admin) ShortenWaits(ctx context.Context, by time.Duration) (next time.Duration, err error) {
	next = math.MaxInt64
	for _, o := range a.outboxes {
		due, outboxErr := shortenWaits(ctx, o, by)
		next = min(next, due)
		err = errors.Join(err, outboxErr)
	}
	return next, err
}

// shortenWaits is [Admin.ShortenWaits] for one outbox.
func shortenWaits(ctx context.Context, o *Outbox, by time.Duration) (next time.Duration, err error) {
	isMoving := by > 0
	o.relay.SetMovingTime(isMoving) // before any timer becomes due
	if isMoving {
		err = o.ports.Jobs.ShortenWaits(ctx, by)
	}
	timers, due, timerErr := o.ports.Timers.CountTimers(ctx, 1) // before the backlog, to which a timer adds when it fires
	backlog, backlogErr := o.Backlog(ctx)
	next = o.relay.ShortenWaits(by, backlog)
	if timers > 0 {
		next = min(next, max(time.Until(due), 0))
	}
	wake.Notify(o.timers.changed)
	return next, errors.Join(err, timerErr, backlogErr)
}

// Tail follows the event logs, like tail -f. It returns the events that were committed after a cursor, oldest first, and the cursor
// for the next call. With an empty cursor it returns the latest event of each log.
//
// If there are no new events, Tail waits until an event is committed, wait has passed, ctx ends or an outbox stops. The cursor stays
// valid when a module restarts, because it keeps its position in a log that is closed or missing.
func (a *Admin) Tail(ctx context.Context, cursor string, limit int, wait time.Duration) ([]model.Event, string, error) {
	after, err := parseCursor(cursor)
	if err != nil {
		return nil, "", err
	}
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for stopped := a.countStoppedOutboxes(); ; {
		// Subscribe to the change notifications before reading the logs, so that no commit in between is missed.
		signals := []reflect.SelectCase{selectCaseForSignal(waiting.Done())}
		for _, o := range a.outboxes {
			signals = append(signals, selectCaseForSignal(o.logChanged.Next()))
		}
		out, err := a.readEventsAfter(ctx, after, limit)
		if err != nil || len(out) > 0 || a.countStoppedOutboxes() != stopped {
			return out, formatCursor(after), err
		}
		if chosen, _, _ := reflect.Select(signals); chosen == 0 {
			return nil, formatCursor(after), nil
		}
	}
}

func selectCaseForSignal(signal <-chan struct{}) reflect.SelectCase {
	return reflect.SelectCase{Dir: reflect.SelectRecv, Chan: reflect.ValueOf(signal)}
}

// countStoppedOutboxes counts the outboxes that have stopped.
func (a *Admin) countStoppedOutboxes() (n int) {
	for _, o := range a.outboxes {
		if o.stopped.Load() {
			n++
		}
	}
	return n
}

// readEventsAfter reads the new events of each module's log. The map after has the id of the last event read from each module, and readEventsAfter
// updates it.
func (a *Admin) readEventsAfter(ctx context.Context, after map[string]string, limit int) ([]model.Event, error) {
	var out []model.Event
	for _, o := range a.outboxes {
		events, err := o.ports.Admin.Tail(ctx, after[o.module], limit)
		switch {
		case err != nil && o.stopped.Load(): // the outbox has stopped, so its store is closed
		case err != nil:
			return nil, fmt.Errorf("follow events of %s: %w", o.module, err)
		case len(events) > 0:
			after[o.module] = events[len(events)-1].ID
		case after[o.module] == "":
			after[o.module] = emptyLogCursor
		}
		for _, e := range events {
			e.Cause = e.CauseWithoutAttributes()
			out = append(out, e)
		}
	}
	slices.SortStableFunc(out, func(a, b model.Event) int { return strings.Compare(a.ID, b.ID) })
	return out, nil
}

// emptyLogCursor is the read position that Admin.Tail reports for a module whose event log is empty. It sorts below every event id.
const emptyLogCursor = "0"

// parseCursor converts a cursor of Tail into the id of the last event read from each module. A cursor has the form "order=<event
// id>,user=<event id>".
func parseCursor(s string) (map[string]string, error) {
	out := make(map[string]string)
	if s == "" {
		return out, nil
	}
	for part := range strings.SplitSeq(s, ",") {
		module, id, ok := strings.Cut(part, "=")
		if !ok || module == "" || id == "" {
			return nil, status.New(status.Invalid, "", "not a cursor of this list: %.64q", s)
		}
		out[module] = id
	}
	return out, nil
}

func formatCursor(after map[string]string) string {
	parts := make([]string, 0, len(after))
	for module, id := range after {
		parts = append(parts, module+"="+id)
	}
	slices.Sort(parts)
	return strings.Join(parts, ",")
}
