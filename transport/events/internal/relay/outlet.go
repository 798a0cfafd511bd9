package relay

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/events/internal/model"
)

const (
	// outletPrefix begins the name of every outlet. It identifies the outlets that are no longer configured.
	outletPrefix = "outlet."
	// outletStopGrace is how long a stopping relay waits for an outlet's responses.
	outletStopGrace = 2 * time.Second
)

// outlet is the destination for a subscriber outside the program, such as a broker. It may be unavailable for days, and must not stop the
// module. So its deliveries do not count towards Settings.MaxBacklog. They have a limit of their own, beyond which the oldest are dropped.
type outlet struct {
	// destination is a plainDestination, or a jobSpreader if the outlet declares a Timeout or a Concurrency.
	destination
	cfg          *Config
	name         string
	maxBacklog   int
	queue        *queue
	reader       reader
	recorder     *recorder
	droppedTotal prometheus.Counter
	// These limit the log messages about replicas without the outlet, dropped deliveries, failed drops and a lowered rate.
	replicasLog, overflowLog, trimLog, rateLog *model.Outage

	// The lock queue.mu guards the fields below.
	throttle throttle
	dropped  droppedRange
	// replicaPause is active while some replicas of the module lack the outlet.
	replicaPause backoff
	// mustCatchUp blocks sending until the deliveries that such replicas left out have been created.
	mustCatchUp bool
}

func newOutlet(base destination, maxBacklog int, rec *recorder) *outlet {
	cfg, name := rec.cfg, rec.subscriber
	return &outlet{
		destination: base, cfg: cfg, name: name, maxBacklog: maxBacklog, queue: rec.queue, reader: rec.reader, recorder: rec, mustCatchUp: cfg.Store.Shared,
		droppedTotal: cfg.DroppedCounter(strings.TrimPrefix(name, outletPrefix)),
		replicasLog:  model.NewOutage(cfg.Log, "all replicas have an outlet now", "subscriber", name),
		overflowLog:  new(model.Outage), trimLog: new(model.Outage), rateLog: new(model.Outage),
	}
}

func (o *outlet) allowance(now time.Time) (maxNew, maxRetries int, pause time.Duration) {
	if o.mustCatchUp {
		return 0, 0, RecheckInterval
	}
	maxNew, maxRetries, _ = o.destination.allowance(now)
	return min(maxNew, o.throttle.allowance()), min(maxRetries, o.throttle.allowance()), o.throttle.nextAt.Sub(now)
}

func (o *outlet) reserve(now time.Time, batch, retries []*queuedDelivery) {
	o.throttle.spend(now, len(batch)+len(retries))
	o.destination.reserve(now, batch, retries)
}

// sendContext ends at most outletStopGrace after the relay, so that a broker which hangs cannot block a stop.
func (o *outlet) sendContext(relayCtx context.Context, instance string) (context.Context, context.CancelFunc) {
	ctx, endSend := o.destination.sendContext(relayCtx, instance)
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(relayCtx, func() { time.AfterFunc(outletStopGrace, cancel) })
	return ctx, func() { stop(); cancel(); endSend() }
}

func (o *outlet) observe(relayCtx context.Context, a attempt) nextAction {
	if a.err == nil {
		o.adjustRate(relayCtx, a)
	}
	return o.destination.observe(relayCtx, a)
}

// adjustRate updates the throttle with the results of a Publish.
//
// Each delivery lowers the rate only once. If it is refused again while others pass, the limit may concern only that event, which then
// backs off by itself. A receiver that accepts nothing is down rather than slow: the queue backs off, and the rate is kept for later.
func (o *outlet) adjustRate(ctx context.Context, a attempt) {
	o.queue.mu.Lock()
	accepted := len(a.sent)
	var firstLimited *queuedDelivery
	var refusal error
	for i, err := range a.failures {
		if err != nil {
			accepted--
		}
		if d := a.sent[i]; model.RateLimitOf(err).EventsPerRequest > 0 && (!d.loweredRate || !o.queue.wasOvertaken(d)) {
			d.postponements = 0 // the event is not to blame, so its own backoff does not grow
			firstLimited, refusal = cmp.Or(firstLimited, d), err
		}
	}
	lowered := o.throttle.record(a.began, accepted, model.RateLimitOf(refusal))
	if lowered {
		firstLimited.loweredRate = true
	}
	o.queue.mu.Unlock()
	if lowered && o.rateLog.Failed(refusal) {
		o.cfg.Log.WarnContext(ctx, "an outlet slows down, because its receiver limits the rate", "subscriber", o.name, "err", refusal)
	}
}

// resetsBackoff is true, because a receiver that accepts events between its refusals is up, and a growing backoff would starve it.
func (*outlet) resetsBackoff() bool { return true }

// onPostponed saves the reason of a single delivery, because it may be the only one, and be refused for a reason of its own.
func (o *outlet) onPostponed(a attempt) {
	if len(a.sent) == 1 {
		o.recorder.savePostponeReason(a.sent[0], a.failures[0])
	}
}

// onDelivered clears the dropped range when its first event is delivered by a replay that was started after its last event. Event ids and
// replay ids are both UUIDv7s, so they can be compared. If the first event has expired, any event of the range will do.
func (o *outlet) onDelivered(d *queuedDelivery) {
	if d.Replay == "" {
		return
	}
	o.queue.mu.Lock()
	defer o.queue.mu.Unlock()
	r := &o.dropped
	if d.Replay > r.lastID && (d.EventID == r.firstID || r.expired(o.cfg.Settings.Keep) && d.EventID <= r.lastID) {
		*r = droppedRange{}
	}
}

