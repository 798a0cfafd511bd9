package events

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"holon/transport/contract"
	"holon/transport/events/internal/model"
	"holon/transport/status"
	"holon/transport/wake"
)

// Admin is the desk of a whole node: every log that is on it.
type Admin struct {
	outboxes    []*Outbox
	subscribers []contract.Subscriber
}

// NewAdmin returns the desk of these outboxes. They may be running, and belong to other offices too. Subscribers are those of every
// module of the binary.
func NewAdmin(outboxes []*Outbox, subscribers []contract.Subscriber) *Admin {
	outboxes = slices.Clone(outboxes)
	slices.SortFunc(outboxes, func(a, b *Outbox) int { return strings.Compare(a.module, b.module) })
	return &Admin{outboxes: outboxes, subscribers: subscribers}
}

// ModuleBacklog is what one module's subscribers have yet to get.
type ModuleBacklog struct {
	Module string
	Backlog
}

// Backlog counts what is not done, by module and subscriber.
func (a *Admin) Backlog(ctx context.Context) ([]ModuleBacklog, error) {
	var out []ModuleBacklog
	for _, o := range a.outboxes {
		backlog, err := o.Backlog(ctx)
		if err != nil {
			return nil, err
		}
		for _, b := range backlog {
			out = append(out, ModuleBacklog{Module: o.module, Backlog: b})
		}
	}
	return out, nil
}

// Counted returns the backlog as it was counted last, some seconds ago, without asking any disk. A module whose backlog
// was not counted yet is left out.
func (a *Admin) Counted() []ModuleBacklog {
	var out []ModuleBacklog
	for _, o := range a.outboxes {
		for _, b := range o.backlog.last() {
			out = append(out, ModuleBacklog{Module: o.module, Backlog: b})
		}
	}
	return out
}

// RelayStates tells of every subscriber of every module on this node.
func (a *Admin) RelayStates() []RelayState {
	var out []RelayState
	for _, o := range a.outboxes {
		out = append(out, o.RelayStates()...)
	}
	return out
}

// Traffic tells of every subscriber of every module on this node. It is made to be asked every second.
func (a *Admin) Traffic() []Traffic {
	var out []Traffic
	for _, o := range a.outboxes {
		last := o.backlog.last()
		for _, name := range o.relay.Subscribers() {
			counted := Backlog{Subscriber: name}
			if i := slices.IndexFunc(last, func(b Backlog) bool { return b.Subscriber == name }); i >= 0 {
				counted = last[i]
			}
			out = append(out, o.relay.Traffic(counted))
		}
	}
	return out
}

// Disks tells of the disk below every store of this node.
func (a *Admin) Disks() []DiskState {
	out := make([]DiskState, 0, len(a.outboxes))
	for _, o := range a.outboxes {
		out = append(out, o.Disk())
	}
	return out
}

// ClockJump returns the jump of this node's clock that nothing goes by yet, the zero value for none.
func (a *Admin) ClockJump() ClockJump {
	if len(a.outboxes) == 0 {
		return ClockJump{}
	}
	return a.outboxes[0].clock.Jump()
}

// Wake has events for a module's subscribers handed over at once where they wait because it could not be reached: somebody
// has seen it come.
func (a *Admin) Wake(module string) {
	for _, o := range a.outboxes {
		o.relay.RetryNow(func(subscriber string) bool { return strings.HasPrefix(subscriber, module+".") })
	}
}

// List returns entries that the filter takes, newest event first, at least one page of f.Limit where there is so much.
func (a *Admin) List(ctx context.Context, f Filter) ([]Entry, error) {
	if err := a.validateFilter(ctx, f); err != nil {
		return nil, err
	}
	var all []Entry
	for _, o := range a.outboxes {
		entries, err := o.store.List(ctx, f)
		if err != nil {
			return nil, fmt.Errorf("list events of %s: %w", o.module, err)
		}
		o.relay.AddUnsavedFailures(entries)
		all = append(all, entries...)
	}
	slices.SortStableFunc(all, func(a, b Entry) int { return strings.Compare(b.Event.ID, a.Event.ID) })
	if f.Limit <= 0 || len(all) <= f.Limit {
		return all, nil
	}
	cut := f.Limit
	for cut < len(all) && all[cut].Event.ID == all[cut-1].Event.ID {
		cut++ // an event is listed whole, so that the next page begins with another
	}
	return all[:cut], nil
}

