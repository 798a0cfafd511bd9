package relay

import (
	"context"
	"sync"
	"time"

	"holon/transport/contract"
	"holon/transport/events/internal/model"
	"holon/transport/events/internal/reconcile"
)

const (
	// BatchSize is the largest number of deliveries in one Publish on SQLite, and in a probe.
	BatchSize = 64
	// MaxSends is how many batches of first attempts are sent to one subscriber at once.
	MaxSends = 8
	// slowSendTime is when a running Publish gives up its slot. Its deliveries still count as in flight.
	slowSendTime = 250 * time.Millisecond
	// RecheckInterval is how often an idle relay reconciles, and checks the log for deliveries of which it was not notified.
	RecheckInterval = 5 * time.Second
	// catchUpInterval is how often a running relay checks whether the log has events without a delivery for its subscriber.
	catchUpInterval = time.Minute
)

// limits are the sizes that depend on the database engine, or on the kind of subscriber.
type limits struct {
	// batchSize limits the first attempts in one Publish, and maxInFlight those in all running ones.
	batchSize, maxInFlight int
	// maxSends limits the running Publishes of first attempts, and maxRetrySends those of retries.
	maxSends, maxRetrySends int
	// flushInterval is for how long results are collected before they are saved, and flushSize limits those in one transaction.
	flushInterval time.Duration
	flushSize     int
}

var (
	sqliteLimits = limits{
		batchSize: BatchSize, maxInFlight: MaxSends * BatchSize, maxSends: MaxSends, maxRetrySends: MaxSends,
		flushInterval: FlushInterval, flushSize: FlushSize,
	}
	// On PostgreSQL a transaction costs round trips, so the subscriber should find a large batch waiting after each commit. A batch of
	// results is one statement there, and blocks no writer.
	postgresLimits = limits{
		batchSize: 256, maxInFlight: 1024, maxSends: MaxSends, maxRetrySends: MaxSends,
		flushInterval: 50 * time.Millisecond, flushSize: 2048,
	}
)

// jobLimits are the limits of a subscriber that runs a number of jobs at once on each instance. Jobs take long, so each is sent alone.
func jobLimits(concurrency int) limits {
	return limits{batchSize: 1, maxInFlight: model.MaxConcurrency, maxSends: model.MaxConcurrency, maxRetrySends: concurrency}
}

// subscriberRelay is the loop that delivers one module's events to one subscriber.
type subscriberRelay struct {
	cfg        *Config
	name       string
	queue      *queue
	reader     reader
	dest       destination
	sender     *sender
	recorder   *recorder
	publisher  *guardedPublisher
	catchUp    reconcile.CatchUp
	reconciler reconcile.Reconciler

	batchSize int
	// capacity is how many more first attempts may be in flight. queue.mu guards it.
	capacity int
	// sendSlots has an element for each running Publish of first attempts, and retrySlots for each of a retry. A retry is sent alone, so
	// that an event which is known to fail delays no other.
	sendSlots, retrySlots chan struct{}
	// sending counts the goroutines that send.
	sending sync.WaitGroup
	// catchUpCheckedAt is the time of the last periodic check for missing deliveries. Only the goroutine of run uses it.
	catchUpCheckedAt time.Time
}

func newSubscriberRelay(s contract.Subscriber, lim limits, sender *sender, enqueue func([]model.Delivery)) *subscriberRelay {
	cfg := sender.cfg
	r := &subscriberRelay{
		cfg: cfg, name: s.Name, queue: sender.queue, reader: sender.recorder.reader, dest: sender.dest, sender: sender,
		recorder: sender.recorder, publisher: sender.publisher, batchSize: lim.batchSize, capacity: lim.maxInFlight,
		sendSlots: make(chan struct{}, lim.maxSends), retrySlots: make(chan struct{}, lim.maxRetrySends),
	}
	peer := reconcile.Peer{Subscriber: s.Name, Store: cfg.Store, Publisher: cfg.Publisher, Log: cfg.Log}
	r.catchUp = reconcile.CatchUp{Peer: peer, Topics: cfg.Topics[s.Name], OnCreated: func(n int) {
		r.recorder.addOpen(n)
		r.reader.reread() // a queued delivery may have a new id now
	}}
	r.reconciler = reconcile.Reconciler{
		Peer: peer, Module: cfg.Module, Forgets: s.Forgets, Keep: cfg.Settings.Keep,
		WaitForSends: r.sending.Wait, Send: r.publisher.publishUnlogged, Enqueue: enqueue,
	}
	return r
}

