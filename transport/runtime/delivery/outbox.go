package delivery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/delivery/relay"
	"holon/transport/runtime/encoding/payload"
	"holon/transport/runtime/encoding/plain"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/tenancy/closedtenants"
	"holon/transport/runtime/tracedetail"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

// Outbox writes a module's events to its event log, and its relay delivers them to the subscribers. Modules get it as an events.Outbox.
type Outbox struct {
	module   string
	tenant   tenancy.Name
	ports    *model.Ports
	settings model.Settings
	log      *slog.Logger
	metrics  *Metrics
	clock    *Clock
	// topics has the module's topics by name. It does not change after NewOutbox.
	topics map[string]*topic
	// outlets is OutboxParams.Outlets.
	outlets map[string]int
	// stagesEvents is true on PostgreSQL if a topic is staged. All events of the module then pass through the staging table.
	stagesEvents bool

	relay   *relay.Relay
	backlog *backlogCounter
	disk    *diskMonitor
	timers  *timerRunner
	mover   *stagedEventMover
	// refusedTotal counts the writes that were refused because the backlog was full or the disk was low.
	refusedTotal prometheus.Counter
	// logChanged is signaled when the event log changes. It wakes the callers of Admin.Tail.
	logChanged wake.Signal

	stopped atomic.Bool
	// stop ends the outbox's background goroutines. It is nil before Start and after Stop.
	stop func()
}

// OutboxParams are the arguments of NewOutbox.
type OutboxParams struct {
	Module string
	// Topics lists the topics that the module's contract declares. Subscribers lists the subscribers of all modules of the program,
	// including modules that run on other nodes.
	Topics      []contract.AnyTopic
	Subscribers []contract.Subscriber
	// Ports gives access to the module's database, with one interface for each concern.
	Ports     *model.Ports
	Publisher model.Publisher
	Settings  model.Settings
	// Free returns the free bytes of the disk that holds the store.
	Free func() (int64, error)
	// Reusable returns how many bytes inside the database file are unused, and can take new data. It may be nil.
	Reusable func() int64
	// SlowWrites is called with how long the module's new writes should wait under heavy load, so that its subscribers keep up. It may
	// be nil.
	SlowWrites func(delay time.Duration)
	Log        *slog.Logger
	Metrics    *Metrics
	// Clock decides when timers are due and events expire. If it is nil, the outbox creates its own.
	Clock *Clock
	// Release is the program's version, which is added to the metadata of each message. It may be empty.
	Release string
	// Boot is a unique id of this start of the node, and must not contain a comma. If it is empty, the outbox creates an id. Pass the
	// same id to all outboxes of a node. On PostgreSQL, all modules then choose the same node to deliver to a given subscriber.
	Boot string
	// Watched maps a topic to a function that is called with each event of that topic after the commit. The function must not block.
	Watched map[string]func(*model.Event)
	// Outlets marks the Subscribers that are external systems, such as brokers. It maps each name to the outlet's max_backlog, which
	// only the metrics use. Deliveries to outlets do not count towards Settings.MaxBacklog.
	Outlets map[string]int
	// Inlets are the names of the external message sources that are configured for the module on this node.
	Inlets []string
	// Tenant gives each tenant its own keys of events and timers. It is empty for a module without tenants.
	Tenant tenancy.Name
}

// topic is a topic that the module may publish, with its subscribers.
type topic struct {
	info contract.TopicInfo
	// subscribers has the names of the topic's subscribers, sorted.
	subscribers []string
	// committed is called after the commit of each event. It counts the event in the metrics, and passes the deliveries to
	// Relay.OnCommit.
	committed func([]model.Delivery)
	// notifyWatchers passes a committed event to the functions registered with [Watch]. It is nil if nobody watches the topic.
	notifyWatchers func(*model.Event)
}

// afterCommitCallback returns the function that the store calls after the commit of e.
func (t *topic) afterCommitCallback(e *model.Event) func([]model.Delivery) {
	if t.notifyWatchers == nil {
		return t.committed
	}
	return func(deliveries []model.Delivery) {
		t.committed(deliveries)
		t.notifyWatchers(e)
	}
}

