package relay

import (
	"context"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"holon/transport/events/internal/model"
)

// destination controls how fast, and to which instance, the relay sends one subscriber's deliveries. There are three implementations:
//   - defaultDestination, for an ordinary subscriber
//   - instanceBalancer, for a subscriber with long-running handlers (jobs); it embeds defaultDestination
//   - outlet, for an external system; it wraps one of the other two
type destination interface {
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
	// onPostponed is called when the subscriber has postponed a whole batch and the queue backs off. onDelivered is called for each
	// successful delivery.
	onPostponed(a publishAttempt)
	onDelivered(d *queuedDelivery)
	// mustCreateMissingDeliveries reports whether the relay must first create missing deliveries, for events that were published by a node which did
	// not know this subscriber.
	mustCreateMissingDeliveries() bool
	// allNodesCreateMissingDeliveries reports whether every node should periodically create this subscriber's missing deliveries. Otherwise only
	// one chosen node does.
	allNodesCreateMissingDeliveries() bool
	// fillRelayState adds the destination's details to the state that is shown to operators. The caller holds queue.mu.
	fillRelayState(s *RelayState)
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
func (defaultDestination) reserveCapacity(_ time.Time, _, _ []*queuedDelivery) {}
func (defaultDestination) reserveOtherInstance(string) (string, bool)          { return "", false }
func (defaultDestination) releaseInstance(string)                              {}
func (defaultDestination) onPublishResult(context.Context, publishAttempt) actionAfterPublish {
	return recordResults
}
func (defaultDestination) successResetsBackoff() bool            { return false }
func (defaultDestination) onPostponed(publishAttempt)            {}
func (defaultDestination) onDelivered(*queuedDelivery)           {}
func (defaultDestination) mustCreateMissingDeliveries() bool     { return false }
func (defaultDestination) allNodesCreateMissingDeliveries() bool { return false }
func (defaultDestination) fillRelayState(*RelayState)            {}

// instanceBalancer spreads long-running event handlers (jobs) across the instances of the subscriber's module. It is the destination
// of each subscriber that has a model.ConcurrencyLimit.
type instanceBalancer struct {
	defaultDestination
	// mu is queue.mu. It guards inFlight and backoffs.
	mu *sync.Mutex
	// instances lists the instances that accept new jobs, and concurrency is how many jobs each runs at once.
	instances   func() []string
	concurrency int
	// inFlight counts the jobs at each instance.
	inFlight map[string]int
	// backoffs has a pause for each instance that could not accept a job. Without the pause, such an instance would always look idle
	// and attract all jobs.
	backoffs map[string]*backoff
}

func newInstanceBalancer(q *queue, instances func() []string, concurrency int) *instanceBalancer {
	return &instanceBalancer{mu: &q.mu, instances: instances, concurrency: concurrency, inFlight: make(map[string]int), backoffs: make(map[string]*backoff)}
}

func (s *instanceBalancer) currentSendLimits(now time.Time) (maxNew, maxRetries int, pause time.Duration) {
	if _, hasCapacity := s.leastBusyInstance(now); hasCapacity {
		maxNew = 1
	}
	return maxNew, math.MaxInt, 0
}

func (s *instanceBalancer) reserveCapacity(now time.Time, batch, retries []*queuedDelivery) {
	for _, d := range slices.Concat(batch, retries) {
		d.instance, _ = s.leastBusyInstance(now)
		s.inFlight[d.instance]++
	}
}

func (s *instanceBalancer) reserveOtherInstance(instance string) (other string, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if other, ok = s.leastBusyInstance(time.Now(), instance); ok {
		s.inFlight[other]++
	}
	return other, ok
}

func (s *instanceBalancer) releaseInstance(instance string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.inFlight[instance]--; s.inFlight[instance] == 0 {
		delete(s.inFlight, instance)
	}
}

// sendContext returns a context that is canceled when the relay stops. The relay need not wait, because the subscriber finishes the
// job anyway.
func (*instanceBalancer) sendContext(relayCtx context.Context, instance string) (context.Context, context.CancelFunc) {
	return model.WithInstance(relayCtx, instance), func() {}
}

func (s *instanceBalancer) onPublishResult(relayCtx context.Context, a publishAttempt) actionAfterPublish {
	accepted := a.err == nil && !a.allPostponed() && (a.failures == nil || model.VerdictOf(a.failures[0]) != model.VerdictNeedsUpgrade)
	othersAvailable := s.updateBackoff(time.Now(), a.instance, accepted)
	switch {
	case relayCtx.Err() != nil && (a.err != nil || a.failures != nil):
		return leaveRunning
	case a.noWait && !accepted:
		return leaveQueued
	case a.err != nil && othersAvailable:
		return retryOnOtherInstance
	default:
		return recordResults
	}
}

// updateBackoff ends an instance's backoff if the instance has accepted a job, and extends it otherwise. After a failure it reports
// whether another instance can be tried now.
func (s *instanceBalancer) updateBackoff(now time.Time, instance string, accepted bool) (othersAvailable bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.backoffs[instance] == nil {
		s.backoffs[instance] = new(backoff)
	}
	if accepted {
		s.backoffs[instance].end(now)
		return false
	}
	s.backoffs[instance].startNextPause(now, "")
	return slices.ContainsFunc(s.instances(), func(other string) bool { return !s.isPaused(now, other) })
}

// leastBusyInstance returns the available instance with the fewest jobs in flight, and whether it can take another job. In a tie it prefers
// this process, and otherwise chooses at random. The caller holds mu.
func (s *instanceBalancer) leastBusyInstance(now time.Time, exclude ...string) (instance string, hasCapacity bool) {
	candidates := slices.DeleteFunc(s.availableInstances(now), func(instance string) bool { return slices.Contains(exclude, instance) })
	if len(candidates) == 0 {
		return model.DefaultInstance, false
	}
	rand.Shuffle(len(candidates), func(i, j int) { candidates[i], candidates[j] = candidates[j], candidates[i] })
	instance = candidates[0]
	for _, other := range candidates[1:] {
		if diff := s.inFlight[other] - s.inFlight[instance]; diff < 0 || diff == 0 && other == model.DefaultInstance {
			instance = other
		}
	}
	return instance, s.inFlight[instance] < s.concurrency
}

// availableInstances returns the instances that are not backing off. If all are backing off, it returns all of them, and the queue's own
// backoff limits the send rate.
func (s *instanceBalancer) availableInstances(now time.Time) []string {
	all := s.instances()
	maps.DeleteFunc(s.backoffs, func(instance string, _ *backoff) bool { return !slices.Contains(all, instance) })
	if len(all) == 0 {
		return []string{model.DefaultInstance}
	}
	if available := slices.DeleteFunc(slices.Clone(all), func(instance string) bool { return s.isPaused(now, instance) }); len(available) > 0 {
		return available
	}
	return all
}

func (s *instanceBalancer) isPaused(now time.Time, instance string) bool {
	b := s.backoffs[instance]
	return b != nil && b.remainingPause(now) > 0
}
