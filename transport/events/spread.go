package events

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

// defaultInstance stands for the instance that gets a subscriber's events when nobody chooses: this process if it runs the subscriber.
const defaultInstance = ""

// spreader is a Publisher that reaches each instance of a subscriber's module. It finds the one to use in the context of the messages.
type spreader interface {
	instances(subscriber string) []string
}

type instanceKey struct{}

func withInstance(ctx context.Context, instance string) context.Context {
	return context.WithValue(ctx, instanceKey{}, instance)
}

func instanceOf(ctx context.Context) string {
	instance, _ := ctx.Value(instanceKey{}).(string)
	return instance
}

// spread divides a line's jobs among the instances of the subscriber's module, so that more instances do more at once. The line's lock guards it.
type spread struct {
	// list returns the instances that take new jobs.
	list func() []string
	// each is how many jobs an instance works on at once.
	each int
	// jobs counts those in flight at each instance.
	jobs map[string]int
	// rests has the instances that could not take a job. They always have room, and would attract all jobs.
	rests map[string]*rest
}

func newSpread(p spreader, subscriber string, each int) *spread {
	return &spread{list: func() []string { return p.instances(subscriber) }, each: each, jobs: make(map[string]int), rests: make(map[string]*rest)}
}

// usable returns the instances that do not rest, or all if all do: the line's own rest then sets the pace.
func (s *spread) usable(now time.Time) []string {
	all := s.list()
	maps.DeleteFunc(s.rests, func(instance string, _ *rest) bool { return !slices.Contains(all, instance) })
	if len(all) == 0 {
		return []string{defaultInstance}
	}
	awake := slices.DeleteFunc(slices.Clone(all), func(instance string) bool { return s.resting(now, instance) })
	if len(awake) == 0 {
		return all
	}
	return awake
}

func (s *spread) resting(now time.Time, instance string) bool {
	r := s.rests[instance]
	return r != nil && r.left(now) > 0
}

// freest returns the instance with the fewest jobs, other than those left out, and whether it has room. Of equals it is this process, or any.
func (s *spread) freest(now time.Time, leaveOut ...string) (instance string, room bool) {
	usable := slices.DeleteFunc(s.usable(now), func(instance string) bool { return slices.Contains(leaveOut, instance) })
	if len(usable) == 0 {
		return defaultInstance, false
	}
	rand.Shuffle(len(usable), func(i, j int) { usable[i], usable[j] = usable[j], usable[i] })
	instance = usable[0]
	for _, other := range usable[1:] {
		if more := s.jobs[other] - s.jobs[instance]; more < 0 || more == 0 && other == defaultInstance {
			instance = other
		}
	}
	return instance, s.jobs[instance] < s.each
}

func (s *spread) hasRoom(now time.Time) bool {
	_, room := s.freest(now)
	return room
}

// place gives a job to the freest instance.
func (s *spread) place(now time.Time) (instance string) {
	instance, _ = s.freest(now)
	s.jobs[instance]++
	return instance
}

// placeBeside gives a job to the freest instance but one, if that has room.
func (s *spread) placeBeside(now time.Time, other string) (instance string, room bool) {
	if instance, room = s.freest(now, other); room {
		s.jobs[instance]++
	}
	return instance, room
}

// release ends a job's flight to an instance.
func (s *spread) release(instance string) {
	if s.jobs[instance]--; s.jobs[instance] == 0 {
		delete(s.jobs, instance)
	}
}

// note keeps whether an instance could take a job. If not, it reports whether others can be tried now.
func (s *spread) note(now time.Time, instance string, took bool) (others bool) {
	if s.rests[instance] == nil {
		s.rests[instance] = new(rest)
	}
	if took {
		s.rests[instance].over(now)
		return false
	}
	s.rests[instance].more(now, "")
	return slices.ContainsFunc(s.list(), func(other string) bool { return !s.resting(now, other) })
}
