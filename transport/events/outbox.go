package events

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
	"holon/transport/events/internal/bus"
	"holon/transport/events/internal/model"
	"holon/transport/events/internal/relay"
	"holon/transport/wake"
)

// Outbox publishes a module's events. It writes them to the module's event log, and its relay delivers them to the subscribers. A
// constructor can take an Outbox if the module has modules.Storage. A module needs only Publish, PublishAt and Cancel; the other methods
// are holon's machinery.
type Outbox struct {
	module   string
	store    *model.Ports
	settings Settings
	log      *slog.Logger
	metrics  *Metrics
	clock    *Clock
	// topics does not change after NewOutbox.
	topics map[string]*topic
	// appendEvent is the store's Append on SQLite, and its AppendLast on PostgreSQL.
	appendEvent func(ctx context.Context, e *Event, subscribers []string, committed func([]Delivery)) error

	relay   *relay.Relay
	backlog *backlogCounter
	disk    *diskMonitor
	timers  *timerRunner
	// refusedTotal counts the writes that admit has refused.
	refusedTotal prometheus.Counter
	// logChanged wakes the callers of Admin.Tail.
	logChanged wake.Signal

	stopped atomic.Bool
	// stop is nil before Start and after Stop.
	stop func()
}

// OutboxParams are the arguments of NewOutbox.
type OutboxParams struct {
	Module string
	// Topics are those of the module's contract. Subscribers are those of every module of the program, wherever it runs.
	Topics      []contract.AnyTopic
	Subscribers []contract.Subscriber
	// Ports is the module's database. If it is nil, Store is used, which should implement the interface [Store].
	Ports *Ports
	Store Log
	// Publisher sends messages to a subscriber, with the subscriber's name as the topic. It should implement the interface [Publisher].
	Publisher message.Publisher
	Settings  Settings
	// Free returns the free bytes of the disk that holds the store.
	Free func() (int64, error)
	// Reusable returns the free bytes inside the store's own file. It may be nil.
	Reusable func() int64
	Log      *slog.Logger
	Metrics  *Metrics
	// Clock decides when timers are due and events expire. If it is nil, the outbox creates its own.
	Clock *Clock
	// Release is the program's version, which each message names. It may be empty.
	Release string
	// Boot identifies this start of the node, and contains no comma. If it is empty, the outbox creates an id. Shared logs whose nodes pass
	// the same ids choose the same node to deliver to a subscriber.
	Boot string
	// Watched has a function for each watched topic. The function receives each event after its commit, and must not block.
	Watched map[string]func(*Event)
	// Outlets names the Subscribers that are outside the program, each with the number of deliveries beyond which its oldest are dropped.
	// Their deliveries do not count towards Settings.MaxBacklog.
	Outlets map[string]int
	// Inlets are the names of the module's inlets on this node.
	Inlets []string
}

// topic is a topic that the module may publish, with its subscribers.
type topic struct {
	info contract.TopicInfo
	// subscribers is sorted.
	subscribers []string
	// committed counts an event, and passes its deliveries to the relay.
	committed func([]Delivery)
	// notifyWatchers is nil for a topic without watchers.
	notifyWatchers func(*Event)
}

// afterCommit returns the function that the store calls after the commit of e.
func (t *topic) afterCommit(e *Event) func([]Delivery) {
	if t.notifyWatchers == nil {
		return t.committed
	}
	return func(deliveries []Delivery) {
		t.committed(deliveries)
		t.notifyWatchers(e)
	}
}

// NewOutbox validates the topics against the subscribers, and returns an outbox. It accepts events at once, and delivers them after Start.
func NewOutbox(p OutboxParams) (*Outbox, error) {
	store := p.Ports
	publisher, isFullPublisher := p.Publisher.(Publisher)
	if store == nil || !isFullPublisher {
		store, publisher = adaptOutboxParams(p)
	}
	o := &Outbox{
		module: p.Module, store: store, settings: p.Settings, log: p.Log, metrics: p.Metrics, clock: cmp.Or(p.Clock, NewClock(p.Log)),
		topics: make(map[string]*topic), appendEvent: store.Log.Append, refusedTotal: p.Metrics.refusedTotal.WithLabelValues(p.Module),
		backlog: &backlogCounter{module: p.Module, store: store.Log, log: p.Log},
	}
	if store.Shared {
		o.appendEvent = store.Log.AppendLast
	}
	o.disk = newDiskMonitor(p, o.clock)
	o.timers = &timerRunner{store: store.Timers, clock: o.clock, log: p.Log, changed: make(chan struct{}, 1), isLeader: o.IsLeader, admit: o.checkCapacity, fire: o.publishTimer}
	cfg := relay.Config{
		Module: p.Module, Release: p.Release, Boot: p.Boot, Outlets: p.Outlets, Inlets: p.Inlets, Topics: make(map[string][]string),
		Store: store, Publisher: publisher, Instances: bus.InstanceLister(p.Publisher), Settings: p.Settings, Log: p.Log,
		Metrics: func(subscriber string) relay.Metrics { return p.Metrics.forRelay(p.Module, subscriber) },
		DroppedCounter: func(outlet string) prometheus.Counter {
			return p.Metrics.droppedTotal.WithLabelValues(outlet, p.Module)
		},
		OpenDeliveries: &o.backlog.open, LogChanged: &o.logChanged, OnNextTimer: o.timers.wakeIfSoon,
	}
	err := errors.Join(o.addTopics(p), o.addSubscribers(p.Subscribers, &cfg))
	o.relay = relay.New(cfg)
	o.backlog.relay = o.relay
	return o, err
}