// setReplicas pauses the outlet while only some replicas have it. The others publish events without a delivery for it, and later events of
// the same keys must not overtake those. having counts the replicas with the outlet. The result is true if the outlet is paused.
func (o *outlet) setReplicas(having, all int) (waits bool) {
	o.queue.mu.Lock()
	if having == all {
		o.replicaPause.end(time.Now())
		o.queue.mu.Unlock()
		o.replicasLog.Recovered(context.Background())
		return false
	}
	reason := fmt.Sprintf("only %d of the %d replicas of module %s have this outlet: configure it on all of them", having, all, o.cfg.Module)
	o.replicaPause, o.mustCatchUp = backoff{since: cmp.Or(o.replicaPause.since, time.Now()), reason: reason}, true
	o.queue.mu.Unlock()
	if o.replicasLog.Failed(nil) {
		o.cfg.Log.Warn("a replica lacks an outlet, so the outlet's events wait", "subscriber", o.name, "hint", reason)
	}
	return true
}

// needsCatchUp is true once after each pause for replicas. It is also true once whenever this node begins to deliver, because the node may
// not have seen a replica that lacked the outlet.
func (o *outlet) needsCatchUp() bool {
	o.queue.mu.Lock()
	defer o.queue.mu.Unlock()
	blocked := o.replicaPause.active() || !o.reader.hasShards()
	due := o.mustCatchUp && !blocked
	o.mustCatchUp = blocked
	return due
}

// catchesUpOnEveryNode is true while all replicas have the outlet, because the leader may lack one of its topics.
func (o *outlet) catchesUpOnEveryNode() bool {
	o.queue.mu.Lock()
	defer o.queue.mu.Unlock()
	return !o.replicaPause.active()
}

func (o *outlet) describe(s *RelayState) {
	o.replicaPause.describe(s)
	if time.Since(o.dropped.droppedAt) < o.cfg.Settings.Keep { // after that, no replay finds the events
		s.Dropped, s.DroppedSince = o.dropped.count, o.dropped.oldest
	}
}

// trim drops the deliveries beyond the outlet's limit. Open replays are neither counted nor dropped, because they restore dropped deliveries.
func (o *outlet) trim(ctx context.Context, b model.Backlog) {
	excess := b.Open - b.Replays + b.Parked - o.maxBacklog
	if excess <= 0 || !o.reader.isLeader() {
		return
	}
	if err := o.dropOldest(ctx, excess); err != nil && ctx.Err() == nil && o.trimLog.Failed(err) {
		o.cfg.Log.ErrorContext(ctx, "could not drop the oldest deliveries of an outlet", "subscriber", o.name, "err", err)
	}
}

// dropOldest drops n deliveries. Unlike an operator's drop, it makes no other subscriber's reader read the log again.
func (o *outlet) dropOldest(ctx context.Context, n int) error {
	before, ids := o.droppedSoFar(), make(map[int64]bool)
	defer func() {
		if len(ids) > 0 {
			o.reader.onDrop(ids)
			o.logDropped(ctx, before)
		}
	}()
	for after := int64(0); len(ids) < n; {
		oldest, err := o.cfg.Store.Admin.DropOldest(ctx, o.name, after, min(n-len(ids), model.CleanupBatchSize))
		if err != nil || len(oldest) == 0 {
			return err
		}
		o.droppedTotal.Add(float64(len(oldest)))
		now := time.Now()
		o.queue.mu.Lock()
		for _, d := range oldest {
			ids[d.ID], after = true, d.ID
			o.dropped.add(d.Event, now)
		}
		o.queue.mu.Unlock()
	}
	return nil
}

func (o *outlet) droppedSoFar() droppedRange {
	o.queue.mu.Lock()
	defer o.queue.mu.Unlock()
	return o.dropped
}

// logDropped logs the replay command that restores the dropped deliveries. It does so once a minute, and whenever the command that it
// logged before would miss some.
func (o *outlet) logDropped(ctx context.Context, before droppedRange) {
	dropped, keep := o.droppedSoFar(), o.cfg.Settings.Keep
	if dropped.count == 0 || !o.overflowLog.Failed(nil) && dropped.oldest.Equal(before.oldest) {
		return
	}
	hint := fmt.Sprintf("when the outlet sends again, run the earliest command that a node has logged for this outage: "+
		"holon events replay --subscriber %s --since %s", o.name, dropped.oldest.UTC().Format(time.RFC3339))
	if dropped.expired(keep) {
		hint = "dropped events that are older than delivery.keep are lost: raise that or max_backlog to lose no more; for the others, " + hint
	}
	o.cfg.Log.ErrorContext(ctx, "an outlet has more deliveries than its max_backlog, so the oldest are dropped", "subscriber", o.name,
		"dropped", dropped.count, "max_backlog", o.maxBacklog, "keep", keep, "hint", hint)
}

// droppedRange describes the deliveries that an outlet has dropped and that have not been replayed since.
type droppedRange struct {
	count int64
	// firstID and lastID are the lowest and the highest id of their events.
	firstID, lastID string
	// oldest is the time of the oldest event, and droppedAt the time of the last drop.
	oldest, droppedAt time.Time
}

func (r *droppedRange) add(e *model.Event, now time.Time) {
	if r.count == 0 {
		r.firstID = e.ID
	}
	if r.oldest.IsZero() || !e.Time.IsZero() && e.Time.Before(r.oldest) {
		r.oldest = e.Time
	}
	r.count, r.firstID, r.lastID, r.droppedAt = r.count+1, min(r.firstID, e.ID), max(r.lastID, e.ID), now
}

// expired reports whether the log may have removed the oldest event for its age.
func (r *droppedRange) expired(keep time.Duration) bool { return time.Since(r.oldest) > keep }
