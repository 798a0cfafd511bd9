package relay

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/transport/runtime/delivery/model"
)

const (
	// outletPrefix begins the name of every subscriber that is an external system (an outlet). By this prefix the relay recognizes an
	// outlet that is no longer configured.
	outletPrefix = "outlet."
	// outletStopGrace is how long a stopping relay waits for the responses of an external system.
	outletStopGrace = 2 * time.Second
)

// outlet controls the sending to a subscriber outside the program, such as a broker. Such a system may be unavailable for days, and
// that must not stop the module from publishing. So its deliveries do not count towards Settings.MaxBacklog. They wait in the log,
// and only the disk limits their number.
type outlet struct {
	// destination is the sending policy that the outlet wraps. It is a jobDestination if the external subscriber declares a Timeout
	// or a Concurrency, and otherwise a defaultDestination.
	destination
	cfg      *Config
	name     string
	queue    *queue
	reader   reader
	recorder *resultRecorder
	// replicasLog rate-limits the message that some replicas lack this outlet, and rateLog the message that the send rate was lowered.
	replicasLog, rateLog *model.OutageLogger

	// The lock queue.mu guards the fields below.
	throttle throttle
	// replicaPause pauses sending while some replicas of the module are not configured for this external subscriber.
	replicaPause backoff
	// mustCatchUp blocks sending until the missing deliveries have been created. A replica that is not configured for this external
	// subscriber publishes events without creating deliveries for it.
	mustCatchUp bool
}

func newOutlet(base destination, rec *resultRecorder) *outlet {
	cfg, name := rec.cfg, rec.subscriber
	return &outlet{
		destination: base, cfg: cfg, name: name, queue: rec.queue, reader: rec.reader, recorder: rec, mustCatchUp: cfg.Ports.Shared,
		replicasLog: model.NewOutageLogger(cfg.Log, "all replicas have an outlet now", "subscriber", name),
		rateLog:     new(model.OutageLogger),
	}
}

// An external system gets one event in each message, and has no claims that need a round.
func (*outlet) takesSuccessors() bool                         { return false }
func (*outlet) addMetadata(*message.Message, *queuedDelivery) {}

func (o *outlet) currentSendLimits(now time.Time) (maxNew, maxRetries int, pause time.Duration) {
	if o.mustCatchUp {
		return 0, 0, RecheckInterval
	}
	maxNew, maxRetries, _ = o.destination.currentSendLimits(now)
	return min(maxNew, o.throttle.maxEventsPerSend()), min(maxRetries, o.throttle.maxEventsPerSend()), o.throttle.nextAt.Sub(now)
}

func (o *outlet) reserveCapacity(now time.Time, batch, retries []*queuedDelivery) {
	o.throttle.recordSend(now, len(batch)+len(retries))
	o.destination.reserveCapacity(now, batch, retries)
}

// sendContext returns a context that ends at most outletStopGrace after the relay stops, so that a hanging broker cannot block the
// stop.
func (o *outlet) sendContext(relayCtx context.Context, instance string) (context.Context, context.CancelFunc) {
	ctx, endSend := o.destination.sendContext(relayCtx, instance)
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(relayCtx, func() { time.AfterFunc(outletStopGrace, cancel) })
	return ctx, func() { stop(); cancel(); endSend() }
}

func (o *outlet) onPublishResult(relayCtx context.Context, a publishAttempt) actionAfterPublish {
	if a.err == nil {
		o.adjustRate(relayCtx, a)
	}
	return o.destination.onPublishResult(relayCtx, a)
}

