package relay

import (
	"context"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/delivery/reconcile"
	"holon/transport/runtime/wake"
)

// Config is what a Relay needs. The relay and its parts only read it.
type Config struct {
	// Module is the module's name, Release the program's version, and Boot a unique id of this start of the node. These fields,
	// Outlets and Inlets are copied from delivery.OutboxParams, which has the details.
	Module, Release, Boot string
	Outlets               map[string]int
	Inlets                []string
	// StagesEvents is true if the module's events pass through a staging table.
	StagesEvents bool
	// HasTenants is true if the module's event keys belong to tenants.
	HasTenants bool
	// Subscribers lists the subscribers of the module's topics. Topics has the sorted names of those topics for each subscriber.
	Subscribers []contract.Subscriber
	Topics      map[string][]string

	Ports     *model.Ports
	Publisher model.Publisher
	// Interceptor may take the place of the subscriber for some events, and then returns true. It may be nil.
	Interceptor func(context.Context, *model.Event) (intercepted bool, err error)
	// KeyOfParkedMessage returns the stored key that a retry would give to an inlet's bad message, or "". It may be nil.
	KeyOfParkedMessage func(*model.Event) string
	Settings           model.Settings
	Log                *slog.Logger
	// Metrics returns the metrics of a subscriber.
	Metrics func(subscriber string) Metrics

	// OpenDeliveries is the outbox's estimate of how many deliveries are waiting. On SQLite the relay keeps it up to date between the
	// periodic counts.
	OpenDeliveries *atomic.Int64
	// LogChanged is signaled after each commit that adds to the log.
	LogChanged *wake.Signal
	// OnNextTimer is called every second on PostgreSQL with the due time of the earliest timer, which another node may have set.
	OnNextTimer func(due time.Time)
}

// reaches reports whether this node can send to a subscriber that it knows.
func (c *Config) reaches(subscriber string) bool {
	_, isOutlet := c.Outlets[subscriber]
	return isOutlet || len(c.Publisher.Instances(subscriber)) > 0
}

// Relay delivers the events of one module to all their subscribers.
type Relay struct {
	cfg *Config
	// subscribers has the delivery loop of each subscriber. outlets has extra state for the subscribers that are external systems.
	// Neither map changes after New.
	subscribers map[string]*subscriberRelay
	outlets     map[string]*outlet
	coordinator coordinator
	results     *resultWriter
	// sends counts the running Publish calls. It refuses new calls while the relay is paused.
	sends wake.InFlight
	// draining is true while this node sends nothing and leaves its deliveries to the module's other nodes.
	draining atomic.Bool
	// movingTime is true while SetMovingTime has paused the relay.
	movingTime atomic.Bool
}

// New returns a relay that accepts committed deliveries at once, and sends them while Run runs.
func New(cfg Config) *Relay {
	r := &Relay{cfg: &cfg, subscribers: make(map[string]*subscriberRelay), outlets: make(map[string]*outlet)}
	r.coordinator = singleNodeCoordinator{r.cfg}
	engine := sqliteLimits
	if cfg.Ports.Shared {
		engine, r.coordinator = postgresLimits, newLeaseCoordinator(r.cfg, &r.draining, r.outlets)
	}
	r.results = newResultWriter(r.cfg, engine)
	for _, s := range cfg.Subscribers {
		r.addSubscriber(s, engine)
	}
	return r
}

// SetInterceptor sets Config.Interceptor and Config.KeyOfParkedMessage. It must be called before Run.
func (r *Relay) SetInterceptor(fn func(context.Context, *model.Event) (bool, error), keyOfParkedMessage func(*model.Event) string) {
	r.cfg.Interceptor = fn
	r.cfg.KeyOfParkedMessage = keyOfParkedMessage
}

// addSubscriber creates the queue, the reader, the sender and the delivery loop for one subscriber.
func (r *Relay) addSubscriber(s contract.Subscriber, lim deliveryLimits) {
	cfg, q := r.cfg, newQueue()
	_, isOutlet := cfg.Outlets[s.Name]
	q.keys.hasTenants = cfg.HasTenants
	q.keys.backsOffByTenant = cfg.HasTenants && !isOutlet // all tenants have the same receiver
	if s.Retry == nil {
		s.Retry = cfg.Settings.Retry
	}
	reader := r.coordinator.newReader(newReaderBase(cfg, s, q))
	rec := &resultRecorder{
		cfg: cfg, subscriber: s.Name, queue: q, reader: reader, results: r.results, metrics: cfg.Metrics(s.Name),
		estimatesBacklog: !isOutlet && !cfg.Ports.Shared, retryDelays: s.Retry,
	}
	var dest destination = defaultDestination{}
	if limits := jobs.LimitsOf(s); !limits.IsBatched() {
		dest = newJobDestination(q, func() []string { return cfg.Publisher.Instances(s.Name) }, limits)
		lim = deliveryLimitsForJobs(limits.Total)
		if cfg.Ports.Shared { // polls return only small events, and reading each alone would cost as much as the rest of its job
			q.keys.loadedLimit = maxQueued
		}
		if topics := cfg.Topics[s.Name]; len(topics) > 1 {
			for _, topic := range topics {
				q.keys.groups = append(q.keys.groups, newSendGroup(topic))
			}
		}
	}
	if isOutlet {
		r.outlets[s.Name] = newOutlet(dest, rec)
		dest = r.outlets[s.Name]
	}
	pub := newPausablePublisher(cfg, s.Name, &r.sends, &r.draining)
	r.subscribers[s.Name] = newSubscriberRelay(s, lim, newSender(rec, dest, pub), r.coordinator, r.Enqueue)
}