// run sends the due deliveries until ctx ends, and returns when all responses have arrived.
func (r *subscriberRelay) run(ctx context.Context) {
	if !r.catchUpFully(ctx) {
		return
	}
	defer r.sending.Wait()
	recheck := time.NewTicker(RecheckInterval)
	defer recheck.Stop()
	timer := time.NewTimer(0)
	defer timer.Stop()
	r.reconcile(ctx)
	for ctx.Err() == nil {
		if r.dest.needsCatchUp() {
			r.catchUpFully(ctx)
			r.reader.reread() // also if another node has created the missing deliveries
		}
		nextRead := r.reader.read(ctx)
		batch, retries, wait := r.takeDue(time.Now())
		for _, d := range retries {
			r.retrySlots <- struct{}{} // does not block: takeDue has checked for free slots
			r.sending.Go(func() {
				defer func() { <-r.retrySlots; r.queue.notify() }()
				r.sender.deliver(ctx, []*queuedDelivery{d})
			})
		}
		if len(batch) > 0 {
			r.sendSlots <- struct{}{}
			r.sending.Go(func() { r.sendFirstAttempts(ctx, batch) })
			continue
		}
		if !nextRead.IsZero() {
			wait = min(wait, time.Until(nextRead))
		}
		timer.Reset(wait)
		select {
		case <-r.queue.changed:
		case <-timer.C:
		case <-recheck.C:
			r.reader.recheck()
			r.stayCaughtUp(ctx)
			r.reconcile(ctx)
		case <-ctx.Done():
		}
	}
}

// takeDue returns the deliveries that may be sent now: one batch of first attempts, and retries. wait is how long the loop may sleep if
// nothing wakes it.
func (r *subscriberRelay) takeDue(now time.Time) (batch, retries []*queuedDelivery, wait time.Duration) {
	q := r.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.endBackoffIfEmpty(now) {
		r.sender.subscriberDown.Reset() // without a log line, because the subscriber has accepted nothing
	}
	if r.publisher.sends.Closed() {
		return nil, nil, RecheckInterval
	}
	maxNew, maxRetries, pause := r.dest.allowance(now)
	if pause = max(pause, q.sendBackoff.remaining(now), r.recorder.results.backpressure()); pause > 0 {
		return nil, nil, min(pause, RecheckInterval)
	}
	if maxNew = min(maxNew, r.batchSize, r.capacity); len(r.sendSlots) == cap(r.sendSlots) {
		maxNew = 0
	}
	batch, retries = q.take(now, maxNew, min(maxRetries, cap(r.retrySlots)-len(r.retrySlots)))
	r.capacity -= len(batch)
	r.dest.reserve(now, batch, retries)
	if due, ok := q.keys.nextDue(); ok {
		return batch, retries, min(max(due.Sub(now), 0), RecheckInterval)
	}
	return batch, retries, RecheckInterval
}

// sendFirstAttempts sends a batch, and then returns its slot and its capacity. A slow batch returns its slot early, or eight slow events
// would stop all others.
func (r *subscriberRelay) sendFirstAttempts(ctx context.Context, batch []*queuedDelivery) {
	freeSlot := func() { <-r.sendSlots; r.queue.notify() }
	slow := time.AfterFunc(slowSendTime, freeSlot)
	r.sender.deliver(ctx, batch)
	r.queue.mu.Lock()
	r.capacity += len(batch)
	r.queue.mu.Unlock()
	if slow.Stop() {
		freeSlot()
	} else {
		r.queue.notify()
	}
}

// catchUpFully creates the deliveries that the subscriber lacks, and retries until that succeeds. It returns false if ctx ends first.
// Nothing is sent meanwhile, so that every key keeps its order.
func (r *subscriberRelay) catchUpFully(ctx context.Context) bool {
	for {
		lacks, err := r.catchUp.Needed(ctx)
		if err == nil && lacks {
			err = r.catchUp.Run(ctx)
		}
		r.queue.mu.Lock()
		r.queue.sendBackoff.record(time.Now(), err)
		r.queue.mu.Unlock()
		if err == nil {
			return true
		}
		if !r.queue.waitForBackoff(ctx) {
			return false
		}
	}
}

