package relay

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/delivery/model"
)

// destination controls how fast, and to which instance, the relay sends one subscriber's deliveries. There are three implementations:
//   - defaultDestination, for an ordinary subscriber
//   - jobDestination, for a subscriber with long-running handlers (jobs); it embeds defaultDestination
//   - outlet, for an external system; it wraps one of the other two
type destination interface {
	// runsJobs reports whether each event is sent alone, as a job.
	runsJobs() bool
	// takesSuccessors reports whether a message may carry the next events of its key.
	takesSuccessors() bool
	// addMetadata adds to a delivery's message what this kind of subscriber needs. The caller holds queue.mu.
	addMetadata(m *message.Message, d *queuedDelivery)
	// places returns how many deliveries the subscriber works on at once.
	places() places
	// currentSendLimits returns how many first attempts and how many retries may be sent now. If pause is above 0, nothing may be sent for
	// that long. The caller holds queue.mu.
	currentSendLimits(now time.Time) (maxNew, maxRetries int, pause time.Duration)
	// reserveCapacity counts deliveries that are about to be sent against the destination's limits. It may also choose the instance that gets
	// each delivery. The caller holds queue.mu.
	reserveCapacity(now time.Time, batch, retries []*queuedDelivery)
	// reserveOtherInstance looks for an instance that can start an event which is still waiting at the given, busy instance. If it
	// finds such an instance, it reserves capacity there for the event.
	reserveOtherInstance(instance string) (other string, ok bool)
	// releaseInstance frees the capacity that was reserved at an instance for one event, by reserveCapacity or reserveOtherInstance.
	releaseInstance(instance string)
	// sendContext returns the context for one Publish call. That context decides how long a stopping relay waits for the response.
	sendContext(relayCtx context.Context, instance string) (context.Context, context.CancelFunc)
	// onPublishResult receives the results of each Publish, and returns what the sender does next.
	onPublishResult(relayCtx context.Context, a publishAttempt) actionAfterPublish
	// successResetsBackoff reports whether each successful delivery resets the queue's backoff to its shortest pause.
	successResetsBackoff() bool
	// onPostponed is called when the subscriber has postponed a whole batch and the queue backs off.
	onPostponed(a publishAttempt)
	// mustCreateMissingDeliveries reports whether the relay must first create missing deliveries, for events that were published by a node which did
	// not know this subscriber.
	mustCreateMissingDeliveries() bool
	// allNodesCreateMissingDeliveries reports whether every node should periodically create this subscriber's missing deliveries. Otherwise only
	// one chosen node does.
	allNodesCreateMissingDeliveries() bool
	// fillRelayState adds the destination's details to the state that is shown to operators. The caller holds queue.mu.
	fillRelayState(s *RelayState)
}

// places says how many deliveries a subscriber works on at once, on all its instances. reserved of them are kept for tenants that have
// none.
type places struct {
	total, reserved int
	// isPerGroup is true if each sendGroup has that many.
	isPerGroup bool
}

// actionAfterPublish tells the sender what to do with a batch of deliveries after a Publish call has returned.
type actionAfterPublish int

const (
	// recordResults makes the sender finish, retry or postpone each delivery, according to the subscriber's response.
	recordResults actionAfterPublish = iota
	// leaveRunning makes the sender record no result, and keep the delivery in flight. The relay is stopping and no longer waits, but
	// the subscriber continues to handle the event.
	leaveRunning
	// leaveQueued lets the event keep waiting at the busy instance that got it first. The relay has offered the event to another
	// instance, which did not take it.
	leaveQueued
	// retryOnOtherInstance sends the event again at once, to another instance. Only the failed instance backs off, not the whole
	// queue.
	retryOnOtherInstance
)

// defaultDestination is the sending policy for an ordinary subscriber, which gets its events in batches. It adds no limits, and does not
// choose an instance.
type defaultDestination struct{}

// sendContext returns a context that is not canceled when the relay stops. So the relay still gets the response, and need not send the
// event again after a restart.
func (defaultDestination) sendContext(relayCtx context.Context, _ string) (context.Context, context.CancelFunc) {
	return context.WithoutCancel(relayCtx), func() {}
}

func (defaultDestination) currentSendLimits(time.Time) (int, int, time.Duration) {
	return math.MaxInt, math.MaxInt, 0
}
func (defaultDestination) runsJobs() bool                                      { return false }
func (defaultDestination) takesSuccessors() bool                               { return true }
func (defaultDestination) addMetadata(*message.Message, *queuedDelivery)       {}
func (defaultDestination) places() places                                      { return places{total: math.MaxInt} }
func (defaultDestination) reserveCapacity(_ time.Time, _, _ []*queuedDelivery) {}
func (defaultDestination) reserveOtherInstance(string) (string, bool)          { return "", false }
func (defaultDestination) releaseInstance(string)                              {}
func (defaultDestination) onPublishResult(context.Context, publishAttempt) actionAfterPublish {
	return recordResults
}
func (defaultDestination) successResetsBackoff() bool            { return false }
func (defaultDestination) onPostponed(publishAttempt)            {}
func (defaultDestination) mustCreateMissingDeliveries() bool     { return false }
func (defaultDestination) allNodesCreateMissingDeliveries() bool { return false }
func (defaultDestination) fillRelayState(*RelayState)            {}