// adjustRate adapts the send rate to the results of a Publish call: rate-limit errors lower the rate, and successes raise it.
//
// Each delivery lowers the rate only once. If the same delivery is refused again while others succeed, the limit may concern only that
// event. That delivery then backs off by itself.
//
// A receiver that accepts nothing is down rather than slow. The whole queue then backs off, and the rate does not change.
func (o *outlet) adjustRate(ctx context.Context, a publishAttempt) {
	o.queue.mu.Lock()
	accepted := len(a.sent)
	var firstLimited *queuedDelivery
	var refusal error
	for i, err := range a.failures {
		if err != nil {
			accepted--
		}
		if d := a.sent[i]; model.RateLimitOf(err).EventsPerRequest > 0 && (!d.loweredRate || !o.queue.keys.acceptedOthersSincePostponing(d)) {
			d.postponements = 0 // the event is not to blame, so its own backoff does not grow
			firstLimited, refusal = cmp.Or(firstLimited, d), err
		}
	}
	lowered := o.throttle.adjustRate(a.began, accepted, model.RateLimitOf(refusal))
	if lowered {
		firstLimited.loweredRate = true
	}
	o.queue.mu.Unlock()
	if lowered && o.rateLog.RecordFailure(refusal) {
		o.cfg.Log.WarnContext(ctx, "an outlet slows down, because its receiver limits the rate", "subscriber", o.name, "err", refusal)
	}
}

// successResetsBackoff returns true, so that each successful delivery resets the backoff. An external receiver that accepts some events is
// working. A growing backoff would send it fewer events than it can take.
func (*outlet) successResetsBackoff() bool { return true }

// onPostponed saves the receiver's error in the event log, where an operator can see it. It does so only for a batch of one delivery.
// That delivery may be the only one waiting, and the error may be specific to its event. On PostgreSQL, the sender saves the error.
func (o *outlet) onPostponed(a publishAttempt) {
	if len(a.sent) == 1 && !o.cfg.Ports.Shared {
		o.recorder.savePostponeReason(a.sent[0], a.failures[0], false)
	}
}

// setReplicaCounts pauses sending while only some replicas of the module are configured for this external subscriber. The other
// replicas create no deliveries for the subscriber, so later events could overtake their events of the same key.
func (o *outlet) setReplicaCounts(withOutlet, total int) {
	o.queue.mu.Lock()
	if withOutlet == total {
		o.replicaPause.end(time.Now())
		o.queue.mu.Unlock()
		o.replicasLog.RecordRecovery(context.Background())
		return
	}
	reason := outletPauseReason(withOutlet, total, o.cfg.Module)
	o.replicaPause, o.mustCatchUp = backoff{since: cmp.Or(o.replicaPause.since, time.Now()), reason: reason}, true
	o.queue.mu.Unlock()
	if o.replicasLog.RecordFailure(nil) {
		o.cfg.Log.Warn("a replica lacks an outlet, so the outlet's events wait", "subscriber", o.name, "hint", reason)
	}
}

func outletPauseReason(withOutlet, total int, module string) string {
	return fmt.Sprintf("only %d of the %d replicas of module %s have this outlet: configure it on all of them", withOutlet, total, module)
}

// mustCreateMissingDeliveries reports whether the relay must now create missing deliveries. Deliveries are missing if a replica has published events
// while it was not configured for this external subscriber.
//
// The result is true once when all replicas have become configured. It is also true once each time this node takes over the sending,
// because the node may not have seen an earlier, unconfigured replica.
func (o *outlet) mustCreateMissingDeliveries() bool {
	o.queue.mu.Lock()
	defer o.queue.mu.Unlock()
	blocked := o.replicaPause.isActive() || !o.reader.deliversAnyKeys()
	due := o.mustCatchUp && !blocked
	o.mustCatchUp = blocked
	return due
}

// allNodesCreateMissingDeliveries reports whether every node should create this external subscriber's missing deliveries. Normally every node
// should, because a single node's configuration may lack one of the subscriber's topics. The result is false while some replicas are
// not configured for the subscriber at all.
func (o *outlet) allNodesCreateMissingDeliveries() bool {
	o.queue.mu.Lock()
	defer o.queue.mu.Unlock()
	return !o.replicaPause.isActive()
}

func (o *outlet) fillRelayState(s *RelayState) { o.replicaPause.fillRelayState(s) }