// Event returns an event with its payload and its entries. NotFound when no log of this node has it.
func (a *Admin) Event(ctx context.Context, id string) (*Event, []Entry, error) {
	for _, o := range a.outboxes {
		e, err := o.store.Event(ctx, id)
		if err != nil {
			return nil, nil, fmt.Errorf("read event %s of %s: %w", id, o.module, err)
		}
		if e == nil {
			continue
		}
		entries, err := o.store.List(ctx, Filter{ID: id})
		if err != nil {
			return nil, nil, fmt.Errorf("list deliveries of event %s: %w", id, err)
		}
		o.relay.AddUnsavedFailures(entries)
		return e, entries, nil
	}
	return nil, nil, status.New(status.NotFound, "event_not_found", "no log of this node has event %q", id).
		With(status.DetailHint, "holon events ls shows what there is; delivered events are kept for delivery.keep")
}

// Retry makes refused deliveries due at once and returns how many.
func (a *Admin) Retry(ctx context.Context, f Filter) (int, error) {
	return a.changeEach(ctx, f, func(o *Outbox) (int, error) { return o.Retry(ctx, f) })
}

// Drop removes deliveries that are not done, for good, and returns how many.
func (a *Admin) Drop(ctx context.Context, f Filter) (int, error) {
	return a.changeEach(ctx, f, func(o *Outbox) (int, error) { return o.Drop(ctx, f) })
}

// Replay makes new deliveries to the filter's subscriber out of the logs, under one replay id, and returns both how many
// and the id. Invalid when no subscriber is named, Conflict "replay_forbidden" when its handlers forbid it.
func (a *Admin) Replay(ctx context.Context, f Filter) (n int, replay string, err error) {
	at := slices.IndexFunc(a.subscribers, func(s contract.Subscriber) bool { return s.Name == f.Subscriber })
	switch {
	case f.Subscriber == "":
		return 0, "", status.New(status.Invalid, "", "a replay is for one subscriber, and none is named")
	case at < 0:
		return 0, "", a.unknownSubscriberError(f.Subscriber)
	case !a.subscribers[at].Replayable:
		return 0, "", status.New(status.Conflict, "replay_forbidden",
			"subscriber %s forbids replays: its effects would happen again", f.Subscriber)
	}
	replay = model.NewID()
	if f.Topic != "" && !slices.ContainsFunc(a.subscribers[at].Topics, func(t contract.AnyTopic) bool { return t.Info().Name == f.Topic }) {
		return 0, "", status.New(status.Invalid, "", "subscriber %s does not listen to topic %s", f.Subscriber, f.Topic)
	}
	n, err = a.changeEach(ctx, f, func(o *Outbox) (int, error) { return o.Replay(ctx, f.Subscriber, replay, f) })
	return n, replay, err
}

func (a *Admin) changeEach(ctx context.Context, f Filter, do func(*Outbox) (int, error)) (int, error) {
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

// validateFilter refuses a filter that can match nothing because a name in it is misspelt. A subscriber that the binary does not
// have any more is let through while deliveries wait for it.
func (a *Admin) validateFilter(ctx context.Context, f Filter) error {
	if f.State != "" && !slices.Contains(States(), f.State) {
		return status.New(status.Invalid, "", "state must be waiting, retrying, parked or delivered, not %q", f.State)
	}
	if f.Subscriber != "" && !a.hasSubscriber(f.Subscriber) {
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
		return status.New(status.Invalid, "", "no module of this node announces topic %q; the topics are %s", f.Topic,
			strings.Join(topics, ", "))
	}
	return nil
}

func (a *Admin) hasSubscriber(subscriber string) bool {
	return slices.ContainsFunc(a.subscribers, func(s contract.Subscriber) bool { return s.Name == subscriber })
}

func (a *Admin) unknownSubscriberError(name string) error {
	var names []string
	for _, s := range a.subscribers {
		names = append(names, s.Name)
	}
	slices.Sort(names)
	return status.New(status.Invalid, "", "unknown subscriber %q; the subscribers are %s", name, strings.Join(names, ", "))
}

// MaxTimersCounted is where counting ends: a million that wait cost nothing.
const MaxTimersCounted = 10_000

// TimerCount is how many events a module is to announce later, MaxTimersCounted for that many or more, and when the next one is due.
type TimerCount struct {
	Module  string
	Waiting int
	Next    time.Time
}

// Timers returns up to limit timers of this node's modules, the first due first, of all topics or keys where none is given.
func (a *Admin) Timers(ctx context.Context, topic, key string, limit int) (all []Timer, err error) {
	if err := a.validateFilter(ctx, Filter{Topic: topic}); err != nil {
		return nil, err
	}
	for _, o := range a.outboxes {
		some, err := o.store.Timers(ctx, topic, key, limit)
		if err != nil {
			return nil, fmt.Errorf("list timers of %s: %w", o.module, err)
		}
		all = append(all, some...)
	}
	slices.SortStableFunc(all, func(a, b Timer) int { return a.Due.Compare(b.Due) })
	return all[:min(len(all), limit)], nil
}

// TimerCounts returns those of this node's modules that have any.
func (a *Admin) TimerCounts(ctx context.Context) (all []TimerCount, err error) {
	for _, o := range a.outboxes {
		n, next, err := o.store.CountTimers(ctx, MaxTimersCounted)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", o.module, err)
		}
		if n > 0 {
			all = append(all, TimerCount{Module: o.module, Waiting: n, Next: next})
		}
	}
	return all, nil
}

