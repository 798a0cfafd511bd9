package relay

import (
	"context"
	"errors"
	"sync"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/delivery/reconcile"
	"holon/transport/runtime/wake"
)

const (
	// BatchSize is the largest number of deliveries in one Publish call on SQLite. It also limits a batch that tests whether an
	// unavailable subscriber is back.
	BatchSize = 64
	// MaxSends is how many batches may be in flight to one subscriber at once. Retries are counted separately.
	MaxSends = 8
	// slowSendTime keeps slow Publish calls from blocking others. A call that takes longer no longer counts towards the limit of
	// concurrent calls. Its deliveries still count towards the limit of deliveries in flight.
	slowSendTime = 250 * time.Millisecond
	// RecheckInterval is how often an idle relay checks the log for deliveries of which it was not notified. It then also checks
	// whether the log or the subscriber was restored from a backup.
	RecheckInterval = 5 * time.Second
	// comparisonHeadStart is how long a starting relay sends nothing while it compares the log with the subscriber. Most comparisons
	// end sooner, and any corrections then arrive before new events.
	comparisonHeadStart = time.Second
	// catchUpInterval is how often a running relay checks whether the log has events without a delivery for its subscriber.
	catchUpInterval = time.Minute
)

// deliveryLimits holds the batch sizes and concurrency limits of delivery. They depend on the database engine and on the kind of subscriber.
type deliveryLimits struct {
	// batchSize limits the deliveries in one Publish call, and maxInFlight the deliveries in all running calls together. Retries are
	// not counted.
	batchSize, maxInFlight int
	// maxSends limits the concurrent Publish calls for first attempts, and maxRetrySends the concurrent calls for retries.
	maxSends, maxRetrySends int
	// flushInterval is how long the results of deliveries are collected before they are saved. flushSize is the most results that one
	// transaction saves.
	flushInterval time.Duration
	flushSize     int
}

var (
	sqliteLimits = deliveryLimits{
		batchSize: BatchSize, maxInFlight: MaxSends * BatchSize, maxSends: MaxSends, maxRetrySends: MaxSends,
		flushInterval: FlushInterval, flushSize: FlushSize,
	}
	// postgresLimits has larger batches than SQLite's limits. A transaction costs network round trips on PostgreSQL, so the subscriber
	// should handle many events in each transaction. Large batches of results are cheap too: saving a batch takes one statement, and
	// blocks no other writer.
	postgresLimits = deliveryLimits{
		batchSize: 256, maxInFlight: 1024, maxSends: MaxSends, maxRetrySends: MaxSends,
		flushInterval: 50 * time.Millisecond, flushSize: 2048,
	}
)

// deliveryLimitsForJobs returns the limits for a subscriber with long-running handlers (jobs), which runs up to concurrency jobs on each instance.
// Each event is sent in a Publish call of its own, because it takes long.
func deliveryLimitsForJobs(concurrency int) deliveryLimits {
	return deliveryLimits{batchSize: 1, maxInFlight: jobs.MaxConcurrency, maxSends: jobs.MaxConcurrency, maxRetrySends: concurrency}
}

// subscriberRelay is the loop that delivers one module's events to one subscriber.
type subscriberRelay struct {
	cfg         *Config
	name        string
	queue       *queue
	reader      reader
	dest        destination
	sender      *sender
	recorder    *resultRecorder
	publisher   *pausablePublisher
	catchUp     reconcile.MissedDeliveryCreator
	reconciler  reconcile.Reconciler
	coordinator coordinator

	batchSize int
	// capacity is how many more deliveries may be put in flight, not counting retries. queue.mu guards it.
	capacity int
	// sendSlots and retrySlots are semaphores that limit the concurrent Publish calls for first attempts and for retries. Each retry
	// is sent alone, so that an event which has failed before does not delay other events.
	sendSlots, retrySlots chan struct{}
	// sending counts the goroutines that are sending deliveries to the subscriber.
	sending sync.WaitGroup
	// exclusiveWork passes functions to the loop, which calls each while it starts no delivery.
	exclusiveWork chan func()
	// catchUpCheckedAt is when the relay last checked the log for events without a delivery to this subscriber. Only the goroutine of
	// subscriberRelay.run uses it.
	catchUpCheckedAt time.Time
}