// NewOutbox validates the topics against the subscribers, and returns an outbox. It accepts events at once, and delivers them after Start.
func NewOutbox(p OutboxParams) (*Outbox, error) {
	store := p.Ports
	o := &Outbox{
		module: p.Module, tenant: p.Tenant, ports: store, settings: p.Settings, log: p.Log, metrics: p.Metrics, clock: cmp.Or(p.Clock, NewClock(p.Log)),
		topics: make(map[string]*topic), outlets: p.Outlets, refusedTotal: p.Metrics.refusedTotal.WithLabelValues(p.Module),
		backlog: &backlogCounter{module: p.Module, store: store.Log, log: p.Log, busy: make(chan struct{}, 1), slowWrites: p.SlowWrites,
			limit: p.Settings.MaxBacklog, hasTenants: p.Tenant != ""},
	}
	o.disk = newDiskMonitor(p, o.clock)
	o.timers = &timerRunner{store: store.Timers, clock: o.clock, log: p.Log, changed: make(chan struct{}, 1), isLeader: o.IsLeader,
		isDraining: func() bool { return o.relay.IsDraining() }, admit: o.checkCapacity, fire: o.publishTimer, hasTenants: p.Tenant != ""}
	cfg := relay.Config{
		Module: p.Module, Release: p.Release, Boot: p.Boot, Outlets: p.Outlets, Inlets: p.Inlets, Topics: make(map[string][]string),
		Ports: store, Publisher: p.Publisher, Settings: p.Settings, Log: p.Log, HasTenants: p.Tenant != "",
		Metrics:        func(subscriber string) relay.Metrics { return p.Metrics.relayMetrics(p.Module, subscriber) },
		OpenDeliveries: &o.backlog.open, LogChanged: &o.logChanged, OnNextTimer: o.timers.wakeIfDueSoon,
	}
	err := errors.Join(o.addTopics(p), o.addSubscribers(p.Subscribers, &cfg))
	o.stagesEvents = store.Shared && slices.ContainsFunc(p.Topics, func(t contract.AnyTopic) bool { return t.Info().Staged })
	cfg.StagesEvents = o.stagesEvents
	o.relay = relay.New(cfg)
	o.backlog.relay = o.relay
	topics := slices.Collect(maps.Keys(o.topics))
	o.timers.topics = topics
	o.mover = &stagedEventMover{topics: topics, log: p.Log, isDraining: o.relay.IsDraining,
		subscribers: o.prepareStaged,
		committed: func(e *model.Event, deliveries []model.Delivery) {
			o.topics[e.Topic].afterCommitCallback(e)(deliveries)
		}}
	if store.Shared {
		o.mover.store = store.Staging
		for name := range o.topics {
			o.backlog.backpressure.subscribers = append(o.backlog.backpressure.subscribers, model.StagedPrefix+name)
		}
	}
	for _, s := range cfg.Subscribers {
		if !o.relay.IsOutlet(s.Name) && jobs.LimitsOf(s).IsBatched() {
			o.backlog.backpressure.subscribers = append(o.backlog.backpressure.subscribers, s.Name)
		}
	}
	return o, err
}