// MoveTimer has a timer go off at another time, or never where that is the zero time. NotFound where there is none.
func (a *Admin) MoveTimer(ctx context.Context, topic, key string, due time.Time) error {
	if err := a.validateFilter(ctx, Filter{Topic: topic}); err != nil {
		return err
	}
	for _, o := range a.outboxes {
		if o.topics[topic] == nil {
			continue
		}
		if !due.IsZero() {
			due = o.clock.dueTime(due)
		}
		was, err := o.store.MoveTimer(ctx, topic, key, due)
		if was {
			wake.Notify(o.timers.changed)
		}
		if was || err != nil {
			return err
		}
	}
	return status.New(status.NotFound, "timer_not_found", "no event of topic %q and key %q is due later", topic, key).
		With(status.DetailHint, "holon events due lists them")
}

// Tail returns events that were committed after a cursor, oldest first, and the cursor for the next call. With an empty
// cursor it returns the latest event of each log. When there are none it waits for one, for as long as wait and ctx
// allow.
//
// The wait also ends when an outbox stops. The cursor keeps its place in a log that is closed or missing, so it can be given to
// the office that has the module's next outbox.
func (a *Admin) Tail(ctx context.Context, cursor string, limit int, wait time.Duration) ([]Event, string, error) {
	after, err := parseCursor(cursor)
	if err != nil {
		return nil, "", err
	}
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for stopped := a.countStopped(); ; {
		// The signals are taken before looking, so that nothing is missed in between.
		signals := []reflect.SelectCase{receiveCase(waiting.Done())}
		for _, o := range a.outboxes {
			signals = append(signals, receiveCase(o.logChanged.Next()))
		}
		out, err := a.readAfter(ctx, after, limit)
		if err != nil || len(out) > 0 || a.countStopped() != stopped {
			return out, formatCursor(after), err
		}
		if chosen, _, _ := reflect.Select(signals); chosen == 0 {
			return nil, formatCursor(after), nil
		}
	}
}

func receiveCase(signal <-chan struct{}) reflect.SelectCase {
	return reflect.SelectCase{Dir: reflect.SelectRecv, Chan: reflect.ValueOf(signal)}
}

// countStopped counts the outboxes that have stopped.
func (a *Admin) countStopped() (n int) {
	for _, o := range a.outboxes {
		if o.stopped.Load() {
			n++
		}
	}
	return n
}

// readAfter reads what each log has after its place, and moves the places on.
func (a *Admin) readAfter(ctx context.Context, after map[string]string, limit int) ([]Event, error) {
	var out []Event
	for _, o := range a.outboxes {
		events, err := o.store.Tail(ctx, after[o.module], limit)
		switch {
		case err != nil && o.stopped.Load(): // its store is closed
		case err != nil:
			return nil, fmt.Errorf("follow events of %s: %w", o.module, err)
		case len(events) > 0:
			after[o.module] = events[len(events)-1].ID
		case after[o.module] == "":
			after[o.module] = emptyLogCursor
		}
		out = append(out, events...)
	}
	slices.SortStableFunc(out, func(a, b Event) int { return strings.Compare(a.ID, b.ID) })
	return out, nil
}

// emptyLogCursor stands in a cursor for a log that was empty: below every id.
const emptyLogCursor = "0"

// parseCursor reads where each log was left: "order=<event id>,user=<event id>".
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