// SetStateProvider sets the function that returns the module's current state, which repairs subscribers after a restore from a backup.
// Call it before Run.
func (r *Relay) SetStateProvider(p model.StateProvider) {
	for _, s := range r.subscribers {
		s.reconciler.State = p
	}
}

// PrepareRestoreDetection records which event is the newest in the log when the module starts. After a restore from a backup, that record shows where
// events may have been lost. Call it before Run.
func (r *Relay) PrepareRestoreDetection(ctx context.Context) error {
	if err := r.cfg.Ports.Reconcile.RecordStart(ctx); err != nil {
		return err
	}
	for _, s := range r.subscribers {
		if err := s.reconciler.SetCheckpoint(ctx, ""); err != nil {
			return err
		}
	}
	return nil
}

// Run delivers until ctx ends, and returns when all responses have arrived. Call FlushResults afterwards.
func (r *Relay) Run(ctx context.Context) {
	var running sync.WaitGroup
	running.Go(func() { r.coordinator.run(ctx) })
	for _, s := range r.subscribers {
		running.Go(func() { s.run(ctx) })
	}
	r.results.run(ctx)
	running.Wait()
}

// FlushResults writes the results of finished deliveries that are still in memory to the log. Call it after Run has returned.
func (r *Relay) FlushResults(ctx context.Context) { r.results.flushAll(ctx) }

// OnCommit passes the deliveries of a newly committed event to the relay. It never blocks, because it may run in the database's writer
// goroutine.
func (r *Relay) OnCommit(deliveries []model.Delivery) {
	for _, d := range deliveries {
		if s := r.subscribers[d.Subscriber]; s != nil { // otherwise a replica of another release delivers it
			s.recorder.adjustBacklogEstimate(1)
		}
	}
	r.Enqueue(deliveries)
}

// Enqueue passes newly committed deliveries to their subscribers' queues. Unlike OnCommit, it does not update the estimate of how many
// deliveries are waiting. Replays call it instead of OnCommit.
func (r *Relay) Enqueue(deliveries []model.Delivery) {
	for _, d := range deliveries {
		if s := r.subscribers[d.Subscriber]; s != nil {
			s.reader.onCommit(d)
		}
	}
	r.cfg.LogChanged.Send()
}

// PauseSending stops sending, and waits for the outstanding responses or until ctx ends.
func (r *Relay) PauseSending(ctx context.Context) error {
	r.sends.Close()
	return r.sends.Wait(ctx)
}

// ResumeSending undoes PauseSending, and sends the waiting deliveries at once.
func (r *Relay) ResumeSending() {
	r.sends.Open()
	r.RetryNow(func(string) bool { return true })
}

// SetDraining(true) stops sending, and leaves this node's deliveries to the module's other nodes. SetDraining(false) resumes at once.
func (r *Relay) SetDraining(draining bool) {
	r.draining.Store(draining)
	if !draining {
		r.RetryNow(func(string) bool { return true })
	}
}

// IsDraining returns the argument of the last SetDraining.
func (r *Relay) IsDraining() bool { return r.draining.Load() }

// RetryNow makes the relay retry at once for the matching subscribers. It ends the backoff of each subscriber's queue, and of the
// single deliveries that the subscriber has postponed.
func (r *Relay) RetryNow(matches func(subscriber string) bool) {
	for name, s := range r.subscribers {
		if matches(name) {
			s.queue.retryNow()
		}
	}
}

// OnRetry updates the in-memory queues after an operator's retry command has reset these deliveries in the log. subscriber is empty if
// the command applied to all subscribers.
func (r *Relay) OnRetry(subscriber string, deliveries []model.Delivery) {
	retried := model.BySubscriber(deliveries)
	for name, s := range r.subscribers {
		if subscriber == "" || subscriber == name {
			s.reader.onRetry(retried[name], r.results)
		}
	}
}

// OnDrop updates the queues after an operator has removed these deliveries from the log.
func (r *Relay) OnDrop(ids []int64) {
	set := make(map[int64]bool, len(ids))
	for _, id := range ids {
		set[id] = true
	}
	for _, s := range r.subscribers {
		s.reader.onDrop(set)
	}
}