// addTopics validates the module's topics and fills o.topics. It also creates each topic's after-commit callback, which passes new
// deliveries to the relay.
func (o *Outbox) addTopics(p OutboxParams) error {
	var errs []error
	for _, t := range p.Topics {
		info := t.Info()
		errs = append(errs, validateTopic(o.module, info))
		if o.topics[info.Name] != nil {
			errs = append(errs, fmt.Errorf("module %q has topic %q twice", o.module, info.Name))
		}
		published := o.metrics.publishedTotal.WithLabelValues(info.Name)
		o.topics[info.Name] = &topic{info: info, notifyWatchers: p.Watched[info.Name], committed: func(deliveries []model.Delivery) {
			published.Inc()
			o.backlog.onPublished()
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
	return plain.Validate(info.Name+" event", info.Event)
}

// addSubscribers finds the subscribers that listen to this module. It adds each of them to the topics that it listens to, and to the
// relay's configuration.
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

// Publish adds an event to the transaction that ctx belongs to, as events.Outbox.Publish describes.
func (o *Outbox) Publish(ctx context.Context, f contract.Fact) error {
	data, err := o.validateAndEncode(ctx, f)
	if err != nil {
		return err
	}
	if f.Key, err = o.tenant.Key(ctx, f.Topic, f.Key); err != nil {
		return err
	}
	t := o.topics[f.Topic]
	e := NewEvent(ctx, f, data)
	if o.stagesEvents {
		return o.ports.Staging.Stage(ctx, e)
	}
	committed := t.afterCommitCallback(e)
	if tracedetail.Wanted(ctx) {
		committed = traceOnCommit(ctx, e, committed)
	}
	if o.ports.Shared {
		return o.ports.Log.AppendLast(ctx, e, o.prepareDelivery(t, e), committed)
	}
	return o.ports.Log.Append(ctx, e, o.prepareDelivery(t, e), committed)
}

// prepareStaged is prepareDelivery for a staged event. It also adds the tenant to the key, which [PublishIn] cannot know.
func (o *Outbox) prepareStaged(e *model.Event) (subscribers []string) {
	if o.tenant != "" {
		e.Key = o.tenant.In(model.EnvelopeOf(e).Values).Key(tenancy.Sanitize(e.Key))
	}
	e.Key = tenancy.Repair(e.Key)
	return o.prepareDelivery(o.topics[e.Topic], e)
}

// NewEvent returns the event of f, with the trace, the cause and the context values of ctx.
func NewEvent(ctx context.Context, f contract.Fact, data []byte) *model.Event {
	e := &model.Event{Topic: f.Topic, Key: f.Key, Version: f.Version, Schema: f.Schema, Time: eventTime(), Data: data}
	model.SetEnvelope(e, model.EnvelopeOfContext(ctx))
	return e
}

// prepareDelivery returns the names under which the deliveries of e are stored. It also tells the watchers of e about removed fields.
func (o *Outbox) prepareDelivery(t *topic, e *model.Event) (subscribers []string) {
	e.RemovedFields = o.ports.History.RemovedFields(e.Topic)
	return o.ports.History.Recipients(e.Topic, t.subscribers)
}

// traceOnCommit extends an after-commit callback, so that it adds the event to the trace of ctx. An event that is rolled back is left out.
func traceOnCommit(ctx context.Context, e *model.Event, committed func([]model.Delivery)) func([]model.Delivery) {
	span, published := tracedetail.Start(ctx, tracedetail.Event, e.Topic), time.Now()
	span.SetAttributes(model.KeySpanAttrs(e.Key)...)
	return func(deliveries []model.Delivery) {
		span.SetAttributes(tracedetail.EventKey.String(e.ID)) // on PostgreSQL, the commit assigns the ID
		span.End(trace.WithTimestamp(published))
		committed(deliveries)
	}
}

// PublishAt sets a timer in the transaction that ctx belongs to, as events.Outbox.PublishAt describes.
func (o *Outbox) PublishAt(ctx context.Context, at time.Time, f contract.Fact) error {
	data, err := o.validateAndEncode(ctx, f)
	if err != nil {
		return err
	}
	key, err := o.tenant.Key(ctx, f.Topic, f.Key)
	if err != nil {
		return err
	}
	if _, err := o.dropFormerTimer(ctx, f.Topic, f.Key); err != nil {
		return err
	}
	t := model.Timer{Topic: f.Topic, Key: key, Due: o.clock.dueTime(at).UTC().Truncate(time.Microsecond), Version: f.Version, Schema: f.Schema, Data: data}
	model.SetTimerEnvelope(&t, model.EnvelopeOfContext(ctx))
	committed := func() { o.timers.wakeIfDueBeforeNextCheck(t.Due) }
	if !tracedetail.Wanted(ctx) {
		return o.ports.Timers.SetTimer(ctx, t, committed)
	}
	span := tracedetail.Start(ctx, tracedetail.Timer, t.Topic)
	setAt := time.Now()
	span.SetAttributes(model.KeySpanAttrs(t.Key)...)
	span.SetAttributes(attribute.Stringer("holon.delay", max(at.Sub(setAt), 0).Round(time.Second)))
	return o.ports.Timers.SetTimer(ctx, t, func() {
		span.End(trace.WithTimestamp(setAt)) // only now, so that the trace leaves out a timer that is rolled back
		committed()
	})
}

// Cancel removes a timer in the transaction that ctx belongs to, and reports whether it was still waiting.
func (o *Outbox) Cancel(ctx context.Context, topic contract.AnyTopic, key string) (bool, error) {
	if !callctx.InTransaction(ctx) {
		return false, fmt.Errorf("cancel %s: not inside a transaction: use the context that the write function was given", topic.Info().Name)
	}
	name := topic.Info().Name
	stored, err := o.tenant.Key(ctx, name, key)
	if err != nil {
		return false, err
	}
	hadFormer, err := o.dropFormerTimer(ctx, name, key)
	if err != nil {
		return false, err
	}
	existed, err := o.ports.Timers.DropTimer(ctx, name, stored)
	return existed || hadFormer, err
}

// dropFormerTimer removes the timer that release 0.6 has stored under another form of an author's key, and reports whether it existed.
func (o *Outbox) dropFormerTimer(ctx context.Context, topic, key string) (bool, error) {
	former, differs := o.tenant.FormerKey(ctx, key)
	if !differs || (o.ports.Shared && !tenancy.IsText(former)) {
		return false, nil
	}
	return o.ports.Timers.DropTimer(ctx, topic, former)
}

// publishTimer publishes the event of a due timer.
func (o *Outbox) publishTimer(ctx context.Context, timer model.Timer) error {
	if o.ports.Closed.OwnsKey(timer.Key) {
		return nil
	}
	t := o.topics[timer.Topic]
	key := tenancy.Repair(timer.Key)
	e := &model.Event{Topic: timer.Topic, Key: key, Version: timer.Version, Schema: timer.Schema, Time: eventTime(), Data: timer.Data}
	model.SetEnvelope(e, model.EnvelopeOfTimer(&timer))
	if o.stagesEvents {
		return o.ports.Staging.Stage(ctx, e)
	}
	return o.ports.Log.Append(ctx, e, o.prepareDelivery(t, e), t.afterCommitCallback(e))
}

// eventTime returns the current time with the precision that the log stores.
func eventTime() time.Time { return time.Now().UTC().Truncate(time.Microsecond) }

// validateAndEncode checks that the module may publish the event f now, and returns its JSON payload.
func (o *Outbox) validateAndEncode(ctx context.Context, f contract.Fact) ([]byte, error) {
	switch {
	case !callctx.InTransaction(ctx):
		return nil, fmt.Errorf("publish %s: not inside a transaction: use the context that the write function was given", f.Topic)
	case o.topics[f.Topic] == nil:
		return nil, fmt.Errorf("publish %q: module %s has no such topic", f.Topic, o.module)
	case o.ports.Closed.Owns("", callctx.EncodedValuesOf(ctx)): // also for an exempt context, because the event would be dropped
		return nil, closedtenants.ErrErased
	}
	if needsCapacityCheck(ctx) {
		if err := o.checkCapacityAndCountRefusal(o.tenant.Of(ctx)); err != nil {
			return nil, err
		}
	}
	return EncodeFact(f)
}

// EncodeFact checks the key and the size of an event, and returns its JSON payload.
func EncodeFact(f contract.Fact) ([]byte, error) {
	if f.Key == "" {
		return nil, fmt.Errorf("publish %s: the event has no key", f.Topic)
	}
	data, err := payload.Marshal(f.Event)
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", f.Topic, err)
	}
	if len(data) > model.MaxPayload {
		return nil, status.New(status.TooLarge, "event_too_large", "the event %s has %d bytes, but the limit is %d (256 KiB): "+
			"send less data, or store the data and publish only its ID", f.Topic, len(data), model.MaxPayload)
	}
	return data, nil
}

// checkCapacityAndCountRefusal returns an error if the backlog is full or the disk is low, and counts that refusal in the metrics.
func (o *Outbox) checkCapacityAndCountRefusal(t tenancy.Tenant) error {
	err := o.checkCapacity(t)
	if err != nil {
		o.refusedTotal.Inc()
	}
	return err
}

// checkCapacity returns an error if the backlog is full for a tenant, which may be missing, or if the disk is low.
func (o *Outbox) checkCapacity(t tenancy.Tenant) error {
	if open := o.backlog.open.Load(); o.backlog.isFullFor(t, open) {
		return backlogFullError("module %s refuses writes: %d of its deliveries are waiting (delivery.max_backlog)", o.module, open)
	}
	return o.disk.errorIfAlmostFull()
}

// SetStateProvider sets the function that returns the module's current state. A restore from a backup may lose events that subscribers
// have already handled. The outbox then repairs these subscribers by sending them the current state. Call SetStateProvider before
// Start.
func (o *Outbox) SetStateProvider(p model.StateProvider) { o.relay.SetStateProvider(p) }

// Start starts the relay, the timers and the other background work. An outbox is started only once: a module that restarts gets a new
// outbox.
func (o *Outbox) Start(ctx context.Context) error {
	if err := o.relay.PrepareRestoreDetection(ctx); err != nil {
		return err
	}
	o.disk.start()
	o.metrics.addOutbox(o)
	flushCtx := context.WithoutCancel(ctx)
	ctx, cancel := context.WithCancel(flushCtx)
	var running wake.InFlight
	indexes := func(ctx context.Context) { o.ports.Log.MaintainIndexes(ctx, o.log) }
	for _, run := range []func(context.Context){o.relay.Run, o.backlog.run, o.timers.run, o.mover.run, o.disk.run, o.cleanUpEvents, indexes} {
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
		o.relay.FlushResults(flushCtx)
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
	o.cleanUpAsLeader(ctx, "events", o.settings.Keep, o.ports.Log.Forget)
}

// cleanUpAsLeader periodically deletes rows that are older than retention, until ctx ends. Only one node of the module, its leader,
// deletes rows; the other nodes skip each round.
func (o *Outbox) cleanUpAsLeader(ctx context.Context, rowKind string, retention time.Duration, remove model.DeleteExpiredFunc) {
	model.DeleteExpiredPeriodically(ctx, o.clock.now, o.log, rowKind, retention, func(ctx context.Context, before time.Time, limit int) (int, error) {
		if !o.IsLeader() {
			return 0, nil
		}
		return remove(ctx, before, limit)
	})
}

// Hold pauses the delivery of events, and waits until the outstanding responses have arrived or ctx ends. A later Stop then has
// nothing to wait for. Publish keeps working. Call Resume to continue, even if Hold has failed.
func (o *Outbox) Hold(ctx context.Context) error { return o.relay.PauseSending(ctx) }

// Resume continues the delivery of events after [Outbox.Hold] has paused it. The waiting deliveries are sent at once.
func (o *Outbox) Resume() { o.relay.ResumeSending() }

// SetDraining(true) pauses the delivery of events from this node, and SetDraining(false) resumes it at once. It may be called before
// Start.
//
// Deliveries in flight finish. The others wait in order, and no failed attempt is counted. Publish keeps working. On PostgreSQL, the
// module's other nodes take over this node's deliveries and timers within two seconds.
func (o *Outbox) SetDraining(draining bool) { o.relay.SetDraining(draining) }

// Module returns the name of the module.
func (o *Outbox) Module() string { return o.module }

// IsLeader reports whether this node is the module's leader, the one node that fires timers and deletes old events. For some seconds
// after a node has died or was frozen, there may be no leader, or two.
func (o *Outbox) IsLeader() bool { return o.relay.IsLeader() }

// Backlog counts the unfinished deliveries of each subscriber. Subscribers without a backlog are listed too. It reads every unfinished
// delivery, so it is slow for a large backlog.
func (o *Outbox) Backlog(ctx context.Context) ([]model.Backlog, error) {
	return o.backlog.countInLog(ctx)
}

// CountOpenByKey counts the waiting, running and retrying deliveries to a subscriber, for each stored key.
func (o *Outbox) CountOpenByKey(ctx context.Context, subscriber string) (map[string]int, error) {
	keyOfEvent := make(map[string]string) // a delivery may change its state between the two reads
	for _, state := range []model.State{model.Waiting, model.Retrying} {
		entries, err := o.ports.Admin.List(ctx, model.Filter{Subscriber: subscriber, State: state})
		if err != nil {
			return nil, fmt.Errorf("count the deliveries to %s: %w", subscriber, err)
		}
		for _, e := range entries {
			keyOfEvent[e.Event.ID] = e.Event.Key
		}
	}
	counts := make(map[string]int)
	for _, key := range keyOfEvent {
		counts[key]++
	}
	return counts, nil
}

// Disk returns the result of the last check of the disk that holds the module's store. It never blocks.
func (o *Outbox) Disk() DiskState {
	s := o.disk.state()
	s.Elsewhere = o.ports.Shared
	return s
}

// RelayStates returns the state of the deliveries to each subscriber, sorted by subscriber.
func (o *Outbox) RelayStates() []relay.RelayState { return o.relay.SubscriberStates() }

// Retry sends the matching deliveries again at once, resets their attempt counts, and returns their number. It applies to deliveries
// that wait for a retry or are parked as dead letters. It refuses overtaken ones, as [Admin.Retry] describes.
func (o *Outbox) Retry(ctx context.Context, f model.Filter, accept ...string) (int, error) {
	n, refused, err := o.retry(ctx, f, accept)
	return n, cmp.Or(err, retryRefusal(refused, n))
}

func (o *Outbox) retry(ctx context.Context, f model.Filter, accept model.Accept) (n int, refused []model.Overtaken, err error) {
	deliveries, refused, err := o.ports.Admin.Retry(ctx, f, model.RetryRules{Accept: accept, FindOvertaken: o.relay.FindOvertaken})
	o.relay.OnRetry(f.Subscriber, deliveries)
	return len(deliveries), refused, o.recountAfterCommand(ctx, "retry", err)
}

// Drop permanently removes the matching unfinished deliveries, and returns their number.
func (o *Outbox) Drop(ctx context.Context, f model.Filter) (int, error) {
	ids, err := o.ports.Admin.Drop(ctx, f)
	o.relay.OnDrop(ids)
	return len(ids), o.recountAfterCommand(ctx, "drop", err)
}

// OnTenantDeleted updates the relay's queues and the backlog after the deliveries of a closed tenant were deleted from the log.
func (o *Outbox) OnTenantDeleted(ctx context.Context) error {
	o.relay.DropClosedTenants()
	return o.backlog.recount(ctx)
}

// Replay creates a new delivery to one subscriber for each matching event in the log, and returns their number.
func (o *Outbox) Replay(ctx context.Context, subscriber, replayID string, f model.Filter) (int, error) {
	topics := o.topicsToReplay(subscriber, f)
	if len(topics) == 0 {
		return 0, nil
	}
	admit := func() error { return o.checkCapacityAndCountRefusal(tenancy.Tenant{}) }
	if o.relay.IsOutlet(subscriber) { // an outlet's deliveries do not count towards the backlog
		admit = o.disk.errorIfAlmostFull
	}
	if err := admit(); err != nil {
		return 0, err
	}
	n, err := o.ports.Admin.Replay(ctx, subscriber, replayID, topics, f, o.relay.Enqueue)
	return n, o.recountAfterCommand(ctx, "replay", err)
}

func (o *Outbox) topicsToReplay(subscriber string, f model.Filter) (topics []string) {
	for _, name := range slices.Sorted(maps.Keys(o.topics)) {
		if slices.Contains(o.topics[name].subscribers, subscriber) && (f.Topic == "" || f.Topic == name) {
			topics = append(topics, name)
		}
	}
	return topics
}

// checkReplayOrder refuses a replay that would send an outlet an overtaken event for the first time. Any other subscriber has declared, by
// being Replayable, that the order does not matter.
func (o *Outbox) checkReplayOrder(ctx context.Context, f model.Filter, accept model.Accept) error {
	topics := o.topicsToReplay(f.Subscriber, f)
	if len(topics) == 0 || !o.relay.IsOutlet(f.Subscriber) || accept.AllowsAllOf(f.Subscriber) {
		return nil
	}
	overtaken, err := o.ports.Admin.OvertakenInReplay(ctx, f.Subscriber, topics, f, accept)
	return cmp.Or(err, replayRefusal(overtaken))
}

// recountAfterCommand counts the backlog again after an operator's command has changed deliveries. err is the command's result. If err
// is not nil, recountAfterCommand only wraps and returns it.
func (o *Outbox) recountAfterCommand(ctx context.Context, command string, err error) error {
	if err != nil {
		return fmt.Errorf("%s events of %s: %w", command, o.module, err)
	}
	return o.backlog.recount(ctx)
}