func newSubscriberRelay(s contract.Subscriber, lim deliveryLimits, sender *sender, c coordinator, enqueue func([]model.Delivery)) *subscriberRelay {
	cfg := sender.cfg
	r := &subscriberRelay{
		cfg: cfg, name: s.Name, queue: sender.queue, reader: sender.recorder.reader, dest: sender.dest, sender: sender, coordinator: c,
		recorder: sender.recorder, publisher: sender.publisher, batchSize: lim.batchSize, capacity: lim.maxInFlight,
		sendSlots: make(chan struct{}, lim.maxSends), retrySlots: make(chan struct{}, lim.maxRetrySends), exclusiveWork: make(chan func()),
	}
	peer := reconcile.Peer{Subscriber: s.Name, Ports: cfg.Ports, Publisher: cfg.Publisher, Log: cfg.Log}
	r.catchUp = reconcile.MissedDeliveryCreator{Peer: peer, Topics: cfg.Topics[s.Name], OnCreated: func(n int) {
		r.recorder.adjustBacklogEstimate(n)
		if !cfg.Ports.Shared { // a queued delivery may have a new id now, which a log on PostgreSQL tells all nodes by its revision
			r.reader.reloadQueue()
		}
	}}
	r.reconciler = reconcile.Reconciler{
		Peer: peer, Module: cfg.Module, Forgets: s.Forgets, Keep: cfg.Settings.Keep,
		WithoutDeliveries: r.withoutDeliveries, Send: r.publisher.publishWithoutStoring, Enqueue: enqueue,
	}
	return r
}

