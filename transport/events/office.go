package events

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"holon/transport/contract"
	"holon/transport/status"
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
		o.marks.explain(entries)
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
		o.marks.explain(entries)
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
	id, err := uuid.NewV7()
	if err != nil {
		return 0, "", fmt.Errorf("make a replay id: %w", err)
	}
	if f.Topic != "" && !slices.ContainsFunc(a.subscribers[at].Topics, func(t contract.AnyTopic) bool { return t.Info().Name == f.Topic }) {
		return 0, "", status.New(status.Invalid, "", "subscriber %s does not listen to topic %s", f.Subscriber, f.Topic)
	}
	n, err = a.changeEach(ctx, f, func(o *Outbox) (int, error) { return o.Replay(ctx, f.Subscriber, id.String(), f) })
	return n, id.String(), err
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
		for name := range o.topics {
			topics = append(topics, name)
		}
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

// RelayState says whether a subscriber gets what a module announces, and if not, why.
type RelayState struct {
	Module     string `json:"module"`
	Subscriber string `json:"subscriber"`
	// Resting says that events wait because the subscriber's side, or the module's own store, can take nothing just now.
	Resting bool `json:"resting"`
	// Since is when that began, Reason what it said last, Until when it is tried next, zero for every second.
	Since  time.Time `json:"since,omitzero"`
	Reason string    `json:"reason,omitempty"`
	Until  time.Time `json:"until,omitzero"`
	// Dropped is how many deliveries of an outlet this node has dropped for its limit, and DroppedSince the time of their oldest event. Both
	// are zero again after a replay from that time, and when the module restarts.
	Dropped      int64     `json:"dropped,omitzero"`
	DroppedSince time.Time `json:"dropped_since,omitzero"`
}

// RelayStates tells of every subscriber of the module's topics, sorted by name.
func (o *Outbox) RelayStates() []RelayState {
	out := make([]RelayState, 0, len(o.lines))
	for _, name := range slices.Sorted(maps.Keys(o.lines)) {
		out = append(out, o.lines[name].state())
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

// ClockJump returns the jump of this node's clock that nothing goes by yet, the zero value for none.
func (a *Admin) ClockJump() ClockJump {
	if len(a.outboxes) == 0 {
		return ClockJump{}
	}
	return a.outboxes[0].clock.Jump()
}

func (l *line) state() RelayState {
	s := RelayState{Module: l.outbox.module, Subscriber: l.name}
	if since, err := l.outbox.marks.unwritten.last(); err != nil && l.outbox.marks.wait() > 0 {
		s.Resting, s.Since, s.Reason = true, since, firstLine("deliveries not marked: "+err.Error(), maxPauseReasonLength)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	rests := []*rest{&l.reads, &l.rest}
	if out := l.outlet; out != nil {
		if rests = append(rests, &out.lacking); time.Since(out.dropped.at) < l.outbox.settings.Keep { // later no replay finds them
			s.Dropped, s.DroppedSince = out.dropped.n, out.dropped.since
		}
	}
	for _, r := range rests {
		if r.on() {
			s.Resting, s.Since, s.Reason, s.Until = true, r.since, r.why, r.next()
		}
	}
	return s
}
