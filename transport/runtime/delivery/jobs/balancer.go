package jobs

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"holon/transport/runtime/delivery/model"
)

// Balancer chooses the instance of the subscriber's module that gets a job. Each relay has one for each subscriber with jobs. It is not
// safe for concurrent use.
type Balancer struct {
	// instances lists the instances that accept new jobs, and concurrency is how many jobs each runs at once.
	instances   func() []string
	concurrency int
	// inFlight counts the jobs at each instance.
	inFlight map[string]int
	// backoffs has a pause for each instance that could not accept a job. Without the pause, such an instance would always look idle
	// and attract all jobs.
	backoffs   map[string]Backoff
	newBackoff func() Backoff
}

// Backoff pauses an instance that could not accept a job. The relay implements it.
type Backoff interface {
	Record(now time.Time, accepted bool)
	IsPaused(now time.Time) bool
}

// NewBalancer returns a balancer for instances that each run up to concurrency jobs at once.
func NewBalancer(instances func() []string, concurrency int, newBackoff func() Backoff) *Balancer {
	return &Balancer{
		instances: instances, concurrency: concurrency, inFlight: make(map[string]int),
		backoffs: make(map[string]Backoff), newBackoff: newBackoff,
	}
}

// HasCapacity reports whether any instance can take another job.
func (b *Balancer) HasCapacity(now time.Time) bool {
	_, hasCapacity := b.leastBusyInstance(now)
	return hasCapacity
}

// HasOther reports whether an instance is available that is not among the given ones.
func (b *Balancer) HasOther(now time.Time, instances []string) bool {
	return slices.ContainsFunc(b.availableInstances(now), func(other string) bool { return !slices.Contains(instances, other) })
}

// Reserve chooses the instance for a job, and counts the job there until Release. It avoids the given instances if there is another.
func (b *Balancer) Reserve(now time.Time, avoid []string) (instance string) {
	if avoid != nil && !b.HasOther(now, avoid) {
		avoid = nil
	}
	instance, _ = b.leastBusyInstance(now, avoid...)
	b.inFlight[instance]++
	return instance
}

// ReserveOther is like Reserve for a job that waits at a busy instance. It fails if no other instance has capacity.
func (b *Balancer) ReserveOther(now time.Time, busy string) (other string, ok bool) {
	other, ok = b.leastBusyInstance(now, busy)
	if ok {
		b.inFlight[other]++
	}
	return other, ok
}

// Release ends a reservation.
func (b *Balancer) Release(instance string) {
	b.inFlight[instance]--
	if b.inFlight[instance] == 0 {
		delete(b.inFlight, instance)
	}
}

// RecordResponse ends an instance's backoff if the instance has accepted a job, and extends it otherwise. After a failure it reports
// whether another instance can be tried now.
func (b *Balancer) RecordResponse(now time.Time, instance string, accepted bool) (othersAvailable bool) {
	if b.backoffs[instance] == nil {
		b.backoffs[instance] = b.newBackoff()
	}
	b.backoffs[instance].Record(now, accepted)
	if accepted {
		return false
	}
	return slices.ContainsFunc(b.instances(), func(other string) bool { return !b.isPaused(now, other) })
}

// leastBusyInstance returns the available instance with the fewest jobs in flight, and whether it can take another job. In a tie it prefers
// this process, and otherwise chooses at random.
func (b *Balancer) leastBusyInstance(now time.Time, exclude ...string) (instance string, hasCapacity bool) {
	candidates := slices.DeleteFunc(b.availableInstances(now), func(instance string) bool { return slices.Contains(exclude, instance) })
	if len(candidates) == 0 {
		return model.DefaultInstance, false
	}
	rand.Shuffle(len(candidates), func(i, j int) { candidates[i], candidates[j] = candidates[j], candidates[i] })
	instance = candidates[0]
	for _, other := range candidates[1:] {
		isLessBusy := b.inFlight[other] < b.inFlight[instance]
		winsTie := b.inFlight[other] == b.inFlight[instance] && other == model.DefaultInstance
		if isLessBusy || winsTie {
			instance = other
		}
	}
	return instance, b.inFlight[instance] < b.concurrency
}

// availableInstances returns the instances that are not backing off. If all are backing off, it returns all of them, and the queue's own
// backoff limits the send rate.
func (b *Balancer) availableInstances(now time.Time) []string {
	all := b.instances()
	maps.DeleteFunc(b.backoffs, func(instance string, _ Backoff) bool { return !slices.Contains(all, instance) })
	if len(all) == 0 {
		return []string{model.DefaultInstance}
	}
	if available := slices.DeleteFunc(slices.Clone(all), func(instance string) bool { return b.isPaused(now, instance) }); len(available) > 0 {
		return available
	}
	return all
}

func (b *Balancer) isPaused(now time.Time, instance string) bool {
	backoff := b.backoffs[instance]
	return backoff != nil && backoff.IsPaused(now)
}