// run sends the due deliveries until ctx ends, and returns when all responses have arrived.
func (r *subscriberRelay) run(ctx context.Context) {
	if !r.createMissingDeliveries(ctx) {
		return
	}
	defer r.sending.Wait()
	recheck := time.NewTicker(RecheckInterval)
	defer recheck.Stop()
	timer := time.NewTimer(0)
	defer timer.Stop()
	var comparing sync.WaitGroup
	defer comparing.Wait()
	headStart, endHeadStart := context.WithTimeout(ctx, comparisonHeadStart)
	comparing.Go(func() {
		r.repairAfterRestore(ctx)
		endHeadStart()
		wake.Every(ctx, RecheckInterval, r.repairAfterRestore)
	})
	for headStart.Err() == nil {
		select {
		case work := <-r.exclusiveWork:
			work()
		case <-headStart.Done():
		}
	}
	for ctx.Err() == nil {
		if r.dest.mustCreateMissingDeliveries() {
			r.createMissingDeliveries(ctx)
			r.reader.reloadQueue() // also if another node has created the missing deliveries
		}
		nextRead := r.reader.fillQueue(ctx)
		batch, retries, wait := r.takeDue(time.Now())
		for _, d := range retries {
			r.retrySlots <- struct{}{} // does not block: takeDue has checked for free slots
			r.sending.Go(func() {
				defer func() { <-r.retrySlots; r.queue.wakeDeliveryLoop() }()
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
			r.reader.recheckLog()
			r.checkForMissingDeliveries(ctx)
		case work := <-r.exclusiveWork:
			work()
		case <-ctx.Done():
		}
	}
}

// withoutDeliveries has the loop call work once no delivery is in flight, and returns its result.
func (r *subscriberRelay) withoutDeliveries(ctx context.Context, work func() error) error {
	if !r.reader.runsSubscriberMaintenance() {
		return errors.New("another node delivers to the subscriber now, and continues the comparison")
	}
	result := make(chan error, 1)
	select {
	case r.exclusiveWork <- func() { r.sending.Wait(); result <- work() }:
		return <-result
	case <-ctx.Done():
		return ctx.Err()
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
	maxNew, maxRetries, pause := r.dest.currentSendLimits(now)
	if pause = max(pause, r.recorder.results.backpressureDelay()); pause > 0 {
		return nil, nil, min(pause, RecheckInterval)
	}
	if maxNew = min(maxNew, r.batchSize, r.capacity); len(r.sendSlots) == cap(r.sendSlots) {
		maxNew = 0
	}
	lim := sendLimits{
		firstAttempts: maxNew, retries: min(maxRetries, cap(r.retrySlots)-len(r.retrySlots)), callsPerBatch: max(BatchSize/r.batchSize, 1),
	}
	batch, retries, wait = q.takeDue(now, lim, r.dest.places())
	r.capacity -= len(batch)
	r.dest.reserveCapacity(now, batch, retries)
	return batch, retries, wait
}

// sendFirstAttempts sends a batch of deliveries that have not failed before. Afterwards it releases the batch's share of two limits:
// the concurrent Publish calls (sendSlots), and the deliveries in flight. A slow batch releases its sendSlots place early. Otherwise
// eight slow events would block all other events.
func (r *subscriberRelay) sendFirstAttempts(ctx context.Context, batch []*queuedDelivery) {
	freeSlot := func() { <-r.sendSlots; r.queue.wakeDeliveryLoop() }
	slow := time.AfterFunc(slowSendTime, freeSlot)
	r.sender.deliver(ctx, batch)
	r.queue.mu.Lock()
	r.capacity += len(batch)
	r.queue.mu.Unlock()
	if slow.Stop() {
		freeSlot()
	} else {
		r.queue.wakeDeliveryLoop()
	}
}

// createMissingDeliveries creates the deliveries that are missing because the publishing node did not know the subscriber yet. It retries until
// that succeeds, and returns false if ctx ends first. Nothing is sent meanwhile, so that every key keeps its order.
func (r *subscriberRelay) createMissingDeliveries(ctx context.Context) bool {
	for {
		lacks, err := r.catchUp.HasMissingDeliveries(ctx)
		if err == nil && lacks {
			err = r.catchUp.Run(ctx)
		}
		r.queue.mu.Lock()
		r.queue.keys.defaultGroup.backoff.recordResult(time.Now(), err)
		r.queue.mu.Unlock()
		if err == nil {
			return true
		}
		if !r.queue.waitForBackoff(ctx) {
			return false
		}
	}
}

// checkForMissingDeliveries looks for events that have no delivery to the subscriber, once per catchUpInterval, or at each
// call while another node lacks the subscriber or one of its topics. The store remembers how far it has checked, so the next start has
// less to read.
//
// On PostgreSQL it also creates the missing deliveries. Checking only at startup would not be enough there. A node that does not know
// the subscriber may publish events and leave, without any other node starting afterwards.
func (r *subscriberRelay) checkForMissingDeliveries(ctx context.Context) {
	isExpected := r.coordinator.expectsMissingDeliveries(r.name)
	if !isExpected && time.Since(r.catchUpCheckedAt) < catchUpInterval {
		return
	}
	r.catchUpCheckedAt = time.Now()
	checkCtx, cancel := context.WithTimeout(ctx, RecheckInterval) // the loop is blocked meanwhile, and a handler may hold the store
	defer cancel()
	lacks, err := r.catchUp.HasMissingDeliveries(checkCtx)
	if lacks && r.cfg.Ports.Shared && (isExpected || r.reader.runsSubscriberMaintenance() || r.dest.allNodesCreateMissingDeliveries()) {
		err = r.catchUp.Run(ctx)
	}
	if err != nil && ctx.Err() == nil {
		r.cfg.Log.DebugContext(ctx, "could not check a subscriber for missing deliveries", "subscriber", r.name, "err", err)
	}
}

// repairAfterRestore checks whether the log or the subscriber was restored from a backup, and repairs the subscriber if so. Only one node does
// this for each subscriber, and only while the subscriber is available.
func (r *subscriberRelay) repairAfterRestore(ctx context.Context) {
	if r.reader.runsSubscriberMaintenance() && !r.publisher.draining.Load() && !r.queue.isBackingOff() {
		r.reconciler.Run(ctx)
	}
}

// RelayState says whether a subscriber receives a module's events, and if not, why.
type RelayState struct {
	Module     string `json:"module"`
	Subscriber string `json:"subscriber"`
	// IsPaused is true while deliveries are paused, because the subscriber or the module's own store is unavailable. If that is so
	// only for some tenants, Reason names one of them.
	IsPaused bool `json:"resting"`
	// Since is when deliveries to the subscriber were paused, and Reason is the last error. Until is the time of the next try. If
	// Until is zero, the relay tries once a second.
	Since  time.Time `json:"since,omitzero"`
	Reason string    `json:"reason,omitempty"`
	Until  time.Time `json:"until,omitzero"`
}

func (r *subscriberRelay) state() RelayState {
	s := r.stateOfStore()
	r.queue.mu.Lock()
	defer r.queue.mu.Unlock()
	if r.reader.deliversAnyKeys() { // otherwise no event waits for this node
		for _, g := range r.queue.keys.groups {
			g.fillRelayState(&s)
		}
	}
	r.dest.fillRelayState(&s)
	return s
}

// stateOfStore is the part of the state that says whether the module's own store pauses the deliveries.
func (r *subscriberRelay) stateOfStore() RelayState {
	s := RelayState{Module: r.cfg.Module, Subscriber: r.name}
	if since, err := r.recorder.results.outage.LastError(); err != nil && r.recorder.results.backpressureDelay() > 0 {
		s.IsPaused = true
		s.Since = since
		s.Reason = model.FirstLine("could not save the results of deliveries: "+err.Error(), MaxPauseReasonLength)
	}
	r.queue.mu.Lock()
	defer r.queue.mu.Unlock()
	r.queue.readBackoff.fillRelayState(&s)
	return s
}

// Traffic counts the delivered and the waiting events from one module of this node to one subscriber.
type Traffic struct {
	Module, Subscriber string
	// Delivered counts the events delivered since the node started. It is not reset when the module restarts.
	Delivered uint64
	// Open estimates the number of waiting and retrying deliveries, without reading the log. Parked counts the dead letters. Oldest is
	// the time of the oldest waiting event. Parked and Oldest come from the last periodic count of the backlog.
	Open, Parked int
	Oldest       time.Time
}

func (r *subscriberRelay) traffic(lastBacklog model.Backlog) Traffic {
	t := Traffic{
		Module: r.cfg.Module, Subscriber: r.name, Delivered: r.recorder.metrics.Total.Load(),
		Open: lastBacklog.Open, Parked: lastBacklog.Parked, Oldest: lastBacklog.Oldest,
	}
	q := r.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.behind && len(q.keys.unread) == 0 && !r.cfg.Ports.Shared { // the queue has all open deliveries, and is newer than the count
		if t.Open = q.keys.size; t.Open == 0 {
			t.Oldest = time.Time{}
		}
	}
	return t
}