// IsOutlet reports whether a subscriber is an external system (an outlet). For a subscriber that is no longer configured, it decides
// by the name's prefix.
func (r *Relay) IsOutlet(subscriber string) bool {
	if r.subscribers[subscriber] != nil {
		return r.outlets[subscriber] != nil
	}
	return strings.HasPrefix(subscriber, outletPrefix)
}

// IsLeader reports whether this node is the module's leader, the one node that fires timers and deletes old events.
func (r *Relay) IsLeader() bool { return r.coordinator.isLeader() }

// ReadsInlet reports whether this node is the one chosen to read an inlet, an external source of messages.
func (r *Relay) ReadsInlet(inlet string) bool { return r.coordinator.readsInlet(inlet) }

// NodesMissingFromBacklogEstimate returns how many nodes add deliveries without updating this node's estimate of the backlog. Their deliveries appear
// only at the next periodic count. On PostgreSQL these are all nodes of the module. On SQLite the result is 0.
func (r *Relay) NodesMissingFromBacklogEstimate() int {
	return r.coordinator.nodesMissingFromBacklogEstimate()
}

// KnowsReplicas reports whether this node knows now which nodes deliver from the log.
func (r *Relay) KnowsReplicas() bool {
	_, ok := r.coordinator.replicas()
	return ok
}

// IsKnownToAnyReplica reports whether this node has a subscriber, or another node that delivers from the log says that it has.
func (r *Relay) IsKnownToAnyReplica(subscriber string) bool {
	all, _ := r.coordinator.replicas()
	return r.subscribers[subscriber] != nil || slices.ContainsFunc(all, func(l *lease) bool { return l.has(subscriber) })
}

// Subscribers returns the names of the subscribers, sorted.
func (r *Relay) Subscribers() []string { return slices.Sorted(maps.Keys(r.subscribers)) }

// SubscriberStates returns, for each subscriber, whether its deliveries are paused and why.
func (r *Relay) SubscriberStates() []RelayState {
	states := []RelayState{}
	for _, name := range r.Subscribers() {
		states = append(states, r.subscribers[name].state())
	}
	return states
}

// Comparison returns the progress of the comparison of the log with a subscriber, or nil if this node is running none.
func (r *Relay) Comparison(subscriber string) *reconcile.Comparison {
	if s := r.subscribers[subscriber]; s != nil {
		return s.reconciler.Progress()
	}
	return nil
}

// Traffic returns how many events one subscriber has received and how many are waiting. lastBacklog is that subscriber's backlog from the
// last periodic count.
func (r *Relay) Traffic(lastBacklog model.Backlog) Traffic {
	return r.subscribers[lastBacklog.Subscriber].traffic(lastBacklog)
}

// AddUnsavedFailures brings a list of deliveries that was read from the log up to date. It adds the attempt counts and errors of
// recent failures that the relay has not saved yet.
func (r *Relay) AddUnsavedFailures(entries []model.Entry) { r.results.addUnsavedFailures(entries) }

// RunningJobs asks a subscriber which jobs it is running, for any publisher. The request may also cancel one.
func (r *Relay) RunningJobs(ctx context.Context, subscriber string, req model.JobRequest) ([]model.RunningJob, error) {
	if s := r.subscribers[subscriber]; s == nil || !s.dest.runsJobs() || len(r.cfg.Publisher.Instances(subscriber)) == 0 {
		return nil, nil
	}
	return model.RequestJobs(ctx, r.cfg.Publisher, subscriber, req)
}

// SetMovingTime keeps the relay from sending while a test moves time. A timer that becomes due could otherwise cause a retry or another
// timer, whose wait would be shortened too.
func (r *Relay) SetMovingTime(isMoving bool) {
	wasMoving := r.movingTime.Swap(isMoving)
	if isMoving {
		r.sends.Close()
	} else if wasMoving {
		r.ResumeSending()
	}
}

// ShortenWaits makes the deliveries in memory due earlier, for a test that moves time. It returns the time until the next retry, or 0
// while there is work to do. backlog is a new count of the log.
func (r *Relay) ShortenWaits(by time.Duration, backlog []model.Backlog) (next time.Duration) {
	next = math.MaxInt64
	for _, b := range backlog {
		if s := r.subscribers[b.Subscriber]; s != nil {
			next = min(next, s.queue.shortenWaits(by, b.Open))
		} else if strings.HasPrefix(b.Subscriber, model.StagedPrefix) {
			next = 0
		}
	}
	if r.results.countUnsaved() > 0 {
		return 0
	}
	return next
}

// SetQueueLimit sets how many deliveries of each subscriber are kept in memory. It is for tests, which call it before Run.
func (r *Relay) SetQueueLimit(limit int) {
	for _, s := range r.subscribers {
		s.queue.keys.limit = limit
	}
}
