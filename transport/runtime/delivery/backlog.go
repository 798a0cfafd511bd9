package delivery

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/delivery/relay"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

const (
	// countInterval is the usual pause between two counts of the backlog. The pause is only busyCountInterval while writes are being
	// slowed, or once this node has published busyEventCount events. After a slow count, it is countPauseFactor times as long as the
	// count took.
	countInterval, busyCountInterval = 5 * time.Second, 200 * time.Millisecond
	busyEventCount                   = 50
	countPauseFactor                 = 20
	// A tenant is to blame for a full backlog if it has a hundredth of the limit. The other tenants may go on to twice the limit.
	blamedShare, blamelessLimitFactor = 100, 2
)

// backlogCounter keeps track of how many deliveries of a module are waiting. The outbox refuses new events when there are too many,
// and the metrics report the number. Long before that, a growing backlog slows the module's writes.
type backlogCounter struct {
	module string
	store  model.LogPort
	relay  *relay.Relay
	log    *slog.Logger
	// open is the number of waiting and retrying deliveries that is compared with Settings.MaxBacklog. It excludes replays and
	// deliveries to external systems (outlets). Between two counts of the log it is an estimate.
	open atomic.Int64
	// limit is Settings.MaxBacklog. blamed has the IDs of the tenants that the limit stops. It is nil unless the module has tenants, and
	// the last count has found the backlog half full.
	limit      int
	hasTenants bool
	blamed     atomic.Pointer[[]string]
	// counted is the backlog as it was last counted in the database. It is nil before the first count.
	counted atomic.Pointer[[]model.Backlog]
	// arrived counts the deliveries that this node has created for messages from external systems. arrivedAtCount is a copy of that
	// counter, taken when the backlog was last counted in the database. The difference shows how many deliveries that count may have
	// missed.
	arrived, arrivedAtCount atomic.Int64
	// countBegan is when the stored count began. mu guards it.
	mu         sync.Mutex
	countBegan time.Time

	// published counts the events that this node has published since the last periodic count. busy wakes run when they are many.
	published    atomic.Int64
	busy         chan struct{}
	backpressure backpressure
	// slowWrites is OutboxParams.SlowWrites. It may be nil.
	slowWrites func(time.Duration)
	// writeDelay is the time.Duration that was last passed to slowWrites, for the metrics.
	writeDelay atomic.Int64
}

// onPublished is called after the commit of each event.
func (c *backlogCounter) onPublished() {
	if c.published.Add(1) == busyEventCount && c.slowWrites != nil {
		wake.Notify(c.busy)
	}
}

// isFullFor reports whether a backlog of open deliveries stops the new events of a tenant, which may be missing.
func (c *backlogCounter) isFullFor(t tenancy.Tenant, open int64) bool {
	if open < int64(c.limit) {
		return false
	}
	blamed := c.blamed.Load()
	isBlameless := t.ID != "" && blamed != nil && !slices.Contains(*blamed, t.ID)
	return !isBlameless || open >= blamelessLimitFactor*int64(c.limit)
}

// findBlamedTenants updates c.blamed for a backlog of open deliveries.
func (c *backlogCounter) findBlamedTenants(ctx context.Context, open int) error {
	if !c.hasTenants || open < c.limit/2 {
		c.blamed.Store(nil)
		return nil
	}
	blamed, err := c.store.TenantsWithBacklog(ctx, c.limit/blamedShare)
	if err != nil {
		return fmt.Errorf("count the backlog of %s: %w", c.module, err)
	}
	c.blamed.Store(&blamed)
	return nil
}

// isSharedAndEmpty reports whether the log is on PostgreSQL, and the last count has found no unfinished delivery.
func (c *backlogCounter) isSharedAndEmpty() bool {
	isShared := c.relay.NodesMissingFromBacklogEstimate() > 0
	return isShared && !slices.ContainsFunc(c.lastCount(), func(b model.Backlog) bool { return b.Open+b.Parked > 0 })
}

// run counts the backlog periodically until ctx ends.
//
// On PostgreSQL, the idle modules of a node count at the same ticks, so that the store can combine their statements.
func (c *backlogCounter) run(ctx context.Context) {
	outage := model.NewOutageLogger(c.log, "the backlog can be counted again")
	started := time.Now()
	isIdle := false
	hasWarned := false
	for ctx.Err() == nil {
		// On PostgreSQL, assume that every replica has published as many events as this node.
		published := c.published.Swap(0) * int64(max(c.relay.NodesMissingFromBacklogEstimate(), 1))
		perEvent := time.Since(started) / time.Duration(max(published, 1))
		started = time.Now()
		together := isIdle && published == 0
		err := c.recount(wake.Together(ctx, together))
		duration := time.Since(started)
		next := started.Add(countInterval)
		wasQuick := err == nil && duration < wake.QuickRound
		isIdle = wasQuick && published == 0 && c.isSharedAndEmpty()
		if isIdle {
			next = wake.NextTick(started, countInterval)
		}
		if together { // waiting for the other modules does not make a count slow
			duration -= wake.MaxTogetherDelay
		}
		outage.RecordResult(ctx, "could not count the backlog", err)
		if c.relay.KnowsReplicas() && !hasWarned {
			hasWarned = true
			c.warnOfUnknownSubscribers()
		}
		c.applyBackpressure(perEvent)
		_ = wake.Sleep(ctx, max(busyCountInterval, countPauseFactor*duration))
		select {
		case <-c.busy:
		case <-time.After(time.Until(next)):
		case <-ctx.Done():
		}
	}
}

