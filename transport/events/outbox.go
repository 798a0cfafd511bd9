package events

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/contract"
	"holon/transport/wake"
)

// Outbox announces a module's events. It writes them to the module's event log, and its relay delivers them to the subscribers. A
// constructor can take it if the module has modules.Storage. A module needs only Announce, Later and Cancel; the other methods are for the
// kernel.
type Outbox struct {
	module    string
	release   string
	store     logStore
	publisher publisher
	settings  Settings
	log       *slog.Logger
	metrics   *Metrics
	free      func() (int64, error)
	reusable  func() int64
	// topics and lines are made at wiring and not changed.
	topics map[string]*topic
	lines  map[string]*line
	marks  *marks
	disk   disk
	clock  *Clock
	// share is nil where no other node delivers from the log.
	share *share
	// draining says that the relay hands nothing over, and leaves its share to other nodes.
	draining atomic.Bool
	gate     gate
	// present may be nil.
	present StateProvider
	// refused counts what was not admitted.
	refused prometheus.Counter
	// open is how many deliveries are not done, as admission counts them: without those of outlets, without replays, and
	// near enough between two counts of the backlog. counted is what the last one found.
	open    atomic.Int64
	counted atomic.Pointer[[]Backlog]
	// arrived is how many deliveries this node's inlets have added, and arrivedCounted how many of them the last count included.
	arrived, arrivedCounted atomic.Int64
	// timers are what is to be announced at a time.
	timers timers
	// tell wakes those who follow the log.
	tell wake.Signal

	started atomic.Bool
	stopped atomic.Bool
	stop    func()
	running sync.WaitGroup
}

// topic is one that the module may announce, and who gets it.
type topic struct {
	info        contract.TopicInfo
	subscribers []string
	// committed is what follows when an event of the topic is on disk.
	committed func([]Delivery)
	// watched takes each event after its commit. It is nil for a topic that nobody watches.
	watched func(*Event)
}

// afterCommit returns what follows when this event is on disk.
func (t *topic) afterCommit(e *Event) func([]Delivery) {
	if t.watched == nil {
		return t.committed
	}
	return func(ds []Delivery) {
		t.committed(ds)
		t.watched(e)
	}
}

// OutboxParams are what an Outbox needs.
type OutboxParams struct {
	Module string
	// Topics are those of the module's contract, Subscribers those of every module of the binary, placed or not.
	Topics      []contract.AnyTopic
	Subscribers []contract.Subscriber
	// Store should implement the interface Store.
	Store Log
	// Publisher hands a subscriber's messages over, under the subscriber's name as the topic. It should implement this package's Publisher.
	Publisher message.Publisher
	Settings  Settings
	// Free tells how many bytes the disk below the store has free.
	Free func() (int64, error)
	// Reusable tells how many bytes the store can take in without any of the disk; nil for none.
	Reusable func() int64
	Log      *slog.Logger
	Metrics  *Metrics
	// Clock tells which events are old; nil for one of the outbox's own.
	Clock *Clock
	// Release is the program's version, which messages name; it may be empty.
	Release string
	// Boot is the id of this start of the node, without a comma; empty for one of the outbox's own. Shared logs whose nodes give the
	// same ids choose the same node to deliver to a subscriber.
	Boot string
	// Watched has a function for each topic that is watched. It gets the topic's events after their commit, and must not wait.
	Watched map[string]func(*Event)
	// Outlets has those of the Subscribers that are outside the program, each with the number of deliveries beyond which its oldest are
	// dropped. Their deliveries do not count towards Settings.MaxBacklog.
	Outlets map[string]int
	// Inlets are the names of the module's inlets on this node.
	Inlets []string
}

// NewOutbox checks the topics against the subscribers and returns an outbox that delivers from Start on. Announcing
// works before.
func NewOutbox(p OutboxParams) (*Outbox, error) {
	o := &Outbox{
		module: p.Module, release: p.Release, settings: p.Settings, log: p.Log, free: p.Free, reusable: p.Reusable,
		topics: make(map[string]*topic), lines: make(map[string]*line), clock: p.Clock, metrics: p.Metrics,
	}
	if o.reusable == nil {
		o.reusable = func() int64 { return 0 }
	}
	if o.clock == nil {
		o.clock = NewClock(p.Log)
	}
	var lacks missing
	o.store, o.publisher = adaptLog(p.Store, &lacks), adaptPublisher(p.Publisher, &lacks)
	lacks.warn(p.Log, p.Module, "give NewOutbox an events.Store and an events.Publisher")
	o.share = newShare(o)
	o.disk.last.Store(&look{})
	o.disk.wanted = make(chan struct{}, 1)
	o.timers.wake = make(chan struct{}, 1)
	o.marks, o.refused = newMarks(o), p.Metrics.refusedTotal.WithLabelValues(p.Module)
	var errs []error
	for _, t := range p.Topics {
		info := t.Info()
		errs = append(errs, validateTopic(p.Module, info))
		if o.topics[info.Name] != nil {
			errs = append(errs, fmt.Errorf("module %q has topic %q twice", p.Module, info.Name))
		}
		count := p.Metrics.announced(info.Name)
		o.topics[info.Name] = &topic{info: info, watched: p.Watched[info.Name], committed: func(ds []Delivery) {
			count()
			o.committed(ds)
		}}
	}
	for _, s := range p.Subscribers {
		for _, t := range s.Topics {
			info := t.Info()
			if info.Module() != p.Module {
				continue
			}
			own := o.topics[info.Name]
			if own == nil || own.info != info {
				errs = append(errs, fmt.Errorf("subscriber %q listens to %q, which module %q does not announce so", s.Name, info.Name, p.Module))
				continue
			}
			own.subscribers = append(own.subscribers, s.Name)
			if o.lines[s.Name] == nil {
				o.lines[s.Name] = newLine(o, s)
			}
		}
	}
	for _, t := range o.topics {
		slices.Sort(t.subscribers)
	}
	for name, l := range o.lines {
		l.topics = o.topicsOf(name)
		if limit, ok := p.Outlets[name]; ok {
			counter := p.Metrics.droppedTotal.WithLabelValues(strings.TrimPrefix(name, outletPrefix), p.Module)
			l.outlet = &outlet{limit: limit, counter: counter, behind: o.share != nil}
		}
	}
	if o.share != nil {
		o.share.node = withInlets(nameOf(p.Boot, o.lines), p.Inlets)
	}
	return o, errors.Join(errs...)
}

