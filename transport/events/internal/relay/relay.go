// Package relay delivers the events of one module's log to their subscribers. It is holon's machinery; events.Outbox owns one [Relay].
//
// A Relay has one subscriberRelay for each subscriber (subscriber.go). That is a loop which moves deliveries through these parts, in order:
//
//   - The reader (reader.go) brings open deliveries from the log into the queue: cursorReader on SQLite, pollReader (poll.go) on PostgreSQL.
//   - The queue (queue.go) keeps the deliveries of each key in order, and backs off while the subscriber accepts nothing.
//   - The sender (sender.go) publishes a batch and interprets the response.
//   - The recorder (results.go) decides whether a delivery is done, retried or parked, and the resultWriter saves that in the log.
//
// The destination (destination.go) adapts the loop to the kind of subscriber: plainDestination, jobSpreader, or outlet (outlet.go). The
// coordinator (membership.go) decides which part of the log this node delivers: singleNode on SQLite, membership on PostgreSQL.
//
// # Locks
//
// queue.mu guards a subscriber's queue, its queued deliveries, and the mutable fields of its reader and its destination. It is never held
// during a call of the store or of Publish. The locks of the resultWriter, of a model.Outage and of Relay.sends may be taken while it is
// held, never the other way round. Config.Instances is also called while it is held.
package relay

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/contract"
	"holon/transport/events/internal/model"
	"holon/transport/wake"
)

// Config is what a Relay needs. The relay and its parts only read it.
type Config struct {
	// events.OutboxParams documents Module, Release, Boot, Outlets and Inlets.
	Module, Release, Boot string
	Outlets               map[string]int
	Inlets                []string
	// Subscribers lists the subscribers of the module's topics. Topics has the sorted names of those topics for each subscriber.
	Subscribers []contract.Subscriber
	Topics      map[string][]string

	Store     *model.Ports
	Publisher model.Publisher
	// Instances lists the instances of a subscriber's module that accept new jobs. It must not block or call the relay.
	Instances func(subscriber string) []string
	Settings  model.Settings
	Log       *slog.Logger
	// Metrics returns the metrics of a subscriber, and DroppedCounter the counter of an outlet's dropped deliveries.
	Metrics        func(subscriber string) Metrics
	DroppedCounter func(outlet string) prometheus.Counter

	// OpenDeliveries is the outbox's estimate of its backlog. On SQLite the relay adjusts it between two counts.
	OpenDeliveries *atomic.Int64
	// LogChanged is signaled after each commit that adds to the log.
	LogChanged *wake.Signal
	// OnNextTimer is called after each heartbeat with the time of the log's first timer, which another node may have set.
	OnNextTimer func(due time.Time)
}

// Relay delivers the events of one module to all their subscribers.
type Relay struct {
	cfg *Config
	// subscribers and outlets do not change after New. An outlet is in both maps.
	subscribers map[string]*subscriberRelay
	outlets     map[string]*outlet
	coordinator coordinator
	results     *resultWriter
	// sends counts the running calls of Publish. It is closed between Hold and Resume.
	sends wake.InFlight
	// draining is true while this node sends nothing and leaves its shards to other nodes.
	draining atomic.Bool
}

// New returns a relay that accepts committed deliveries at once, and sends them while Run runs.
func New(cfg Config) *Relay {
	r := &Relay{cfg: &cfg, subscribers: make(map[string]*subscriberRelay), outlets: make(map[string]*outlet), coordinator: singleNode{}}
	engine := sqliteLimits
	if cfg.Store.Shared {
		engine, r.coordinator = postgresLimits, newMembership(r.cfg, &r.draining, r.outlets)
	}
	r.results = newResultWriter(r.cfg, engine)
	for _, s := range cfg.Subscribers {
		r.addSubscriber(s, engine)
	}
	return r
}

// addSubscriber builds the parts that deliver to one subscriber, and chooses its destination.
func (r *Relay) addSubscriber(s contract.Subscriber, lim limits) {
	cfg, q := r.cfg, newQueue()
	maxBacklog, isOutlet := cfg.Outlets[s.Name]
	reader := r.coordinator.newReader(newReaderBase(cfg, s.Name, q))
	rec := &recorder{
		cfg: cfg, subscriber: s.Name, queue: q, reader: reader, results: r.results, metrics: cfg.Metrics(s.Name),
		estimatesBacklog: !isOutlet && !cfg.Store.Shared,
	}
	var dest destination = plainDestination{}
	if n := model.ConcurrencyOf(s); n > 0 {
		dest, lim = newJobSpreader(q, func() []string { return cfg.Instances(s.Name) }, n), jobLimits(n)
	}
	if isOutlet {
		r.outlets[s.Name] = newOutlet(dest, maxBacklog, rec)
		dest = r.outlets[s.Name]
	}
	pub := newGuardedPublisher(cfg, s.Name, &r.sends, &r.draining)
	r.subscribers[s.Name] = newSubscriberRelay(s, lim, newSender(rec, dest, pub), r.Enqueue)
}

// SetStateProvider sets the source of current state for corrections after a restore. Call it before Run.
func (r *Relay) SetStateProvider(p model.StateProvider) {
	for _, s := range r.subscribers {
		s.reconciler.State = p
	}
}