// stayCaughtUp repeats the check for missing deliveries from time to time. That advances the log's record of what is complete, so the next
// start has less to read. On PostgreSQL it also creates missing deliveries: a node without the subscriber may have published events and
// left, with no successor that would catch up at its start.
func (r *subscriberRelay) stayCaughtUp(ctx context.Context) {
	if time.Since(r.catchUpCheckedAt) < catchUpInterval {
		return
	}
	r.catchUpCheckedAt = time.Now()
	checkCtx, cancel := context.WithTimeout(ctx, RecheckInterval) // the loop is blocked meanwhile, and a handler may hold the store
	defer cancel()
	lacks, err := r.catchUp.Needed(checkCtx)
	if lacks && r.cfg.Store.Shared && (r.reader.isLeader() || r.dest.catchesUpOnEveryNode()) {
		err = r.catchUp.Run(ctx)
	}
	if err != nil && ctx.Err() == nil {
		r.cfg.Log.DebugContext(ctx, "could not check a subscriber for missing deliveries", "subscriber", r.name, "err", err)
	}
}

// reconcile compares the log with the subscriber's inbox, if that is this node's task and the subscriber is available.
func (r *subscriberRelay) reconcile(ctx context.Context) {
	if r.reader.isLeader() && !r.publisher.draining.Load() && !r.queue.isBackingOff() {
		r.reconciler.Run(ctx)
	}
}

// RelayState says whether a subscriber receives a module's events, and if not, why.
type RelayState struct {
	Module     string `json:"module"`
	Subscriber string `json:"subscriber"`
	// Resting is true while deliveries are paused, because the subscriber or the module's own store is unavailable.
	Resting bool `json:"resting"`
	// Since is when the pause began, and Reason is the last error. Until is the time of the next try; zero means one try every second.
	Since  time.Time `json:"since,omitzero"`
	Reason string    `json:"reason,omitempty"`
	Until  time.Time `json:"until,omitzero"`
	// Dropped counts the deliveries that this node has dropped because an outlet exceeded its limit, and DroppedSince is the time of their
	// oldest event. A replay from that time resets both, and so does a restart of the module.
	Dropped      int64     `json:"dropped,omitzero"`
	DroppedSince time.Time `json:"dropped_since,omitzero"`
}

func (r *subscriberRelay) state() RelayState {
	s := RelayState{Module: r.cfg.Module, Subscriber: r.name}
	if since, err := r.recorder.results.outage.LastError(); err != nil && r.recorder.results.backpressure() > 0 {
		s.Resting, s.Since, s.Reason = true, since, model.FirstLine("could not save the results of deliveries: "+err.Error(), MaxPauseReasonLength)
	}
	r.queue.mu.Lock()
	defer r.queue.mu.Unlock()
	r.queue.readBackoff.describe(&s)
	r.queue.sendBackoff.describe(&s)
	r.dest.describe(&s)
	return s
}

// Traffic counts the events that one module of this node has delivered to one subscriber, and those that wait.
type Traffic struct {
	Module, Subscriber string
	// Delivered counts since the node's Metrics were created, so it continues when the module restarts.
	Delivered uint64
	// Open counts waiting and retrying deliveries, as far as is known without reading the log. Parked and Oldest are from the last count.
	Open, Parked int
	Oldest       time.Time
	// Resting is true while deliveries are paused, because the subscriber or the module's own store is unavailable.
	Resting bool
}

func (r *subscriberRelay) traffic(counted model.Backlog) Traffic {
	t := Traffic{
		Module: r.cfg.Module, Subscriber: r.name, Delivered: r.recorder.metrics.Total.Load(),
		Open: counted.Open, Parked: counted.Parked, Oldest: counted.Oldest,
	}
	q := r.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	t.Resting = q.sendBackoff.active() || q.readBackoff.active()
	if !q.behind && !r.cfg.Store.Shared { // the queue has all open deliveries, and is newer than the count
		if t.Open = q.keys.size; t.Open == 0 {
			t.Oldest = time.Time{}
		}
	}
	return t
}