// addTopics validates the module's topics and fills o.topics.
func (o *Outbox) addTopics(p OutboxParams) error {
	var errs []error
	for _, t := range p.Topics {
		info := t.Info()
		errs = append(errs, validateTopic(o.module, info))
		if o.topics[info.Name] != nil {
			errs = append(errs, fmt.Errorf("module %q has topic %q twice", o.module, info.Name))
		}
		published := o.metrics.publishedTotal.WithLabelValues(info.Name)
		o.topics[info.Name] = &topic{info: info, notifyWatchers: p.Watched[info.Name], committed: func(deliveries []Delivery) {
			published.Inc()
			o.relay.OnCommit(deliveries)
		}}
	}
	return errors.Join(errs...)
}

func validateTopic(module string, info contract.TopicInfo) error {
	switch {
	case info.Module() != module:
		return fmt.Errorf("module %q declares topic %q of %q", module, info.Name, info.Module())
	case info.Schema < 1:
		return fmt.Errorf("topic %q has schema %d, but schemas start at 1", info.Name, info.Schema)
	}
	return contract.ValidatePlain(info.Name+" event", info.Event)
}

// addSubscribers adds the subscribers that listen to this module to its topics, and to the relay's configuration.
func (o *Outbox) addSubscribers(subscribers []contract.Subscriber, cfg *relay.Config) error {
	var errs []error
	for _, s := range subscribers {
		for _, wanted := range s.Topics {
			info := wanted.Info()
			if info.Module() != o.module {
				continue
			}
			t := o.topics[info.Name]
			if t == nil || t.info != info {
				errs = append(errs, fmt.Errorf("subscriber %q listens to %q, which module %q does not publish with this schema and type", s.Name, info.Name, o.module))
				continue
			}
			if cfg.Topics[s.Name] == nil {
				cfg.Subscribers = append(cfg.Subscribers, s)
			}
			t.subscribers, cfg.Topics[s.Name] = append(t.subscribers, s.Name), append(cfg.Topics[s.Name], info.Name)
			slices.Sort(t.subscribers)
		}
	}
	for name, topics := range cfg.Topics {
		cfg.Topics[name] = slices.Compact(slices.Sorted(slices.Values(topics)))
	}
	return errors.Join(errs...)
}

// Publish adds an event to the transaction that ctx belongs to. The event is delivered if, and only if, the transaction commits. Publish
// fails outside a transaction, and for a topic of another module.
//
// It fails with Unavailable "event_backlog_full" if too many deliveries are waiting, and with StorageFull if the disk is low. Event handlers
// are exempt from both, because a backlog shrinks only if they can finish.
func (o *Outbox) Publish(ctx context.Context, f contract.Fact) error {
	data, err := o.encode(ctx, f)
	if err != nil {
		return err
	}
	t := o.topics[f.Topic]
	e := &Event{
		Topic: f.Topic, Key: f.Key, Version: f.Version, Schema: f.Schema, Time: eventTime(),
		Trace: model.Traceparent(trace.SpanContextFromContext(ctx)), Cause: contract.CauseOf(ctx), Data: data,
	}
	return o.appendEvent(ctx, e, t.subscribers, t.afterCommit(e))
}

// PublishAt sets a timer that publishes an event at the given time. The timer is set if, and only if, the transaction of ctx commits. There
// is one timer for each topic and key, so a second call moves it. A time in the past means at once. The event carries the time at which it
// is published, which is later than the given time if the module did not run then.
func (o *Outbox) PublishAt(ctx context.Context, at time.Time, f contract.Fact) error {
	data, err := o.encode(ctx, f)
	if err != nil {
		return err
	}
	t := Timer{Topic: f.Topic, Key: f.Key, Due: o.clock.dueTime(at).UTC().Truncate(time.Microsecond), Version: f.Version, Schema: f.Schema, Data: data}
	return o.store.Timers.SetTimer(ctx, t, func() { o.timers.wakeIfEarlier(t.Due) })
}