func validateTopic(module string, info contract.TopicInfo) error {
	switch {
	case info.Module() != module:
		return fmt.Errorf("module %q declares topic %q of %q", module, info.Name, info.Module())
	case info.Schema < 1:
		return fmt.Errorf("topic %q has schema %d; the first is 1", info.Name, info.Schema)
	}
	return contract.Plain(info.Name+" event", info.Event)
}

// Module returns the name of the module.
func (o *Outbox) Module() string { return o.module }

// Start begins to deliver. An outbox is started once: a module that starts again gets a new one.
func (o *Outbox) Start(ctx context.Context) error {
	if log := o.store.compared; log != nil {
		if err := log.Resume(ctx); err != nil {
			return err
		}
	}
	for _, l := range o.lines {
		if err := l.setCheckpoint(ctx, ""); err != nil {
			return err
		}
	}
	o.look() // before anything is admitted, and to say so at once
	o.started.Store(true)
	o.metrics.watch(o)
	last := context.WithoutCancel(ctx)
	ctx, cancel := context.WithCancel(last)
	o.stop = func() {
		cancel()
		if !ended(&o.running, stopTimeout) {
			o.log.Warn("handlers still at work; what they do is handed over again, and found done")
		}
		o.marks.close(last)
	}
	if o.share != nil {
		o.running.Go(func() { o.keepShare(ctx) })
	}
	for _, l := range o.lines {
		o.running.Go(func() { l.run(ctx) })
	}
	o.running.Go(func() { o.marks.run(ctx) })
	o.running.Go(func() { tidy(ctx, o.clock, o.log, "events", o.settings.Keep, o.forget) })
	o.running.Go(func() { o.keepCount(ctx) })
	if log := o.store.timed; log != nil {
		o.running.Go(func() { o.keepTimers(ctx, log) })
	}
	o.running.Go(func() { o.keepLooking(ctx) })
	return nil
}

// Stop hands nothing more over, waits for the answers that are still due, and writes them down. Then the store may be closed, and
// the Metrics no longer refer to the outbox.
func (o *Outbox) Stop() {
	if o.stop != nil {
		o.stop()
		o.stop = nil
	}
	o.metrics.unwatch(o)
	o.stopped.Store(true)
	o.tell.Send()
}

// errDraining is why a node that drains hands nothing over: another may take its place any moment.
var errDraining = errors.New("this node is draining and delivers no events (holon undrain)")

// SetDraining pauses the relay, or resumes it at once. It may be called before Start. During the pause, deliveries that are under way
// finish, and the others wait in order with no attempt counted. The other nodes of a shared log take over this node's keys and timers
// within two seconds. Announcing goes on.
func (o *Outbox) SetDraining(on bool) {
	o.draining.Store(on)
	if !on {
		for _, l := range o.lines {
			l.hurry()
		}
	}
}

// committed takes what was just written to the log. It is called by the store's writer and must not wait.
func (o *Outbox) committed(deliveries []Delivery) {
	for _, d := range deliveries {
		o.estimate(o.lines[d.Subscriber], 1)
	}
	o.deliver(deliveries)
}

// forget removes old events. One node does it for all.
func (o *Outbox) forget(ctx context.Context, before time.Time, limit int) (int, error) {
	if !o.leads() {
		return 0, nil
	}
	return o.store.Forget(ctx, before, limit)
}

func (o *Outbox) deliver(deliveries []Delivery) {
	for _, d := range deliveries {
		switch l := o.lines[d.Subscriber]; {
		case l == nil:
		case o.share == nil:
			l.offer(d)
		default:
			l.hint()
		}
	}
	o.tell.Send()
}

// ended waits for a group, and reports false when it takes too long.
func ended(group *sync.WaitGroup, patience time.Duration) bool {
	done := make(chan struct{})
	go func() {
		defer close(done)
		group.Wait()
	}()
	select {
	case <-done:
		return true
	case <-time.After(patience):
		return false
	}
}

// tidy removes what is older than keep until ctx ends, a batch at a time because writers of the module wait meanwhile.
// The first time comes a while after the start: what was handed over before a crash must find its receipt.
func tidy(
	ctx context.Context, clock *Clock, log *slog.Logger, what string, keep time.Duration,
	forget func(ctx context.Context, before time.Time, limit int) (int, error),
) {
	wake.Every(ctx, cleanupInterval, func(ctx context.Context) {
		for n := cleanupBatchSize; n == cleanupBatchSize; {
			var err error
			if n, err = forget(ctx, clock.now().Add(-keep), cleanupBatchSize); err != nil && ctx.Err() == nil {
				log.Error("not forgotten", "what", what, "err", err)
			}
		}
	})
}