// applyBackpressure sets the delay of the module's writes from the last count. After a failed count, the delay fades.
func (c *backlogCounter) applyBackpressure(perEvent time.Duration) {
	if c.slowWrites == nil {
		return
	}
	delay := c.backpressure.update(c.lastCount(), perEvent, time.Now())
	if c.slowWrites(delay); delay > 0 {
		wake.Notify(c.busy)
	}
	c.writeDelay.Store(int64(delay))
}

// countInLog counts the backlog in the database. A subscriber without unfinished deliveries gets an entry with zeros.
func (c *backlogCounter) countInLog(ctx context.Context) ([]model.Backlog, error) {
	backlog, err := c.store.Backlog(ctx)
	if err != nil {
		return nil, fmt.Errorf("count the backlog of %s: %w", c.module, err)
	}
	for _, name := range c.relay.Subscribers() {
		if !slices.ContainsFunc(backlog, func(b model.Backlog) bool { return b.Subscriber == name }) {
			backlog = append(backlog, model.Backlog{Subscriber: name})
		}
	}
	return backlog, nil
}

// recount counts the backlog in the database, and replaces the estimate in c.open with the exact number.
func (c *backlogCounter) recount(ctx context.Context) error {
	arrived := c.arrived.Load()
	began := time.Now()
	backlog, err := c.countInLog(ctx)
	if err != nil {
		return err
	}
	open := 0
	for _, b := range backlog {
		if !c.relay.IsOutlet(b.Subscriber) {
			open += b.Open - b.Replays
		}
	}
	c.mu.Lock()
	if !began.Before(c.countBegan) { // otherwise a later count has overtaken this one
		c.countBegan = began
		c.open.Store(int64(open))
		c.arrivedAtCount.Store(arrived)
		c.counted.Store(&backlog)
	}
	c.mu.Unlock()
	return c.findBlamedTenants(ctx, open)
}

// lastCount returns the backlog as it was last counted, or nil before the first count.
func (c *backlogCounter) lastCount() []model.Backlog {
	if backlog := c.counted.Load(); backlog != nil {
		return *backlog
	}
	return nil
}

// warnOfUnknownSubscribers logs the deliveries that wait for a subscriber which neither this node nor another replica has.
func (c *backlogCounter) warnOfUnknownSubscribers() {
	for _, b := range c.lastCount() {
		switch {
		case c.relay.IsKnownToAnyReplica(b.Subscriber), slices.Contains(c.backpressure.subscribers, b.Subscriber):
		case strings.HasPrefix(b.Subscriber, model.StagedPrefix):
			c.log.Warn("staged events of a topic that this binary does not have hold back their keys", "topic", b.Subscriber[len(model.StagedPrefix):],
				"events", b.Open, "hint", "add the topic to the module's contract, or delete its rows from the module's table holon_staged")
		case c.relay.IsOutlet(b.Subscriber):
			c.log.Warn("deliveries wait for an outlet that this node does not have", "subscriber", b.Subscriber, "deliveries", b.Open+b.Parked,
				"hint", "put the outlet back into the configuration; or, if it is gone for good: holon events drop --subscriber "+b.Subscriber)
		default:
			c.log.Warn("deliveries wait for a subscriber that this binary does not have", "subscriber", b.Subscriber,
				"deliveries", b.Open+b.Parked, "hint", "holon events drop --subscriber "+b.Subscriber)
		}
	}
}

type noCapacityCheckKey struct{}

// WithoutCapacityCheck returns a context whose events are published even if the backlog is full or the disk is low. The caller must limit
// their number.
func WithoutCapacityCheck(ctx context.Context) context.Context {
	return context.WithValue(ctx, noCapacityCheckKey{}, true)
}

// needsCapacityCheck is also false for an event handler, whose work shrinks a backlog.
func needsCapacityCheck(ctx context.Context) bool {
	return callctx.CauseOf(ctx) == "" && ctx.Value(noCapacityCheckKey{}) == nil
}

func backlogFullError(format string, args ...any) error {
	return status.New(status.Unavailable, "event_backlog_full", format, args...).With(status.DetailRetryAfter, "5")
}