// Cancel removes the timer that PublishAt has set for a topic and key, in the transaction that ctx belongs to. It reports whether the timer
// was still waiting.
func (o *Outbox) Cancel(ctx context.Context, topic contract.AnyTopic, key string) (bool, error) {
	if !contract.InTransaction(ctx) {
		return false, fmt.Errorf("cancel %s: not inside a transaction: use the context that the write function was given", topic.Info().Name)
	}
	return o.store.Timers.DropTimer(ctx, topic.Info().Name, key)
}

// publishTimer publishes the event of a due timer. A timer whose topic this release does not know is postponed for one that does.
func (o *Outbox) publishTimer(ctx context.Context, timer Timer) error {
	t := o.topics[timer.Topic]
	if t == nil {
		o.log.WarnContext(ctx, "a due timer has a topic that this release does not know, and is postponed by an hour", "topic", timer.Topic, "key", timer.Key)
		timer.Due = timer.Due.Add(max(time.Since(timer.Due), 0) + time.Hour)
		return o.store.Timers.SetTimer(ctx, timer, func() {})
	}
	e := &Event{Topic: timer.Topic, Key: timer.Key, Version: timer.Version, Schema: timer.Schema, Time: eventTime(), Timer: timer.ID, Data: timer.Data}
	return o.store.Log.Append(ctx, e, t.subscribers, t.afterCommit(e))
}

// eventTime returns the current time with the precision that the log stores.
func eventTime() time.Time { return time.Now().UTC().Truncate(time.Microsecond) }

// MaxPayload is the size of the largest payload that an event may have, in bytes.
const MaxPayload = 256 << 10

// encode checks that the module may publish a fact now, and returns its payload.
func (o *Outbox) encode(ctx context.Context, f contract.Fact) ([]byte, error) {
	switch {
	case !contract.InTransaction(ctx):
		return nil, fmt.Errorf("publish %s: not inside a transaction: use the context that the write function was given", f.Topic)
	case o.topics[f.Topic] == nil:
		return nil, fmt.Errorf("publish %q: module %s has no such topic", f.Topic, o.module)
	case f.Key == "":
		return nil, fmt.Errorf("publish %s: the event has no key", f.Topic)
	}
	if contract.CauseOf(ctx) == "" { // otherwise the caller is an event handler
		if err := o.admit(); err != nil {
			return nil, err
		}
	}
	data, err := json.Marshal(f.Event)
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", f.Topic, err)
	}
	if len(data) > MaxPayload {
		return nil, fmt.Errorf("publish %s: the event is larger than 256 KiB: %d bytes", f.Topic, len(data))
	}
	return data, nil
}

// admit is checkCapacity, and counts a refusal in the metrics.
func (o *Outbox) admit() error {
	err := o.checkCapacity()
	if err != nil {
		o.refusedTotal.Inc()
	}
	return err
}

// checkCapacity returns an error if the backlog is full or the disk is low.
func (o *Outbox) checkCapacity() error {
	if open := o.backlog.open.Load(); open >= int64(o.settings.MaxBacklog) {
		return backlogFullError("module %s refuses writes: %d of its deliveries are waiting (delivery.max_backlog)", o.module, open)
	}
	return o.disk.checkSpace()
}

// SetStateProvider lets the outbox correct subscribers that have handled events which a restore has undone. Call it before Start.
func (o *Outbox) SetStateProvider(p StateProvider) { o.relay.SetStateProvider(p) }

// Start begins to deliver. An outbox is started only once: a module that starts again gets a new one.
func (o *Outbox) Start(ctx context.Context) error {
	if err := o.relay.Prepare(ctx); err != nil {
		return err
	}
	o.disk.start()
	o.metrics.addOutbox(o)
	flushCtx := context.WithoutCancel(ctx)
	ctx, cancel := context.WithCancel(flushCtx)
	var running wake.InFlight
	for _, run := range []func(context.Context){o.relay.Run, o.backlog.run, o.timers.run, o.disk.run, o.cleanUpEvents} {
		running.Begin()
		go func() {
			defer running.End()
			run(ctx)
		}()
	}
	o.stop = func() {
		cancel()
		select {
		case <-running.Idle():
		case <-time.After(model.StopTimeout):
			o.log.Warn("deliveries were still in flight when the outbox stopped; they are sent again, and have no second effect")
		}
		o.relay.Flush(flushCtx)
	}
	return nil
}

