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

// destination adapts the delivery loop to a kind of subscriber. plainDestination is an ordinary subscriber. jobSpreader embeds it, and
// overrides the methods in which it differs. An outlet wraps either of the two.
type destination interface {
	// allowance returns how many first attempts and retries may be sent now. While pause is above 0, nothing may be sent. The caller holds queue.mu.
	allowance(now time.Time) (maxNew, maxRetries int, pause time.Duration)
	// reserve accounts for deliveries that are about to be sent, and may set their instance. The caller holds queue.mu.
	reserve(now time.Time, batch, retries []*queuedDelivery)
	// reserveOther reserves a place for a queued job at another instance, if one has free capacity.
	reserveOther(instance string) (other string, ok bool)
	// release frees a place that reserve or reserveOther has taken.
	release(instance string)
	// sendContext returns the context of a Publish, which decides how long a stopping relay waits for the response.
	sendContext(relayCtx context.Context, instance string) (context.Context, context.CancelFunc)
	// observe receives the results of each Publish, and returns what the sender does next.
	observe(relayCtx context.Context, a attempt) nextAction
	// resetsBackoff reports whether each accepted delivery resets the backoff to its shortest pause.
	resetsBackoff() bool
	// onPostponed reports an attempt that makes the queue back off, and onDelivered reports a success.
	onPostponed(a attempt)
	onDelivered(d *queuedDelivery)
	// needsCatchUp reports whether the loop must create missing deliveries before it sends again.
	needsCatchUp() bool
	// catchesUpOnEveryNode reports whether the periodic catch-up runs on this node even if it is not the subscriber's leader.
	catchesUpOnEveryNode() bool
	// describe adds the destination's own state to s. The caller holds queue.mu.
	describe(s *RelayState)
}

// nextAction is what the sender does with the deliveries of an attempt.
type nextAction int

const (
	// recordResults handles each delivery according to its result.
	recordResults nextAction = iota
	// leaveRunning keeps the job in flight, because the relay has stopped waiting while the job continues.
	leaveRunning
	// leaveQueued keeps the job at the instance where it is queued, because the other instance has not accepted it.
	leaveQueued
	// retryOnOtherInstance makes the job due again at once. Only its instance backs off, and the queue continues.
	retryOnOtherInstance
)

// plainDestination is a subscriber in the program that handles its events in batches.
type plainDestination struct{}

// sendContext outlives the relay, because a result that arrives during the stop saves a repeated delivery.
func (plainDestination) sendContext(relayCtx context.Context, _ string) (context.Context, context.CancelFunc) {
	return context.WithoutCancel(relayCtx), func() {}
}

func (plainDestination) allowance(time.Time) (int, int, time.Duration) {
	return math.MaxInt, math.MaxInt, 0
}
func (plainDestination) reserve(_ time.Time, _, _ []*queuedDelivery) {}
func (plainDestination) reserveOther(string) (string, bool)          { return "", false }
func (plainDestination) release(string)                              {}
func (plainDestination) observe(context.Context, attempt) nextAction { return recordResults }
func (plainDestination) resetsBackoff() bool                         { return false }
func (plainDestination) onPostponed(attempt)                         {}
func (plainDestination) onDelivered(*queuedDelivery)                 {}
func (plainDestination) needsCatchUp() bool                          { return false }
func (plainDestination) catchesUpOnEveryNode() bool                  { return false }
func (plainDestination) describe(*RelayState)                        {}

// jobSpreader is the destination for a subscriber whose events are jobs. It divides them among the instances of the subscriber's module, so
// that more instances do more work at once.
type jobSpreader struct {
	plainDestination
	// mu is queue.mu. It guards inFlight and backoffs.
	mu *sync.Mutex
	// instances lists the instances that accept new jobs, and concurrency is how many jobs each runs at once.
	instances   func() []string
	concurrency int
	// inFlight counts the jobs at each instance.
	inFlight map[string]int
	// backoffs pause the instances that could not accept a job. Such an instance always has free capacity, and would attract all jobs.
	backoffs map[string]*backoff
}

func newJobSpreader(q *queue, instances func() []string, concurrency int) *jobSpreader {
	return &jobSpreader{mu: &q.mu, instances: instances, concurrency: concurrency, inFlight: make(map[string]int), backoffs: make(map[string]*backoff)}
}

func (s *jobSpreader) allowance(now time.Time) (maxNew, maxRetries int, pause time.Duration) {
	if _, hasCapacity := s.leastBusy(now); hasCapacity {
		maxNew = 1
	}
	return maxNew, math.MaxInt, 0
}

func (s *jobSpreader) reserve(now time.Time, batch, retries []*queuedDelivery) {
	for _, d := range slices.Concat(batch, retries) {
		d.instance, _ = s.leastBusy(now)
		s.inFlight[d.instance]++
	}
}

func (s *jobSpreader) reserveOther(instance string) (other string, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if other, ok = s.leastBusy(time.Now(), instance); ok {
		s.inFlight[other]++
	}
	return other, ok
}

func (s *jobSpreader) release(instance string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.inFlight[instance]--; s.inFlight[instance] == 0 {
		delete(s.inFlight, instance)
	}
}

// sendContext ends with the relay, because a job continues without its sender.
func (*jobSpreader) sendContext(relayCtx context.Context, instance string) (context.Context, context.CancelFunc) {
	return model.WithInstance(relayCtx, instance), func() {}
}

func (s *jobSpreader) observe(relayCtx context.Context, a attempt) nextAction {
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

// updateBackoff records whether an instance has accepted a job. If it has not, the result says whether another instance can be tried now.
func (s *jobSpreader) updateBackoff(now time.Time, instance string, accepted bool) (othersAvailable bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.backoffs[instance] == nil {
		s.backoffs[instance] = new(backoff)
	}
	if accepted {
		s.backoffs[instance].end(now)
		return false
	}
	s.backoffs[instance].extend(now, "")
	return slices.ContainsFunc(s.instances(), func(other string) bool { return !s.isPaused(now, other) })
}

// leastBusy returns the candidate with the fewest jobs, and whether it has free capacity. Among equals it prefers this process, and
// otherwise chooses at random. The caller holds mu.
func (s *jobSpreader) leastBusy(now time.Time, exclude ...string) (instance string, hasCapacity bool) {
	candidates := slices.DeleteFunc(s.candidates(now), func(instance string) bool { return slices.Contains(exclude, instance) })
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

// candidates returns the instances that are not paused. If all are, it returns all, and the queue's own backoff sets the pace.
func (s *jobSpreader) candidates(now time.Time) []string {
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

func (s *jobSpreader) isPaused(now time.Time, instance string) bool {
	b := s.backoffs[instance]
	return b != nil && b.remaining(now) > 0
}