// jobDestination spreads long-running event handlers (jobs) across the instances of the subscriber's module. It is the destination
// of each subscriber that does not get batches (jobs.Limits).
type jobDestination struct {
	defaultDestination
	// queue.mu guards balancer.
	queue     *queue
	balancer  *jobs.Balancer
	instances func() []string
	limits    jobs.Limits
}

func newJobDestination(q *queue, instances func() []string, limits jobs.Limits) *jobDestination {
	newBackoff := func() jobs.Backoff { return new(instanceBackoff) }
	return &jobDestination{queue: q, balancer: jobs.NewBalancer(instances, limits.Total, newBackoff), instances: instances, limits: limits}
}

func (*jobDestination) runsJobs() bool        { return true }
func (*jobDestination) takesSuccessors() bool { return false }

func (s *jobDestination) addMetadata(m *message.Message, d *queuedDelivery) {
	m.Metadata[model.AttrRound] = s.queue.roundOf(d).Encode()
}

func (s *jobDestination) places() places {
	perInstance := cmp.Or(s.limits.PerTopic, s.limits.Total)
	instances := max(len(s.instances()), 1)
	total := min(perInstance*instances, jobs.MaxConcurrency)
	reserved := min(jobs.ReservedPlaces(perInstance)*instances, jobs.ReservedPlaces(total))
	return places{total: total, reserved: reserved, isPerGroup: s.limits.PerTopic > 0}
}

func (s *jobDestination) currentSendLimits(now time.Time) (maxNew, maxRetries int, pause time.Duration) {
	if s.balancer.HasCapacity(now) {
		maxNew = 1
	}
	return maxNew, math.MaxInt, 0
}

func (s *jobDestination) reserveCapacity(now time.Time, batch, retries []*queuedDelivery) {
	for _, d := range slices.Concat(batch, retries) {
		d.instance = s.balancer.Reserve(now, d.tooOld)
	}
}

func (s *jobDestination) reserveOtherInstance(instance string) (other string, ok bool) {
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	return s.balancer.ReserveOther(time.Now(), instance)
}

func (s *jobDestination) releaseInstance(instance string) {
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	s.balancer.Release(instance)
}

// sendContext returns a context that is canceled when the relay stops. The relay need not wait, because the subscriber finishes the
// job anyway.
func (*jobDestination) sendContext(relayCtx context.Context, instance string) (context.Context, context.CancelFunc) {
	return model.WithInstance(relayCtx, instance), func() {}
}

func (s *jobDestination) onPublishResult(relayCtx context.Context, a publishAttempt) actionAfterPublish {
	needsUpgrade := a.failures != nil && model.VerdictOf(a.failures[0]) == model.VerdictNeedsUpgrade
	accepted := a.err == nil && !a.allPostponed() && !needsUpgrade
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	takesOtherJobs := accepted || a.waitsAside()
	othersAvailable := s.balancer.RecordResponse(time.Now(), a.instance, takesOtherJobs)
	switch {
	case relayCtx.Err() != nil && (a.err != nil || a.failures != nil):
		return leaveRunning
	case a.noWait && !accepted:
		return leaveQueued
	case a.err != nil && othersAvailable:
		return retryOnOtherInstance
	case needsUpgrade:
		return s.afterTooOldInstance(a.sent[0], a.instance)
	default:
		return recordResults
	}
}

// afterTooOldInstance has a job try each other instance once, before it waits for an upgrade. The caller holds queue.mu.
func (s *jobDestination) afterTooOldInstance(d *queuedDelivery, instance string) actionAfterPublish {
	d.tooOld = append(d.tooOld, instance)
	if s.balancer.HasOther(time.Now(), d.tooOld) {
		return retryOnOtherInstance
	}
	d.tooOld = nil
	return recordResults
}

// instanceBackoff is the backoff of one instance.
type instanceBackoff struct{ backoff }

// Record ends the backoff if the instance has accepted a job, and extends it otherwise.
func (b *instanceBackoff) Record(now time.Time, accepted bool) {
	if accepted {
		b.end(now)
	} else {
		b.startNextPause(now, "")
	}
}

// IsPaused reports whether the instance must get no job now.
func (b *instanceBackoff) IsPaused(now time.Time) bool { return b.remainingPause(now) > 0 }