// Prepare records in the log that a new run begins, which the reconciliation after a restore relies on. Call it before Run.
func (r *Relay) Prepare(ctx context.Context) error {
	if err := r.cfg.Store.Reconcile.Resume(ctx); err != nil {
		return err
	}
	for _, s := range r.subscribers {
		if err := s.reconciler.SetCheckpoint(ctx, ""); err != nil {
			return err
		}
	}
	return nil
}

// Run delivers until ctx ends, and returns when all responses have arrived. Call Flush afterwards.
func (r *Relay) Run(ctx context.Context) {
	var running sync.WaitGroup
	running.Go(func() { r.coordinator.run(ctx) })
	for _, s := range r.subscribers {
		running.Go(func() { s.run(ctx) })
	}
	r.results.run(ctx)
	running.Wait()
}

// Flush saves the results that Run has left unsaved.
func (r *Relay) Flush(ctx context.Context) { r.results.flushAll(ctx) }

// OnCommit receives the deliveries of a new event after its commit. The store's writer calls it, so it never blocks.
func (r *Relay) OnCommit(deliveries []model.Delivery) {
	for _, d := range deliveries {
		r.subscribers[d.Subscriber].recorder.addOpen(1)
	}
	r.Enqueue(deliveries)
}

// Enqueue is like OnCommit, but for replays, which do not count towards the backlog.
func (r *Relay) Enqueue(deliveries []model.Delivery) {
	for _, d := range deliveries {
		if s := r.subscribers[d.Subscriber]; s != nil {
			s.reader.onCommit(d)
		}
	}
	r.cfg.LogChanged.Send()
}

// Hold stops sending, and waits for the outstanding responses or until ctx ends.
func (r *Relay) Hold(ctx context.Context) error {
	r.sends.Close()
	return r.sends.Wait(ctx)
}

// Resume undoes Hold, and sends the waiting deliveries at once.
func (r *Relay) Resume() {
	r.sends.Open()
	r.RetryNow(func(string) bool { return true })
}

// SetDraining stops sending and gives this node's shards up, or undoes that at once.
func (r *Relay) SetDraining(on bool) {
	r.draining.Store(on)
	if !on {
		r.RetryNow(func(string) bool { return true })
	}
}

// RetryNow ends the backoff of the matching subscribers, and that of their postponed deliveries.
func (r *Relay) RetryNow(matches func(subscriber string) bool) {
	for name, s := range r.subscribers {
		if matches(name) {
			s.queue.retryNow()
		}
	}
}

// OnRetry updates the queues after an operator's retry has reset these deliveries in the log. subscriber is empty if the command named none.
func (r *Relay) OnRetry(subscriber string, deliveries []model.Delivery) {
	for name, s := range r.subscribers {
		if subscriber != "" && subscriber != name {
			continue
		}
		ids := make(map[int64]bool)
		for _, d := range deliveries {
			if d.Subscriber == name {
				ids[d.ID] = true
			}
		}
		s.reader.onRetry(ids)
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

// TrimOutlets drops the oldest deliveries of each outlet that exceeds its limit.
func (r *Relay) TrimOutlets(ctx context.Context, backlog []model.Backlog) {
	for _, b := range backlog {
		if o := r.outlets[b.Subscriber]; o != nil {
			o.trim(ctx, b)
		}
	}
}

// IsOutlet reports whether a subscriber is an outlet, or is named like one that is no longer configured.
func (r *Relay) IsOutlet(subscriber string) bool {
	if r.subscribers[subscriber] != nil {
		return r.outlets[subscriber] != nil
	}
	return strings.HasPrefix(subscriber, outletPrefix)
}

// IsLeader reports whether this node does the work that only one node of the module should do.
func (r *Relay) IsLeader() bool { return r.coordinator.isLeader() }

// ReadsInlet reports whether this node reads an inlet on behalf of all nodes that have it.
func (r *Relay) ReadsInlet(inlet string) bool { return r.coordinator.readsInlet(inlet) }

// UncountedWriters returns how many nodes add deliveries that the backlog shows only after its next count. That is 0 on SQLite.
func (r *Relay) UncountedWriters() int { return r.coordinator.uncountedWriters() }

// Subscribers returns the names of the subscribers, sorted.
func (r *Relay) Subscribers() []string { return slices.Sorted(maps.Keys(r.subscribers)) }

// States returns for each of the Subscribers whether its deliveries are paused, and why.
func (r *Relay) States() []RelayState {
	states := []RelayState{}
	for _, name := range r.Subscribers() {
		states = append(states, r.subscribers[name].state())
	}
	return states
}

// Traffic returns the traffic of one of the Subscribers, given its last counted backlog.
func (r *Relay) Traffic(counted model.Backlog) Traffic {
	return r.subscribers[counted.Subscriber].traffic(counted)
}

// AddUnsavedFailures updates the attempts and reasons of entries with the failures that the relay has not saved in the log yet.
func (r *Relay) AddUnsavedFailures(entries []model.Entry) { r.results.addUnsavedFailures(entries) }

// SetQueueLimit sets how many deliveries of each subscriber are kept in memory. It is for tests, which call it before Run.
func (r *Relay) SetQueueLimit(n int) {
	for _, s := range r.subscribers {
		s.queue.keys.limit = n
	}
}