// Stop sends nothing more, waits for the outstanding responses, and saves their results. Afterwards the store may be closed, and the
// Metrics no longer refer to the outbox.
func (o *Outbox) Stop() {
	if o.stop != nil {
		o.stop()
		o.stop = nil
	}
	o.metrics.removeOutbox(o)
	o.stopped.Store(true)
	o.logChanged.Send()
}

func (o *Outbox) cleanUpEvents(ctx context.Context) {
	o.cleanUpAsLeader(ctx, "events", o.settings.Keep, o.store.Log.Forget)
}

// cleanUpAsLeader runs model.CleanUp until ctx ends, but removes rows only while this node is the leader.
func (o *Outbox) cleanUpAsLeader(ctx context.Context, what string, keep time.Duration, remove model.RemoveFunc) {
	model.CleanUp(ctx, o.clock.now, o.log, what, keep, func(ctx context.Context, before time.Time, limit int) (int, error) {
		if !o.IsLeader() {
			return 0, nil
		}
		return remove(ctx, before, limit)
	})
}

// Hold stops sending, and waits for the outstanding responses or until ctx ends, so that Stop has nothing to wait for. Publish keeps
// working. Resume undoes Hold, also after an error.
func (o *Outbox) Hold(ctx context.Context) error { return o.relay.Hold(ctx) }

// Resume undoes Hold, and sends the waiting deliveries at once.
func (o *Outbox) Resume() { o.relay.Resume() }

// SetDraining pauses the relay, or resumes it at once. It may be called before Start. During the pause, deliveries in flight finish, and the
// others wait in order with no attempt counted. The other nodes of a shared log take over this node's keys and timers within two seconds.
// Publish keeps working.
func (o *Outbox) SetDraining(on bool) { o.relay.SetDraining(on) }

// Module returns the name of the module.
func (o *Outbox) Module() string { return o.module }

// IsLeader reports whether this node does the work that only one of the module's nodes should do. For some seconds after a node has died or was
// frozen, there may be no leader, or two.
func (o *Outbox) IsLeader() bool { return o.relay.IsLeader() }

// Backlog counts the unfinished deliveries of each subscriber, and includes the subscribers without any. It reads every open delivery, so it
// is slow if there are many.
func (o *Outbox) Backlog(ctx context.Context) ([]Backlog, error) { return o.backlog.read(ctx) }

// Disk returns the result of the last check of the disk that holds the module's store. It never blocks.
func (o *Outbox) Disk() DiskState {
	s := o.disk.state()
	s.Elsewhere = o.store.Shared
	return s
}

// RelayStates returns the state of the deliveries to each subscriber, sorted by subscriber.
func (o *Outbox) RelayStates() []RelayState { return o.relay.States() }

// Retry makes the matching retrying and parked deliveries due at once, resets their attempts, and returns their number.
func (o *Outbox) Retry(ctx context.Context, f Filter) (int, error) {
	deliveries, err := o.store.Admin.Retry(ctx, f)
	o.relay.OnRetry(f.Subscriber, deliveries)
	return len(deliveries), o.recountAfter(ctx, "retry", err)
}

// Drop permanently removes the matching unfinished deliveries, and returns their number.
func (o *Outbox) Drop(ctx context.Context, f Filter) (int, error) {
	ids, err := o.store.Admin.Drop(ctx, f)
	o.relay.OnDrop(ids)
	return len(ids), o.recountAfter(ctx, "drop", err)
}

// Replay creates a new delivery to one subscriber for each matching event in the log, and returns their number.
func (o *Outbox) Replay(ctx context.Context, subscriber, replay string, f Filter) (int, error) {
	var topics []string
	for _, name := range slices.Sorted(maps.Keys(o.topics)) {
		if slices.Contains(o.topics[name].subscribers, subscriber) && (f.Topic == "" || f.Topic == name) {
			topics = append(topics, name)
		}
	}
	if len(topics) == 0 {
		return 0, nil
	}
	admit := o.admit
	if o.relay.IsOutlet(subscriber) { // an outlet's deliveries do not count towards the backlog
		admit = o.disk.checkSpace
	}
	if err := admit(); err != nil {
		return 0, err
	}
	n, err := o.store.Admin.Replay(ctx, subscriber, replay, topics, f, o.relay.Enqueue)
	return n, o.recountAfter(ctx, "replay", err)
}

// recountAfter counts the backlog after an operator's command, or wraps the command's error.
func (o *Outbox) recountAfter(ctx context.Context, command string, err error) error {
	if err != nil {
		return fmt.Errorf("%s events of %s: %w", command, o.module, err)
	}
	return o.backlog.recount(ctx)
}
